package bus_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestStrays publishes with unencoded keys, also while no node runs. Each message is stored as rejected with
// the correct subject, where the key's erasure finds it, and its producer is refused.
func TestStrays(t *testing.T) {
	t.Parallel()
	s := newSite(t, 4)
	counted := make(chan struct{}, 10)
	if err := s.conn.NATS().Publish("events.ann@example.com", []byte(`{"userId": "ann@example.com"}`)); err != nil {
		t.Fatal(err)
	}
	if err := s.conn.RefuseStrays(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var nodes sync.WaitGroup
	defer nodes.Wait()
	defer cancel()
	for range 2 {
		nodes.Go(func() { s.conn.RejectStrays(ctx, 4, func() { counted <- struct{}{} }) })
	}
	<-counted
	if m := s.lastRejected("ann@example.com"); m.Header.Get(subject.HeaderReason) != membership.ReasonBadSubject {
		t.Errorf("what came while no node ran is stored with %v", m.Header)
	}
	for _, tt := range []struct {
		subject, body string
		key           membership.UserKey // the key under which it is stored
		detail        string
	}{
		{"events.ann@example.com", `{"userId": "ann@example.com"}`, "ann@example.com", `use "events.ann@example%2Ecom" for the key "ann@example.com"`},
		{"traits.ann@example.com", `{"userId": "u_42", "traits": {}}`, "u_42", `use "traits.ann@example%2Ecom"`},
		{"events.a.b.c", `no JSON`, "a.b.c", `use "events.a%2Eb%2Ec"`},
		{"events.x." + strings.Repeat("y", subject.KeyMax), `{"userId": "u_42"}`, "u_42", `at most 256 bytes`},
	} {
		_, err := s.js.Publish(t.Context(), tt.subject, []byte(tt.body))
		var refused *jetstream.APIError
		if !errors.As(err, &refused) || refused.Code != 400 || !strings.Contains(refused.Description, tt.detail) {
			t.Errorf("publishing on %s: %v, want a refusal with %q", tt.subject, err, tt.detail)
		}
		<-counted
		m := s.lastRejected(tt.key)
		if m.Header.Get(subject.HeaderReason) != membership.ReasonBadSubject || !strings.Contains(m.Header.Get(subject.HeaderDetail), tt.detail) || string(m.Data) != tt.body {
			t.Errorf("of %s is stored %q with %v, want %q and %q", tt.subject, m.Data, m.Header, tt.body, tt.detail)
		}
	}

	if err := s.conn.NATS().Publish("events.bob@example.com", []byte(`{"userId": "bob@example.com"}`)); err != nil {
		t.Fatal(err)
	}
	<-counted // also without a reply subject
	p := partitionOf(t, "bob@example.com", 4)
	before := s.rejected(p)
	erased := make(chan partition.Erased, 1)
	s.bus.Erase(p, partition.Erase{Key: "bob@example.com", Before: membership.Position{At: 1, Seq: 1}}, func(e partition.Erased) { erased <- e })
	<-erased
	if after := s.rejected(p); after != before-1 {
		t.Errorf("%d rejected messages after the key was forgotten, before %d", after, before)
	}

	question := nats.NewMsg("events.a.b")
	question.Header.Set(nats.ExpectedStreamHdr, "ANY")
	if _, err := s.js.PublishMsg(t.Context(), question); err == nil {
		t.Error("a message for another stream was taken")
	}
	stream, err := s.js.Stream(t.Context(), subject.StreamStrays)
	if err != nil {
		t.Fatal(err)
	}
	if state := stream.CachedInfo().State; len(counted) > 0 || state.LastSeq != 6 {
		t.Errorf("%d messages were stored, and %d rejected once more, want 6 and none: a question where a subject leads is none", state.LastSeq, len(counted))
	}
}

// TestErasesWhatWasRejected covers rejected messages from the subject of a user in another partition, and
// from a stray subject. Every erasure deletes an unreadable one.
func TestErasesWhatWasRejected(t *testing.T) {
	t.Parallel()
	const ann = "ann@example.com"
	s := newSite(t, 4)
	p := partitionOf(t, ann, 4)
	elsewhere := (p + 1) % 4
	for _, m := range []struct{ detail, body string }{
		{"", `{"userId": "ann@example.com", "traits": {}}`},
		{`use "events.ann@example%2Ecom" for the key "ann@example.com"`, `{"userId": "u_42"}`},
		{"", `{"userId": "bob@example.com"}`},
		{"", `{"broken`},
	} {
		rejected := nats.NewMsg(subject.Rejected(elsewhere))
		rejected.Header.Set(subject.HeaderDetail, m.detail)
		rejected.Data = []byte(m.body)
		if _, err := s.js.PublishMsg(t.Context(), rejected); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		before int64
		want   int
	}{{1, 4}, {membership.Never, 2}} {
		erased := make(chan partition.Erased, 1)
		s.bus.Erase(p, partition.Erase{Key: ann, Before: membership.Position{At: step.before, Seq: 1}}, func(e partition.Erased) { erased <- e })
		<-erased
		if got := s.rejected(elsewhere); got != step.want {
			t.Errorf("before %d: %d rejected messages are left, want %d", step.before, got, step.want)
		}
	}
}

func partitionOf(t *testing.T, key membership.UserKey, partitions int) int {
	t.Helper()
	token, err := subject.Encode(string(key))
	if err != nil {
		t.Fatal(err)
	}
	return subject.Partition(token, partitions)
}

func (s *site) lastRejected(key membership.UserKey) *jetstream.RawStreamMsg {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), subject.StreamRejected)
	if err != nil {
		s.t.Fatal(err)
	}
	m, err := stream.GetLastMsgForSubject(s.t.Context(), subject.Rejected(partitionOf(s.t.(*testing.T), key, 4)))
	if err != nil {
		s.t.Fatal(err)
	}
	return m
}
