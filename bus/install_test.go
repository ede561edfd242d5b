package bus_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestInstallIsIdempotent(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	want, err := s.conn.Installation(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if want.Partitions != 3 || want.Idle != 30*60*1000 || want.Replicas != 1 {
		t.Errorf("installed %+v, want 3 partitions, 30 minutes, 1 replica", want)
	}
	for _, again := range []bus.Installation{{}, {Partitions: 3}, {Idle: want.Idle}, {ForgetKeys: want.ForgetKeys}} {
		if got, err := s.conn.Install(t.Context(), again); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("installing %+v again: %+v, %v; want %+v", again, got, err, want)
		}
	}
	for _, other := range []bus.Installation{{Partitions: 4}, {Idle: 1}, {ForgetKeys: 1}, {NoActivity: []string{"Heartbeat"}}, {LinkCalls: true}} {
		if _, err := s.conn.Install(t.Context(), other); !errors.Is(err, bus.ErrFixed) {
			t.Errorf("installing %+v over it: %v, want %v", other, err, bus.ErrFixed)
		}
	}
}

// TestInstallRepairs changes settings that Usher relies on behind its back.
func TestInstallRepairs(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	broken := stream.CachedInfo().Config
	broken.RePublish, broken.MaxMsgsPerSubject, broken.MaxAge = nil, 1, time.Hour
	broken.Description = "kept"
	if _, err := s.js.UpdateStream(t.Context(), broken); err != nil {
		t.Fatal(err)
	}
	if _, err := s.conn.Install(t.Context(), bus.Installation{}); err != nil {
		t.Fatal(err)
	}
	if stream, err = s.js.Stream(t.Context(), subject.StreamTransitions); err != nil {
		t.Fatal(err)
	}
	got := stream.CachedInfo().Config
	if got.RePublish == nil || got.MaxMsgsPerSubject != 200 || got.MaxAge != 0 || got.Description != "kept" {
		t.Errorf("the stream is %+v", got)
	}
}

// TestMembersExpire checks that a node's record expires unless it is renewed, and that watchers are notified.
func TestMembersExpire(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	members, err := s.js.KeyValue(t.Context(), subject.BucketMembers)
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := members.WatchAll(t.Context(), jetstream.UpdatesOnly())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := members.Create(t.Context(), "n1", []byte("x"), jetstream.KeyTTL(time.Second)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []jetstream.KeyValueOp{jetstream.KeyValuePut, jetstream.KeyValuePurge} {
		select {
		case got := <-watcher.Updates():
			if got.Key() != "n1" || got.Operation() != want {
				t.Errorf("told of %s, %v; want n1, %v", got.Key(), got.Operation(), want)
			}
		case <-time.After(2 * time.Minute):
			t.Fatalf("not told of %v", want)
		}
	}
	if _, err := members.Get(t.Context(), "n1"); !errors.Is(err, jetstream.ErrKeyNotFound) {
		t.Errorf("after its time the record reads %v, want %v", err, jetstream.ErrKeyNotFound)
	}
}

// TestOwnersHistory checks that a partition's previous owners are kept.
func TestOwnersHistory(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	partitions, err := s.js.KeyValue(t.Context(), subject.BucketPartitions)
	if err != nil {
		t.Fatal(err)
	}
	revision := uint64(0)
	for range 7 {
		if revision, err = partitions.Update(t.Context(), "0", []byte("n"), revision); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := partitions.History(t.Context(), "0"); err != nil || len(got) != 5 {
		t.Errorf("%d owners are kept, %v; want 5", len(got), err)
	}
}

func TestInstallRefusesIncompatible(t *testing.T) {
	t.Parallel()
	s := newPlain(t, "")
	js, err := jetstream.New(s.NATS())
	if err != nil {
		t.Fatal(err)
	}
	cfg := jetstream.StreamConfig{Name: subject.LogStream(0), Subjects: []string{subject.LogAll(0)}, Storage: jetstream.MemoryStorage}
	if _, err := js.CreateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	_, err = s.Install(t.Context(), bus.Installation{Partitions: 1})
	if !errors.Is(err, bus.ErrIncompatible) || !strings.Contains(err.Error(), "nats stream rm LOG_0") {
		t.Errorf("got %v, want %v with the remedy", err, bus.ErrIncompatible)
	}
}

// TestInstallRefusesParts checks that no lost stream is recreated silently, and the definitions never.
func TestInstallRefusesParts(t *testing.T) {
	t.Parallel()
	bucket := func(name string) string { return "KV_" + name }
	buckets := []string{bucket(subject.BucketInstallation), bucket(subject.BucketDefinitions), "SNAPSHOTS_0", bucket(subject.BucketCheckpoints),
		bucket(subject.BucketKeys), bucket(subject.BucketMembers), bucket(subject.BucketPartitions)}
	for _, tt := range []struct {
		name     string
		lost     []string
		recreate error
	}{
		{"every bucket", buckets, bus.ErrNoDefinitions},
		{"all but a log", append([]string{subject.StreamTransitions}, buckets...), bus.ErrNoDefinitions},
		{"definitions", buckets[1:2], bus.ErrNoDefinitions},
		{"the installation's record", buckets[:1], bus.ErrNoRecord},
		{"write keys", buckets[4:5], nil},
		{"a shard of the snapshots", buckets[2:3], nil},
		{"a log", []string{subject.LogStream(0)}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newSite(t, 1)
			for _, name := range tt.lost {
				if err := s.js.DeleteStream(t.Context(), name); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := s.conn.Install(t.Context(), bus.Installation{Partitions: 1}); !errors.Is(err, bus.ErrIncomplete) {
				t.Errorf("installed again: %v, want %v", err, bus.ErrIncomplete)
			}
			if _, err := s.conn.Install(t.Context(), bus.Installation{Partitions: 1, Recreate: true}); !errors.Is(err, tt.recreate) {
				t.Errorf("recreated: %v, want %v", err, tt.recreate)
			}
		})
	}
}

// TestInstallWithoutRecord checks that the settings of a lost record must be supplied unless the streams
// reveal them, and must not contradict the streams.
func TestInstallWithoutRecord(t *testing.T) {
	t.Parallel()
	const idle, year = 10 * 60 * 1000, 365 * 24 * 60 * 60 * 1000
	s := newSite(t, 3)
	partitions, err := s.js.KeyValue(t.Context(), subject.BucketPartitions)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := partitions.PutString(t.Context(), "2", "n"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"KV_" + subject.BucketInstallation, subject.LogStream(2)} {
		if err := s.js.DeleteStream(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		give bus.Installation
		want error
	}{
		{bus.Installation{Idle: idle, ForgetKeys: year}, bus.ErrNoRecord},
		{bus.Installation{Recreate: true}, bus.ErrNoRecord},
		{bus.Installation{Recreate: true, Idle: idle}, bus.ErrNoRecord},
		{bus.Installation{Recreate: true, ForgetKeys: year}, bus.ErrNoRecord},
		{bus.Installation{Recreate: true, Idle: idle, ForgetKeys: year, Partitions: 2}, bus.ErrFixed},
		{bus.Installation{Recreate: true, Idle: idle, ForgetKeys: year}, nil},
	} {
		got, err := s.conn.Install(t.Context(), tt.give)
		if !errors.Is(err, tt.want) {
			t.Errorf("%+v: %v, want %v", tt.give, err, tt.want)
		}
		if tt.want == nil && (got.Partitions != 3 || got.Idle != idle) {
			t.Errorf("recreated with %d partitions and %d ms, want 3 and %d", got.Partitions, got.Idle, idle)
		}
	}
}

// newPlain connects to a server that has nothing but JetStream and lines.
func newPlain(t *testing.T, lines string) *bus.Conn {
	t.Helper()
	opts := &server.Options{}
	if lines != "" {
		if err := opts.ProcessConfigString(lines); err != nil {
			t.Fatal(err)
		}
	}
	opts.JetStream, opts.StoreDir, opts.DontListen, opts.NoSigs, opts.NoLog = true, t.TempDir(), true, true, true
	srv, err := server.NewServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	t.Cleanup(func() {
		srv.Shutdown()
		srv.WaitForShutdown()
	})
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal("the server is not ready")
	}
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: srv})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// TestMapping checks that a missing mapping is detected, that the lines in the error repair it, and that a
// mapping for another partition count is detected.
func TestMapping(t *testing.T) {
	t.Parallel()
	without := newPlain(t, "")
	_, err := without.Install(t.Context(), bus.Installation{Partitions: 5})
	if !errors.Is(err, bus.ErrMapping) || !strings.Contains(err.Error(), bus.MappingLines(5)) {
		t.Errorf("without a mapping: %v, want %v with the lines", err, bus.ErrMapping)
	}
	with := newPlain(t, bus.MappingLines(5))
	if _, err := with.Install(t.Context(), bus.Installation{Partitions: 5}); err != nil {
		t.Errorf("with the lines: %v", err)
	}
	other := newPlain(t, bus.MappingLines(4))
	_, err = other.Install(t.Context(), bus.Installation{Partitions: 5})
	if !errors.Is(err, bus.ErrMapping) || !strings.Contains(err.Error(), "has 4 partitions, but --partitions is 5") {
		t.Errorf("with the lines for 4 partitions: %v, want %v with both numbers", err, bus.ErrMapping)
	}
	half := newPlain(t, strings.Replace(bus.MappingLines(5), "traits.*", "other.*", 1))
	if err := half.CheckMapping(t.Context(), 5); !errors.Is(err, bus.ErrMapping) || !strings.Contains(err.Error(), "does not match Usher's partitioning") {
		t.Errorf("with one line of two: %v, want %v", err, bus.ErrMapping)
	}
	js, err := jetstream.New(with.NATS())
	if err != nil {
		t.Fatal(err)
	}
	for p := range 5 {
		stream, err := js.Stream(t.Context(), subject.LogStream(p))
		if err != nil {
			t.Fatal(err)
		}
		if got := stream.CachedInfo().State.Msgs; got != 0 {
			t.Errorf("the check stored %d messages in partition %d", got, p)
		}
	}
}

func TestNotInstalled(t *testing.T) {
	t.Parallel()
	conn := newPlain(t, "")
	if _, err := conn.Open(t.Context()); !errors.Is(err, bus.ErrNotInstalled) {
		t.Errorf("open: %v, want %v", err, bus.ErrNotInstalled)
	}
	if _, _, err := conn.Definitions().Current(t.Context()); !errors.Is(err, bus.ErrNotInstalled) {
		t.Errorf("current definitions: %v, want %v", err, bus.ErrNotInstalled)
	}
}

// TestPlainPublish publishes as any NATS client would and finds the message
// in its key's partition.
func TestPlainPublish(t *testing.T) {
	t.Parallel()
	s := newSite(t, 4)
	for _, key := range []string{"u_42", "ada@example.org", "Zoë", "a b>*"} {
		token, err := subject.Encode(key)
		if err != nil {
			t.Fatal(err)
		}
		ack, err := s.js.Publish(t.Context(), subject.Traits(token), []byte(`{}`))
		if err != nil {
			t.Fatal(err)
		}
		if want := subject.LogStream(subject.Partition(token, 4)); ack.Stream != want {
			t.Errorf("traits of %q are stored in %s, want %s", key, ack.Stream, want)
		}
	}
}

// TestRepublish checks that subscribers receive only stored transitions.
func TestRepublish(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	sub, err := s.conn.NATS().SubscribeSync(subject.AudiencesAll)
	if err != nil {
		t.Fatal(err)
	}
	publish := func(r partition.RegisterKey, at int64) partition.Published {
		tr := &membership.Transition{Kind: membership.Entered, Audience: r.Audience, Key: r.Key, Shadow: r.Shadow, Position: membership.Position{At: at}, ExpiresAt: membership.Never}
		ch := make(chan partition.Published, 1)
		s.bus.Publish(partition.Publish{Register: r, N: 1, Transition: tr}, func(p partition.Published) { ch <- p })
		return <-ch
	}
	key := partition.RegisterKey{Audience: "vip", Key: "a.b"}
	publish(key, 1)
	publish(key, 2) // refused
	publish(partition.RegisterKey{Audience: "vip", Key: "a.b", Shadow: true}, 3)
	publish(partition.RegisterKey{Audience: "vip", Key: "c"}, 4)
	for _, want := range []string{"audiences.vip.a%2Eb 1-0-0", "audiences.vip.c 4-0-0"} {
		m, err := sub.NextMsg(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.Subject + " " + m.Header.Get(subject.HeaderPosition); got != want {
			t.Errorf("told %q, want %q", got, want)
		}
	}
}
