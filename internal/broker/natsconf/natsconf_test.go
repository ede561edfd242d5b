package natsconf

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/deploy"
	"github.com/usher-audiences/usher/internal/testutil"
)

// start runs a server with the shipped accounts, after edit, and connects each user.
func start(t *testing.T, edit func(string) string) map[string]*nats.Conn {
	t.Helper()
	text := fmt.Sprintf("system_account: SYS\naccounts {\nSYS {\n%s}\nUSHER {\n%s}\n%s}\n", deploy.System, deploy.Nodes, deploy.Users)
	var opts server.Options
	if err := opts.ProcessConfigString(regexp.MustCompile(`\$USHER_\w+_PASSWORD`).ReplaceAllString(edit(text), "secret")); err != nil {
		t.Fatal(err)
	}
	opts.DontListen, opts.NoSigs = true, true
	s, err := server.NewServer(&opts)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(testutil.Timeout) {
		t.Fatal("the server did not start")
	}
	conns := make(map[string]*nats.Conn)
	for _, user := range []string{"usher", "operator", "subscriber", "gateway", "producer"} {
		conns[user], err = nats.Connect("", nats.InProcessServer(s), nats.UserInfo(user, "secret"), nats.Timeout(testutil.Timeout),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conns[user].Close)
	}
	return conns
}

func unchanged(text string) string { return text }

func TestRequire(t *testing.T) {
	t.Parallel()
	for user, nc := range start(t, unchanged) {
		if err := Require(t.Context(), nc, "export"); err != nil {
			t.Errorf("%s: %v", user, err)
		}
	}
	older := func(text string) string {
		return regexp.MustCompile(`(?m)^.*# `+revisionMark+`$`).ReplaceAllString(text, "")
	}
	for user, nc := range start(t, older) {
		for range 2 { // the connection remembers the first refusal
			err := Require(t.Context(), nc, "export")
			if !errors.Is(err, ErrOutdated) {
				t.Fatalf("%s: got %v, want %v", user, err, ErrOutdated)
			}
			for _, line := range []string{
				`nodes.conf publish: "$KV.>"`, `nodes.conf exports: { service: "usher.admin.>", accounts: [OPERATORS] }`,
				`users.conf GATEWAYS publish: "usher.public.>"`, `users.conf GATEWAYS permissions: subscribe: [`,
				`users.conf SUBSCRIBERS imports: { stream: { account: USHER, subject: "usher.attributes.>" } }`,
			} {
				if !strings.Contains(err.Error(), line) {
					t.Errorf("%s: the error lacks %s: %v", user, line, err)
				}
			}
		}
	}
}

// denied runs do and reports whether the server refused it.
func denied(t *testing.T, nc *nats.Conn, do func() error) bool {
	t.Helper()
	before := nc.LastError()
	if err := errors.Join(do(), nc.FlushTimeout(testutil.Timeout)); err != nil {
		t.Fatal(err)
	}
	return nc.LastError() != before //nolint:errorlint // whether it is another error
}

func roles() []string { return []string{"operator", "subscriber", "gateway", "producer"} }

func TestServicesByRole(t *testing.T) {
	t.Parallel()
	conns := start(t, unchanged)
	if _, err := conns["usher"].Subscribe("usher.>", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
		t.Fatal(err)
	}
	if denied(t, conns["usher"], func() error { return conns["usher"].Publish("$KV.usher_new.key", nil) }) {
		t.Error("a node may not write to a new bucket")
	}
	for subject, allowed := range map[string][]string{
		"usher.public.a": {"operator", "subscriber", "gateway"}, "usher.lookup.a": {"operator", "subscriber"}, "usher.admin.a.b": {"operator"},
		"usher.batch.events.1": {"operator", "gateway", "producer"}, "usher.batch.traits.1": {"operator", "producer"}, "usher.import.1": {"operator", "producer"},
		"usher.attributes.ann": nil, "usher.holdout.a.ann": nil, "usher.notice.a": nil, "usher.log.1.events": nil, "$KV.usher_new.key": nil,
	} {
		for _, role := range roles() {
			nc := conns[role]
			if !slices.Contains(allowed, role) {
				if !denied(t, nc, func() error { return nc.Publish(subject, nil) }) {
					t.Errorf("%s may publish on %s", role, subject)
				}
			} else if _, err := nc.Request(subject, nil, testutil.Timeout); err != nil {
				t.Errorf("%s on %s: %v", role, subject, err)
			}
		}
	}
}

func TestStreamsByRole(t *testing.T) {
	t.Parallel()
	conns := start(t, unchanged)
	for subject, allowed := range map[string][]string{
		"usher.attributes.ann": {"operator", "subscriber", "gateway"}, "usher.notice.a": {"operator", "subscriber", "gateway"},
		"usher.holdout.a.ann": {"operator", "subscriber"}, "usher.lookup.a": nil, "usher.batch.events.1": nil,
	} {
		for _, role := range roles() {
			var sub *nats.Subscription
			refused := denied(t, conns[role], func() (err error) {
				sub, err = conns[role].SubscribeSync(subject)
				return err
			})
			if refused == slices.Contains(allowed, role) {
				t.Errorf("%s on %s: refused is %t", role, subject, refused)
			}
			if refused {
				continue
			}
			if err := conns["usher"].Publish(subject, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := sub.NextMsg(testutil.Timeout); err != nil {
				t.Errorf("%s on %s: %v", role, subject, err)
			}
		}
	}
}
