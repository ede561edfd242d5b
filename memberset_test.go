package usher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func TestMemberTable(t *testing.T) {
	t.Parallel()
	const erased TransitionType = "erased"
	type step struct {
		kind TransitionType
		seq  uint64
	}
	for name, tt := range map[string]struct {
		steps []step
		want  int
	}{
		"an exit":                        {[]step{{Entered, 2}, {Exited, 3}}, 0},
		"an erasure":                     {[]step{{Entered, 2}, {erased, 2}}, 0},
		"another user's erasure":         {[]step{{Entered, 2}, {erased, 3}}, 1},
		"a notice before its entry":      {[]step{{erased, 2}, {Entered, 2}}, 0},
		"a late notice after a re-entry": {[]step{{Entered, 2}, {Entered, 3}, {erased, 2}}, 1},
	} {
		m := newMemberTable()
		for _, s := range tt.steps {
			if s.kind == erased {
				m.erase([]uint64{s.seq})
			} else {
				m.apply(s.seq, "ann", s.kind)
			}
		}
		if m.size() != tt.want || len(m.keys) != tt.want {
			t.Errorf("%s: got %v and %v, want %d members", name, m.entries, m.keys, tt.want)
		}
	}
}

func TestViewKeepsAMemberWhoseCarriedValueChanges(t *testing.T) {
	t.Parallel()
	for cause, want := range map[Cause]int{CauseChanged: 1, CauseTraits: 0} {
		v := &memberView{client: new(Client), members: newMemberTable()}
		v.members.apply(2, "ann", Entered)
		const exit = `{"type":"exited","audience":"a","key":"ann","n":2,"position":"1-2-0","at":"2026-01-01T00:00:00Z","cause":%q}`
		testutil.Must(t, v.apply(&backlog.Message{Seq: 3, Data: fmt.Appendf(nil, exit, cause)}))
		if got := v.members.size(); got != want {
			t.Errorf("after an exit with the cause %s: got %d members, want %d", cause, got, want)
		}
	}
}

// recordSite is a server with the stream of transitions, and no node.
type recordSite struct {
	t      *testing.T
	client *Client
	stream jetstream.Stream
}

func newRecordSite(t *testing.T) *recordSite {
	t.Helper()
	client, err := Connect(testserver.Start(t, embedded.Config{}).ClientURL())
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	s := &recordSite{t: t, client: client}
	s.createStream()
	return s
}

func (s *recordSite) createStream() {
	s.t.Helper()
	config := jetstream.StreamConfig{Name: subject.StreamTransitions, Subjects: []string{subject.TransitionsAll}}
	stream, err := s.client.js.CreateStream(s.t.Context(), config)
	testutil.Must(s.t, err)
	s.stream = stream
}

// enter stores an entry into the audience vip, and returns its sequence.
func (s *recordSite) enter(key subject.Token) uint64 {
	s.t.Helper()
	const entry = `{"type": "entered", "audience": "vip", "key": %q, "position": "1-1-0", "at": "2026-01-01T00:00:00.000Z"}`
	ack, err := s.client.js.Publish(s.t.Context(), subject.Transition("vip", key), fmt.Appendf(nil, entry, key))
	testutil.Must(s.t, err)
	return ack.Sequence
}

func TestMemberSetSurvivesFaults(t *testing.T) {
	t.Parallel()
	s := newRecordSite(t)
	ann := s.enter("ann")
	set, err := s.client.MemberSet(t.Context(), "vip")
	testutil.Must(t, err)
	defer set.Stop()
	await := func(members int, want error) {
		t.Helper()
		testutil.Eventually(t, func() error {
			if set.Len() != members || !errors.Is(set.Err(), want) {
				return errors.New(fmt.Sprintln("got", set.Len(), set.Err(), "want", members, want))
			}
			return nil
		})
	}

	testutil.Must(t, s.stream.DeleteMsg(t.Context(), ann)) // an erasure whose notice is lost
	testutil.Must(t, s.client.nc.ForceReconnect())
	await(0, nil)

	_, err = s.client.js.Publish(t.Context(), subject.Transition("vip", "ben"), []byte("not JSON"))
	testutil.Must(t, err)
	s.enter("cid")
	await(1, ErrUnreadable)

	testutil.Must(t, s.client.js.DeleteStream(t.Context(), subject.StreamTransitions))
	testutil.Must(t, s.client.nc.ForceReconnect())
	await(1, ErrStale)

	s.client.nc.Close()
	await(1, ErrClosed)
}

func TestMemberViewNoticesReplacedStream(t *testing.T) {
	t.Parallel()
	s := newRecordSite(t)
	view, err := s.client.loadView(t.Context(), "vip")
	testutil.Must(t, err)
	defer view.stop()
	testutil.Must(t, view.check(t.Context()))
	testutil.Must(t, s.client.js.DeleteStream(t.Context(), subject.StreamTransitions))
	s.createStream()
	if err := view.check(t.Context()); err == nil {
		t.Error("got no error, want a reason to reload")
	}
}

func TestMemberSetDecodesKeysFromSubjects(t *testing.T) {
	t.Parallel()
	const key = "Ann Lée.*@example.com"
	s := newRecordSite(t)
	token, err := subject.Encode(key)
	testutil.Must(t, err)
	_, err = s.client.js.Publish(t.Context(), subject.Transition("vip", token), []byte(`{"type":"entered"}`))
	testutil.Must(t, err)
	set, err := s.client.MemberSet(t.Context(), "vip")
	testutil.Must(t, err)
	defer set.Stop()
	if !set.Has(key) {
		t.Errorf("got %v and the error %v, want %q", set.view.Load().members.entries, set.Err(), key)
	}
}

// listMembers responds like a node that has these pages of vip, and whose look-ups find the members.
func (s *recordSite) listMembers(pages map[UserKey]MembersPage, members ...UserKey) *nats.Subscription {
	s.t.Helper()
	sub, err := s.client.nc.Subscribe(subject.RequestMembers, func(m *nats.Msg) {
		var r lookupRequest
		if err := json.Unmarshal(m.Data, &r); err != nil || r.Audience != "vip" {
			s.t.Errorf("got the request %s, want one about vip", m.Data)
		}
		var response any = pages[r.After]
		if r.Key != "" {
			response = Membership{Member: slices.Contains(members, r.Key)}
		}
		data, _ := json.Marshal(response)
		_ = m.Respond(data)
	})
	testutil.Must(s.t, err)
	return sub
}

func TestOldViewIsReloadedUnlessTheNodesConfirmIt(t *testing.T) {
	t.Parallel()
	s := newRecordSite(t)
	s.enter("ann")
	s.enter("ben")
	view, err := s.client.loadView(t.Context(), "vip")
	testutil.Must(t, err)
	defer view.stop()
	for name, tt := range map[string]struct {
		secondPage []Member
		members    []UserKey
		want       bool
	}{
		"the same members":          {secondPage: []Member{{Key: "ben"}}, want: true},
		"changes during the list":   {secondPage: []Member{{Key: "cid"}}, members: []UserKey{"ben"}, want: true},
		"an erasure without notice": {},
		"a missed entry":            {secondPage: []Member{{Key: "ben"}, {Key: "cid"}}, members: []UserKey{"cid"}},
	} {
		pages := map[UserKey]MembersPage{"": {Members: []Member{{Key: "ann"}}, Next: "ann"}, "ann": {Members: tt.secondPage}}
		node := s.listMembers(pages, tt.members...)
		if got := view.agreesWithNodes(t.Context(), "vip"); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
		testutil.Must(t, node.Unsubscribe())
	}
	if err := view.awaitReload(t.Context(), "vip", time.After(0)); err != nil {
		t.Errorf("without a node: got %v, want a reload without a fault", err)
	}
}

func TestConsumePullsASparseBacklogFileByFile(t *testing.T) {
	t.Parallel()
	s := newRecordSite(t)
	var want []UserKey
	filler := make([]byte, 32<<10)
	for file := range 22 {
		want = append(want, UserKey(fmt.Sprintf("u%02d", file)))
		s.enter(subject.Token(want[file]))
		for range 128 {
			testutil.Must(t, s.client.nc.Publish(subject.Transition("other", "zoe"), filler))
		}
	}
	s.listMembers(nil)
	pulls, err := s.client.nc.SubscribeSync("$JS.API.CONSUMER.MSG.NEXT.>")
	testutil.Must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var mu sync.Mutex
	var got []UserKey
	err = s.client.Consume(ctx, "list", "vip", func(_ context.Context, entry Transition) error {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, entry.Key)
		if len(got) == len(want) {
			cancel()
		}
		return nil
	}, FromMembers())
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("got %v and the error %v, want %v", got, err, want)
	}
	first, err := pulls.NextMsgWithContext(t.Context())
	testutil.Must(t, err)
	var pull struct{ Batch int }
	testutil.Must(t, json.Unmarshal(first.Data, &pull))
	if pull.Batch != 1 {
		t.Errorf("the first pull was for %d transitions, want 1", pull.Batch)
	}
}

func TestLoadsKeepAMemberWhoseCarriedValueChanges(t *testing.T) {
	t.Parallel()
	s, ctx := newRecordSite(t), t.Context()
	s.enter("ann")
	_, err := s.client.js.Publish(ctx, subject.Transition("vip", "ann"), []byte(`{"type":"exited","cause":"changed"}`))
	testutil.Must(t, err)
	s.enter("ben")

	members, err := s.client.Members(ctx, "vip")
	testutil.Must(t, err)
	memberships, err := s.client.Memberships(ctx, "ann")
	testutil.Must(t, err)
	set, err := s.client.MemberSet(ctx, "vip")
	testutil.Must(t, err)
	defer set.Stop()
	if len(members) != 2 || len(memberships) != 1 || set.Len() != 2 {
		t.Errorf("got %d members, %d memberships and a set of %d, want 2, 1 and 2", len(members), len(memberships), set.Len())
	}

	// A watcher will get Ann's next entry, and must not get two in a row.
	w, err := s.client.Watch(ctx, "vip", WithMembers())
	testutil.Must(t, err)
	defer w.Stop()
	if first, err := w.Next(ctx); first.Key != "ben" {
		t.Errorf("the watcher's first member: got %q and %v, want ben", first.Key, err)
	}
}

func TestReaderGetsTheNodesCount(t *testing.T) {
	t.Parallel()
	s := newRecordSite(t)
	r, err := s.client.openReader(t.Context(), subject.Transitions("vip"), "vip")
	testutil.Must(t, err)
	defer r.Close()
	if got, err := r.CountMembers(t.Context()); got != 0 || err != nil {
		t.Errorf("without a node: got %d and %v, want 0", got, err)
	}
	_, err = s.client.nc.Subscribe(subject.RequestMembers, func(m *nats.Msg) {
		var request lookupRequest
		if json.Unmarshal(m.Data, &request) == nil && request.Audience == "vip" {
			_ = m.Respond([]byte(`{"count": 7}`))
		}
	})
	testutil.Must(t, err)
	if got, err := r.CountMembers(t.Context()); got != 7 {
		t.Errorf("got %d and %v, want 7", got, err)
	}
}
