package servers_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// examination is the findings of doctor.
type examination []bus.Finding

func examine(t *testing.T, c *servers.Cluster, user string) examination {
	t.Helper()
	return bus.Examine(t.Context(), bus.Config{URL: c.URL(), User: user, Password: user, TLS: c.TLSConfig(t)})
}

// expect checks for a finding of that severity and check that contains these texts. Every finding must have a
// remedy unless it is fine.
func (e examination) expect(t *testing.T, severity bus.Severity, check, about, words string) {
	t.Helper()
	if !e.has(severity, check, about, words) {
		t.Errorf("no %s of %s about %q with %q in:\n%s", severity, check, about, words, e)
	}
	for _, f := range e {
		if (f.Remedy == "") != (f.Severity == bus.Fine) {
			t.Errorf("the remedy of %+v is %q", f, f.Remedy)
		}
	}
}

func (e examination) has(severity bus.Severity, check, about, words string) bool {
	return slices.ContainsFunc(e, func(f bus.Finding) bool {
		return f.Severity == severity && f.Check == check && strings.Contains(f.About, about) && strings.Contains(f.Found, words)
	})
}

// isFault reports whether a finding is a failure of the servers. These tests run no node.
func isFault(f bus.Finding) bool { return f.Severity == bus.Failure && f.Check != "members" }

// free checks that no finding is a fault.
func (e examination) free(t *testing.T) {
	t.Helper()
	for _, f := range e {
		if isFault(f) {
			t.Errorf("found %+v", f)
		}
	}
}

func (e examination) String() string {
	var b strings.Builder
	for _, f := range e {
		b.WriteString(strings.Join([]string{string(f.Severity), f.Check, f.About, f.Found}, " | ") + "\n")
	}
	return b.String()
}

// install sets up an installation as a node does, ignoring a wrong subject mapping.
func install(t *testing.T, c *servers.Cluster, want bus.Installation) jetstream.JetStream {
	t.Helper()
	return installOn(t, bus.Config{URL: c.URL(), User: "usher", Password: "usher", TLS: c.TLSConfig(t)}, want)
}

// patient makes a connection outlast the elections that a busy machine causes, and log its retries.
func patient(cfg bus.Config) bus.Config {
	cfg.ConnectPatience, cfg.Patience = testutil.Timeout, testutil.Timeout
	cfg.Logger = slog.Default()
	return cfg
}

func installOn(t *testing.T, cfg bus.Config, want bus.Installation) jetstream.JetStream {
	t.Helper()
	cfg.Name = bus.NodeName
	conn, err := bus.Connect(t.Context(), patient(cfg))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if err := conn.OfferConsumers(); err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	_, err = conn.Install(t.Context(), want)
	if errors.Is(err, bus.ErrMapping) {
		copyInstallation(t, js, want)
		return js
	}
	testutil.Must(t, err)
	return js
}

// copyInstallation installs elsewhere and copies the result, as if the mapping had been broken later.
func copyInstallation(t *testing.T, to jetstream.JetStream, want bus.Installation) {
	t.Helper()
	from := install(t, servers.Start(t, servers.Config{Partitions: want.Partitions}), want)
	for info := range from.ListStreams(t.Context()).Info() {
		_, err := to.CreateStream(t.Context(), info.Config)
		testutil.Must(t, err)
	}
	bucket, err := from.KeyValue(t.Context(), subject.BucketInstallation)
	testutil.Must(t, err)
	record, err := bucket.Get(t.Context(), "installation")
	testutil.Must(t, err)
	_, err = to.Publish(t.Context(), "$KV."+record.Bucket()+"."+record.Key(), record.Value())
	testutil.Must(t, err)
}

// TestDoctorOnCluster examines a healthy cluster, and then breaks it.
func TestDoctorOnCluster(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2, TLS: true})
	examine(t, c, "operator").expect(t, bus.Failure, "installation", "", "no installation exists")

	js := install(t, c, bus.Installation{Partitions: 2}) // 3 replicas, on a cluster
	c.AwaitReady(t)
	awaitWell(t, c)
	well := examine(t, c, "operator")
	well.free(t)
	if well.has(bus.Warning, "network", "", "") {
		t.Errorf("the shipped ping settings get a warning:\n%s", well)
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		well.expect(t, bus.Fine, "reachability", name, "with TLS")
		well.expect(t, bus.Fine, "version", name, "2.15")
		well.expect(t, bus.Note, "storage", name, "used")
		well.expect(t, bus.Fine, "clock", name, "this machine's")
	}
	well.expect(t, bus.Fine, "installation", "", "2 partitions, 3 replicas")
	well.expect(t, bus.Fine, "mapping", "", "mapped to 2 partitions")
	well.expect(t, bus.Fine, "permissions", "transitions.>", "cannot")
	well.expect(t, bus.Fine, "permissions", "accounts", "isolated")
	well.expect(t, bus.Fine, "streams", "", "15 of 15 streams")
	leaders := bus.Fine
	if regexp.MustCompile(`stream leaders per server:.* 1[1-5]\b`).MatchString(well.String()) { // elections are random
		leaders = bus.Warning
	}
	well.expect(t, leaders, "replicas", "leaders", "stream leaders")
	well.expect(t, bus.Failure, "members", "", "no node is running")

	mustPersist(t, "spoil the transitions' stream", func(ctx context.Context) error {
		stream, err := js.Stream(ctx, subject.StreamTransitions)
		if err != nil {
			return err
		}
		changed := stream.CachedInfo().Config
		changed.RePublish, changed.Replicas = nil, 1
		_, err = js.UpdateStream(ctx, changed)
		return err
	})
	mustPersist(t, "delete a log", func(ctx context.Context) error {
		if err := js.DeleteStream(ctx, subject.LogStream(1)); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		return nil
	})
	broken := examine(t, c, "operator")
	broken.expect(t, bus.Failure, "streams", subject.StreamTransitions, "RePublish")
	broken.expect(t, bus.Failure, "replicas", subject.StreamTransitions, "1 replicas, but the installation has 3")
	broken.expect(t, bus.Failure, "streams", subject.LogStream(1), "is missing")
	if broken.has(bus.Warning, "mapping", "", "") || broken.has(bus.Failure, "mapping", "", "") {
		t.Errorf("what is mapped to a log that is gone is called wrong:\n%s", broken)
	}

	install(t, c, bus.Installation{Recreate: true}) // as a node does at startup, when asked to
	c.AwaitReady(t)
	awaitWell(t, c)

	c.Server(1).Kill()
	c.AwaitReady(t) // the other two
	killed := examine(t, c, "operator")
	killed.expect(t, bus.Failure, "reachability", c.Server(1).Address(), "15 streams lack their replica on n2")
	if faults := slices.DeleteFunc(killed, func(f bus.Finding) bool { return !isFault(f) }); len(faults) != 1 {
		t.Errorf("one lost server: got these errors, want one:\n%s", faults)
	}
}

// TestDoctorFindsRarePings examines servers with the settings of release 0.4.0.
func TestDoctorFindsRarePings(t *testing.T) {
	t.Parallel()
	pings := regexp.MustCompile(`(?m)^ping_.*$`)
	c := servers.Start(t, servers.Config{Servers: 3, Edit: func(_, text string) string { return pings.ReplaceAllString(text, "") }})
	examine(t, c, "operator").expect(t, bus.Warning, "network", "n1, n2, n3", "pings are rare")
}

// awaitWell waits until doctor finds no fault and every replica has caught up.
func awaitWell(t *testing.T, c *servers.Cluster) {
	t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); ; <-tick.C {
		e := examine(t, c, "operator")
		if !e.has(bus.Note, "replicas", "", "") && !slices.ContainsFunc(e, isFault) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("it does not become well:\n%s", e)
		}
	}
}

// TestDoctorOneReplica examines a cluster of three whose streams have one replica.
func TestDoctorOneReplica(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2})
	install(t, c, bus.Installation{Partitions: 2, Replicas: 1})
	examine(t, c, "operator").expect(t, bus.Failure, "replicas", "installation", "only one replica")
	install(t, c, bus.Installation{Replicas: 3})
	c.AwaitReady(t)
	awaitWell(t, c)
}

// permit changes one line of the roles' permissions.
func permit(old, replacement string) func(name, text string) string {
	return func(name, text string) string {
		if name != "users.conf" {
			return text
		}
		return strings.ReplaceAll(text, "          "+old+"\n", "          "+replacement+"\n")
	}
}

// TestDoctorOnConfiguration breaks the shipped configuration files.
func TestDoctorOnConfiguration(t *testing.T) {
	replace := func(old, replacement string) func(name, text string) string {
		return func(_, text string) string { return strings.ReplaceAll(text, old, replacement) }
	}
	for _, tt := range []struct {
		name                            string
		config                          servers.Config
		user                            string
		severity                        bus.Severity
		check, about, words, remedyPart string
	}{
		{
			"no mapping", servers.Config{Edit: replace(`": "usher.log.{{partition(16,1)}}.`, `.x": "usher.log.{{partition(16,1)}}.`)},
			"operator", bus.Failure, "mapping", "events.*", "no mapping", bus.MappingLines(16),
		},
		{
			"mapping to too few", servers.Config{Partitions: 5},
			"operator", bus.Failure, "mapping", "events.*", "mapped to 5 partitions, but the installation has 16", bus.MappingLines(16),
		},
		{
			"mapping to too many", servers.Config{Partitions: 64},
			"operator", bus.Failure, "mapping", "events.*", "mapped to 64 partitions, but the installation has 16", bus.MappingLines(16),
		},
		{
			"traits are not mapped", servers.Config{Edit: replace(`"traits.*": "usher.log`, `"traits.*.x": "usher.log`)},
			"operator", bus.Failure, "mapping", "traits.", "maps to no stream", bus.MappingLines(16),
		},
		{
			"may not publish events", servers.Config{Edit: permit(`"events.>"`, ``)},
			"operator", bus.Failure, "permissions", "events.", "cannot publish events", "users.conf",
		},
		{
			"may subscribe to transitions", servers.Config{Edit: replace(`subscribe: ["audiences.>", `, `subscribe: ["audiences.>", "transitions.>", `)},
			"operator", bus.Warning, "permissions", "transitions.>", "can subscribe", "users.conf",
		},
		{
			"may not look at streams", servers.Config{Edit: permit(`"$JS.API.STREAM.INFO.*"`, `"$JS.API.STREAM.INFO.KV_usher_installation"`)},
			"operator", bus.Failure, "streams", "LOG_0", "ermissions", "users.conf",
		},
		{"may not query the nodes", servers.Config{Edit: permit(`"usher.status"`, ``)}, "operator", bus.Warning, "members", "usher.status", "cannot query", "users.conf"},
		{"not an operator", servers.Config{}, "producer", bus.Failure, "permissions", "", "cannot use JetStream", "operator"},
		{"nobody", servers.Config{}, "stranger", bus.Failure, "reachability", "", "Authorization", "users.conf"},
		{
			"small messages", servers.Config{Edit: replace("max_payload: 1MB", "max_payload: 64KB")},
			"operator", bus.Warning, "jetstream", "max_payload", "64.0 KB", "max_payload: 1MB",
		},
		{
			"nearly full", servers.Config{Edit: replace("max_file_store: 100GB", "max_file_store: 1116MB")},
			"operator", bus.Failure, "storage", "usher-nats", "1.1 GB of 1.1 GB", "--retention",
		},
		{
			"no system account", servers.Config{Edit: replace(`to: "usher.servers"`, `to: "usher.other"`)},
			"operator", bus.Note, "version", "usher.servers", "no server responds", "users.conf",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := servers.Start(t, tt.config)
			install(t, c, bus.Installation{Partitions: 16})
			found := examine(t, c, tt.user)
			found.expect(t, tt.severity, tt.check, tt.about, tt.words)
			for _, f := range found {
				if f.Check == tt.check && f.Severity == tt.severity && !strings.Contains(f.Remedy, tt.remedyPart) {
					t.Errorf("the remedy of %q is %q, want %q in it", f.Found, f.Remedy, tt.remedyPart)
				}
			}
		})
	}
}

// TestDoctorOnSharing adds a client that is not a node to the nodes' account.
func TestDoctorOnSharing(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Edit: func(name, text string) string {
		if name != "nodes.conf" {
			return text
		}
		return strings.Replace(text, "users: [", "users: [\n{ user: script, password: script }", 1)
	}})
	install(t, c, bus.Installation{Partitions: 16})
	examine(t, c, "operator").expect(t, bus.Fine, "permissions", "accounts", "isolated")
	examine(t, c, "usher").expect(t, bus.Note, "permissions", "credentials", "a node's credentials")
	examine(t, c, "script").expect(t, bus.Warning, "permissions", "consumers", "write to every stream")
	c.Connect(t, "script")
	examine(t, c, "operator").expect(t, bus.Warning, "permissions", "accounts", `script ("test as script")`)
}

// TestDoctorOnSmallStore examines a server with less storage than an installation reserves.
func TestDoctorOnSmallStore(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Edit: func(_, text string) string { return strings.ReplaceAll(text, "100GB", "4MB") }})
	examine(t, c, "operator").expect(t, bus.Failure, "storage", "usher-nats", "4.0 MB, but the stream REJECTED alone reserves 1.0 GB")
}

// TestDoctorOnNodes examines nodes that disagree with their records.
func TestDoctorOnNodes(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{})
	js := install(t, c, bus.Installation{Partitions: 16})
	put := func(bucket, key, value string) {
		t.Helper()
		kv, err := js.KeyValue(limited(t), bucket)
		if err == nil {
			_, err = kv.PutString(limited(t), key, value)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	put(subject.BucketMembers, "a", `{"id": "id-a", "name": "a"}`)
	for p := range 16 {
		put(subject.BucketPartitions, strconv.Itoa(p), `{"id": "id-a", "owner": "a"}`)
	}
	dead := examine(t, c, "operator")
	dead.expect(t, bus.Failure, "members", "", "no node is running")
	if dead.has(bus.Fine, "members", "", "") {
		t.Errorf("a dead node: got an ok of the members, want none:\n%s", dead)
	}

	nc := c.Connect(t, "usher")
	if _, err := nc.Subscribe(subject.RequestStatus, func(m *nats.Msg) {
		if err := m.Respond(fmt.Appendf(nil, `{"node": "a", "members": [{"name": "a", "answers": true, "leased": true, "evaluation": %d}, {"name": "b", "evaluation": %d}],
			"partitions": [{"owner": "a", "state": "serving"}, {"state": "unowned"}, {"owner": "b", "state": "silent"}, {"owner": "b", "state": "silent"}]}`,
			rules.EvaluationVersion+1, rules.EvaluationVersion)); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	two := examine(t, c, "operator")
	two.expect(t, bus.Failure, "members", "evaluation", fmt.Sprintf("nodes run different evaluation versions: %d (b) and %d (a)", rules.EvaluationVersion, rules.EvaluationVersion+1))
	two.expect(t, bus.Warning, "members", "", "b does not respond to a; 3 of 4 partitions are not served: 2 silent b, 1 unowned")
}

// An empty message ends a server's responses to another account, such as the operator's.
func TestDoctorReadsPastEmptyMessages(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Partitions: 2})
	js := install(t, c, bus.Installation{Partitions: 2})
	const event = `{"userId": "ada", "event": "Login"}`
	for _, body := range []string{"", event, "", "", event, event, ""} {
		if _, err := js.Publish(t.Context(), "events.ada", []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	examine(t, c, "operator").expect(t, bus.Fine, "identity", "", "latest 3 events")
}
