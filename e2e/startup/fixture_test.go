package startup

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

const day = 24 * time.Hour

// site is an account on a NATS server.
type site struct {
	t      *testing.T
	access bus.Config
	conn   *bus.Conn
	js     jetstream.JetStream
}

// account configures an account with JetStream limits and a mapping to two partitions.
func account(limits string) string {
	return fmt.Sprintf("accounts {USHER {\nusers: [{user: usher, password: usher}]\njetstream {%s}\n%s}}\n", limits, bus.MappingLines(2))
}

func newSite(t *testing.T, config string) *site {
	t.Helper()
	opts := &server.Options{}
	testutil.Must(t, opts.ProcessConfigString(config))
	opts.JetStream, opts.StoreDir, opts.DontListen, opts.NoSigs, opts.NoLog = true, t.TempDir(), true, true, true
	srv, err := server.NewServer(opts)
	testutil.Must(t, err)
	srv.Start()
	t.Cleanup(func() {
		srv.Shutdown()
		srv.WaitForShutdown()
	})
	if !srv.ReadyForConnections(testutil.Timeout) {
		t.Fatal("the server is not ready")
	}
	return connect(t, bus.Config{InProcess: srv, User: "usher", Password: "usher"})
}

func connect(t *testing.T, access bus.Config) *site {
	t.Helper()
	conn, err := bus.Connect(t.Context(), access)
	testutil.Must(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	return &site{t, access, conn, js}
}

func (s *site) start(c node.Config) *testnode.Node {
	s.t.Helper()
	c.NATS = &s.access
	return testnode.Start(s.t, c)
}

func (s *site) addStream(name, subject string) {
	s.t.Helper()
	_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{subject}})
	testutil.Must(s.t, err)
}

func (s *site) put(bucket, key, value string) {
	s.t.Helper()
	_, err := s.js.Publish(s.t.Context(), "$KV."+bucket+"."+key, []byte(value))
	testutil.Must(s.t, err)
}

// downgrade makes a stopped installation look like one of the previous release.
func (s *site) downgrade() {
	s.t.Helper()
	m, err := s.conn.Definitions().Manifest(s.t.Context())
	testutil.Must(s.t, err)
	head, err := json.Marshal(map[string]any{"revision": m.Revision, "digest": m.Digest, "evaluation": 17})
	testutil.Must(s.t, err)
	s.put(subject.BucketDefinitions, "head", string(head))
	testutil.Must(s.t, s.conn.Records("settings").Purge(s.t.Context(), "retention"))
}

// streams describes every stream's configuration and, unless a running node writes to them, its contents.
func (s *site) streams(contents bool) string {
	s.t.Helper()
	var all strings.Builder
	list := s.js.ListStreams(s.t.Context())
	for info := range list.Info() {
		testutil.Must(s.t, json.NewEncoder(&all).Encode(info.Config))
		if contents && info.Config.Name != "KV_usher_members" { // whose records expire
			fmt.Fprintln(&all, info.State.Msgs, "messages up to", info.State.LastSeq)
		}
	}
	testutil.Must(s.t, list.Err())
	return all.String()
}

// wantRefusal checks that a start fails with all the phrases, and leaves every stream as it was.
func (s *site) wantRefusal(c node.Config, phrases ...string) {
	s.t.Helper()
	_, stopped := node.Status(s.t.Context(), s.conn.NATS())
	before := s.streams(stopped != nil)
	c.NATS = &s.access
	n, err := node.Start(s.t.Context(), c)
	if err == nil {
		testutil.Must(s.t, n.Stop(s.t.Context()))
		s.t.Fatalf("got a running node, want a refusal with %q", phrases)
	}
	for _, phrase := range phrases {
		if !strings.Contains(err.Error(), phrase) {
			s.t.Errorf("got %q, want %q in it", err, phrase)
		}
	}
	if after := s.streams(stopped != nil); after != before {
		s.t.Errorf("streams after %q: got\n%swant\n%s", err, after, before)
	}
}

func (s *site) wantRetention(keep, exits time.Duration) {
	s.t.Helper()
	got, _, err := s.conn.Retention(s.t.Context())
	if err != nil || got.Keep != keep || got.ForgetExits != exits {
		s.t.Errorf("retention of events and exits: got %v and %v, %v; want %v and %v", got.Keep, got.ForgetExits, err, keep, exits)
	}
}
