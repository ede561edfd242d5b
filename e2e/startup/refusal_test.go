package startup

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

func TestRefusedFirstStartChangesNothing(t *testing.T) {
	t.Parallel()
	plain := account("")
	unmapped := strings.Replace(account("max_streams: 5"), bus.MappingLines(2), "", 1)
	for name, tt := range map[string]struct {
		server, stream, subject string
		give                    bus.Installation
		want                    []string
	}{
		"foreign REJECTED":    {server: plain, stream: "REJECTED", subject: "orders.bad", want: []string{"REJECTED", "account of its own"}},
		"foreign PARKED":      {server: plain, stream: "PARKED", subject: "cars.>", want: []string{"PARKED", "account of its own"}},
		"foreign TRANSITIONS": {server: plain, stream: "TRANSITIONS", subject: "states.>", want: []string{"TRANSITIONS", "account of its own"}},
		"stream on events.*":  {server: plain, stream: "SHOP", subject: "events.*", want: []string{"SHOP"}},
		"stream below events": {server: plain, stream: "SHOP", subject: "events.a.b", want: []string{"SHOP"}},
		"three conflicts":     {server: unmapped, stream: "SHOP", subject: "events.>", want: []string{"SHOP", "max_streams is 5", "no mapping"}},
		"other partitions":    {server: plain, give: bus.Installation{Partitions: 3}, want: []string{"--partitions is 3", "omit --partitions"}},
		"replicas":            {server: plain, give: bus.Installation{Replicas: 3}, want: []string{"--replicas 1"}},
		"short user expiry":   {server: plain, give: bus.Installation{ForgetKeys: 1000}, want: []string{"user expiry"}},
		"max_streams":         {server: account("max_streams: 14"), want: []string{"needs 15"}},
		"max_bytes_required":  {server: account("max_bytes_required: true"), want: []string{"--max-storage"}},
		"max_file":            {server: account("max_file: 100MB"), want: []string{"raise its max_file"}},
		"limit per stream":    {server: account("disk_max_stream_bytes: 100MB"), want: []string{"--max-storage"}},
		"max_file_store":      {server: plain + "jetstream {max_file_store: 100MB}", want: []string{"REJECTED alone reserves"}},
		"max_request_batch":   {server: plain + "jetstream {limits {max_request_batch: 250}}", want: []string{"max_request_batch", "250"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, tt.server)
			if tt.stream != "" {
				s.addStream(tt.stream, tt.subject)
			}
			s.wantRefusal(node.Config{Installation: tt.give}, tt.want...)
		})
	}
}

func TestRefusedRestartChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, account("")+"jetstream {max_file_store: 2GB}")
	s.start(node.Config{InstallationName: "production"}).Stop()
	unresolved, err := rules.Parse("a", []byte("{audience: a, when: {event: A}}\n---\n{audience: b, when: {audience: a}}"))
	testutil.Must(t, err)
	resize := bus.Installation{StorageBytesMax: 1 << 30}
	for want, c := range map[string]node.Config{
		"--replicas 1":        {Installation: bus.Installation{Replicas: 3}, Retention: bus.Retention{Keep: day}},
		"not in a cluster":    {Installation: bus.Installation{Replicas: 3, StorageBytesMax: 1 << 30}},
		"lower --max-storage": {Installation: bus.Installation{StorageBytesMax: 5 << 30}},
		"cannot become 3":     {Installation: bus.Installation{Partitions: 3}},
		"anonymous visitors":  {Installation: resize, Retention: bus.Retention{Keep: 40 * day}},
		`"production"`:        {Installation: resize, InstallationName: "staging", Audiences: unresolved[:1]},
		"audience":            {Installation: resize, Audiences: unresolved[1:]},
	} {
		s.wantRefusal(c, want)
	}
	s.start(node.Config{}).Stop()
	s.put(subject.BucketDefinitions, "head", `{"evaluation":1000}`)
	s.wantRefusal(node.Config{Installation: resize}, "evaluation 1000")
}

func TestUnknownReferenceNeitherInstallsNorUpgrades(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	chain, err := rules.Parse("a", []byte(buyers+"\n---\n{audience: b, when: {audience: buyers}}\n---\n{audience: c, when: {audience: b}}"))
	testutil.Must(t, err)
	s.wantRefusal(node.Config{Audiences: chain[1:]}, `"buyers"`)
	s.start(node.Config{Audiences: chain[:1]}).Stop()
	s.downgrade()
	s.wantRefusal(node.Config{Audiences: chain[2:]}, `"b"`)
	s.start(node.Config{Audiences: chain[1:]})
}

func TestNodeWithTakenNameChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{Name: "a", Lease: time.Minute})
	s.wantRefusal(node.Config{Name: "a", Installation: bus.Installation{StorageBytesMax: 1 << 30}, Retention: bus.Retention{Keep: day}}, "has this name")
	s.wantRetention(3*day, 90*day)
}

func TestNodeBesideOlderVersionChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{}).Stop()
	_, err := s.conn.NATS().Subscribe(subject.RequestStatus, func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"members":[{"name":"old","answers":true,"evaluation":17}]}`)) // the refusal shows that it arrived
	})
	testutil.Must(t, err)
	testutil.Must(t, s.conn.NATS().FlushTimeout(testutil.Timeout))
	s.wantRefusal(node.Config{Installation: bus.Installation{StorageBytesMax: 1 << 30}, Retention: bus.Retention{Keep: day}}, `"old" has 17`)
	s.wantRetention(3*day, 90*day)
}

func TestOnlyStoppedInstallationIsNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	production := s.start(node.Config{Lease: time.Minute})
	s.wantRefusal(node.Config{InstallationName: "staging"}, "another installation")
	production.Stop()
	s.start(node.Config{InstallationName: "production"})
	s.start(node.Config{InstallationName: "production"})
	s.put(subject.BucketDefinitions, "settings.name", "renamed")
	s.wantRefusal(node.Config{InstallationName: "production"}, `"renamed"`)
}

func TestExistingInstallationStartsDespiteConflicts(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{}).Stop()
	s.addStream("SHOP", "events.*")
	s.put(subject.BucketInstallation, "installation", `{"partitions":2,"idle":1800000,"replicas":3,"snapshotShards":2}`)
	if got := s.start(node.Config{}).Installation().Replicas; got != 1 {
		t.Errorf("replicas: got %d, want 1", got)
	}
}

func TestUnfinishedInstallationFixesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, account("max_streams: 15"))
	_, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: subject.BucketInstallation})
	testutil.Must(t, err)
	s.put(subject.BucketInstallation, "installation", `{"partitions":16,"idle":5,"replicas":1,"snapshotShards":8}`)
	for p := range 14 {
		s.addStream(subject.LogStream(p), subject.LogAll(p))
	}
	got, err := s.conn.Install(t.Context(), bus.Installation{})
	if err != nil || got.Partitions != 2 || got.Idle != 1_800_000 {
		t.Errorf("got %+v, %v; want the mapping's 2 partitions and the default session timeout", got, err)
	}
}

func TestClusterAcceptsConcurrentStartsAndRefusesFiveReplicas(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2})
	s := connect(t, bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	nodes := make([]*node.Node, 3)
	var group errgroup.Group
	for i, keep := range []time.Duration{0, 20 * day, 0} {
		group.Go(func() (err error) {
			nodes[i], err = node.Start(t.Context(), node.Config{NATS: &s.access, InstallationName: "production", Retention: bus.Retention{Keep: keep}})
			return err
		})
	}
	testutil.Must(t, group.Wait())
	for _, n := range nodes {
		testutil.Must(t, n.Stop(t.Context()))
	}
	s.wantRetention(20*day, 90*day)
	s.access.Patience = time.Second
	s.wantRefusal(node.Config{Installation: bus.Installation{Replicas: 5}}, "5 replicas need")
}

func TestClusterWithSmallPullsIsRefused(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2, Edit: func(_, text string) string {
		return strings.Replace(text, "max_file_store:", "limits {max_request_batch: 250}\nmax_file_store:", 1)
	}})
	connect(t, bus.Config{URL: c.URL(), User: "usher", Password: "usher"}).wantRefusal(node.Config{}, "max_request_batch")
}
