package control

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/deploy"
)

// olderServer runs a server with the files of deploy/nats less their newer lines,
// and returns a function that connects a user.
func olderServer(t *testing.T) func(user string) *fixture {
	t.Helper()
	const mappings = `mappings {"events.*": "usher.log.{{partition(1,1)}}.events", "traits.*": "usher.log.{{partition(1,1)}}.traits"}`
	text := fmt.Sprintf("system_account: SYS\naccounts {\nSYS {\n%s}\nUSHER {\njetstream: enabled\n%s\n%s}\n%s}\n", deploy.System, mappings, deploy.Nodes, deploy.Users)
	text = strings.Replace(text, `"$KV.>"`, `"$KV.usher_installation.>", "$KV.usher_definitions.>"`+"\n", 1)
	text = regexp.MustCompile(`(?m)^.*# revision 2$`).ReplaceAllString(text, "")
	var opts server.Options
	if err := opts.ProcessConfigString(regexp.MustCompile(`\$USHER_\w+_PASSWORD`).ReplaceAllString(text, "secret")); err != nil {
		t.Fatal(err)
	}
	opts.DontListen, opts.NoSigs, opts.JetStream, opts.StoreDir = true, true, true, t.TempDir()
	s, err := server.NewServer(&opts)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	return func(user string) *fixture {
		conn, err := bus.Connect(t.Context(), bus.Config{InProcess: s, User: user, Password: "secret"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Close)
		return &fixture{New(conn, Config{Kinds: Kinds{hookKind()}}), t}
	}
}

func TestOlderNATSFiles(t *testing.T) {
	t.Parallel()
	as := olderServer(t)
	if _, err := as("usher").conn.Install(t.Context(), bus.Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	f := as("operator")
	const views = "attribute: views\nvalue: {event: Product Viewed, within: 1d}\n"
	f.expect(f.request(buyers, views, hook("a", "x")), "attribute:views added 1", "buyers added 1", "hook/a added 1")
	for _, text := range []string{views + "public: true\n", buyers + "public: false\n"} {
		_, err := f.Apply(t.Context(), ann(), f.request(text))
		if CodeOf(err) != CodeOutdated || !strings.Contains(err.Error(), "usher.public.>") {
			t.Errorf("%q: got %v, want the missing lines", text, err)
		}
	}
	if _, err := as("subscriber").CreateKey(t.Context(), ann(), "shop", false, keepDefaults); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("a subscriber got %v, want %v", err, nats.ErrPermissionViolation)
	}
	f.expectActions("definitions.apply")
}
