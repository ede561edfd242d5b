package jsclient

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// withResponder returns a client with a responder. It answers "question" at once, requests that begin
// with "slow" after the adaptive timeout, and those that begin with "twice" on their second attempt.
func withResponder(t *testing.T) *Client {
	_, c := newServerClient(t)
	sent := make(map[string]bool)
	answer := func(m *nats.Msg) {
		takes := time.Duration(0)
		how := string(m.Data)
		switch {
		case strings.HasPrefix(how, "slow"):
			takes = TimeoutMin + 5*sweepEvery
		case strings.HasPrefix(how, "twice") && !sent[how]:
			sent[how] = true
			return
		}
		time.AfterFunc(takes, func() { _ = m.Respond(m.Data) }) // the requester notices a failure
	}
	if _, err := c.nc.Subscribe("question", answer); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := question(t, c.API, "quick"); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func question(t *testing.T, g *Requester, how string) error {
	_, err := g.Request(t.Context(), &nats.Msg{Subject: "question", Data: []byte(how)})
	return err
}

// TestLongRequest checks that a long request outlasts the adaptive timeout, and does not raise it.
func TestLongRequest(t *testing.T) {
	t.Parallel()
	c := withResponder(t)
	patience := func() time.Duration {
		c.req.mu.Lock()
		defer c.req.mu.Unlock()
		return c.req.timeout.Current()
	}
	before := patience()
	if err := question(t, c.long, "slow"); err != nil {
		t.Errorf("a long request: %v", err)
	}
	if after := patience(); after != before {
		t.Errorf("others are waited for %v after it, and %v before", after, before)
	}
}

// TestLargeRecord checks that a large read outlasts the adaptive timeout, and is resent meanwhile if it was
// lost, as in a leader change.
func TestLargeRecord(t *testing.T) {
	t.Parallel()
	c := withResponder(t)
	for name, g := range map[string]*Requester{"direct": c.Direct, "records": c.Records, "parts": c.Parts} {
		for _, how := range []string{"slow", "twice"} {
			t.Run(how+" "+name, func(t *testing.T) {
				t.Parallel()
				if err := question(t, g, how+" "+name); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// TestQueuedRequestsDoNotTimeOut has a server answer one request per half timeout, in order,
// and lose one. Only that one times out or is repeated, while later ones are still answered.
func TestQueuedRequestsDoNotTimeOut(t *testing.T) {
	t.Parallel()
	const queued, lost, timeout = 20, 10, time.Second
	for name, terms := range map[string]requestPolicy{"write": {}, "repeated read": {limit: time.Hour, resend: true}} {
		now := time.Now()
		r := &requests{calls: map[uint64]*call{}, timeout: AdaptiveTimeout{limit: timeout}}
		for id := uint64(1); id <= queued; id++ {
			deadline := now.Add(max(terms.limit, timeout))
			r.calls[id] = &call{m: new(nats.Msg), policy: terms, sent: now, since: now, pause: timeout, deadline: deadline, failure: errTimeout}
		}
		missing, noticed := r.calls[lost].m, false
		for id := uint64(1); id <= queued; id++ {
			if id != lost {
				r.take(id, id)
			}
			now = now.Add(timeout / 2)
			late, again := r.expired(now)
			for _, c := range late {
				again = append(again, c.m)
			}
			for _, m := range again {
				if noticed = true; m != missing || id < lost {
					t.Errorf("%s: a queued request timed out after %d answers", name, id)
				}
			}
		}
		if !noticed {
			t.Errorf("%s: the lost request never timed out", name)
		}
	}
}

func TestResponseToAResendPostponesOnlyLaterRequests(t *testing.T) {
	t.Parallel()
	now := time.Now()
	r := &requests{calls: map[uint64]*call{}}
	send := func() *call {
		r.next++
		r.calls[r.next] = &call{pause: time.Second, deadline: now, failure: errTimeout, done: func(*nats.Msg, error) {}}
		return r.calls[r.next]
	}
	send()
	lost := send()
	resend := r.nextAttempt(&nats.Msg{Reply: "1"})
	send()
	r.received(&nats.Msg{Subject: resend.Reply})
	if late, _ := r.expired(now.Add(sweepEvery)); len(late) != 1 || late[0] != lost {
		t.Errorf("got %d timeouts, want only that of the request before the resend", len(late))
	}
}

func TestLostRecordReadIsResentSoonAfterAnElection(t *testing.T) {
	t.Parallel()
	policy := newClient(nil, nil, 5*time.Second).Records.policy
	cut := time.Now()
	r := &requests{calls: map[uint64]*call{}}
	elections := map[uint64]time.Duration{1: 9 * time.Second, 2: 17 * time.Second}
	ids := map[*nats.Msg]uint64{}
	for id := range elections {
		m := new(nats.Msg)
		ids[m] = id
		r.calls[id] = &call{m: m, policy: policy, since: cut, pause: TimeoutMin, deadline: cut.Add(policy.limit)}
	}
	for passed := time.Duration(0); len(r.calls) > 0; passed += sweepEvery {
		late, resent := r.expired(cut.Add(passed))
		if len(late) > 0 {
			t.Fatalf("a read timed out after %v", passed)
		}
		for _, m := range resent {
			election := elections[ids[m]]
			if passed < election {
				continue
			}
			r.take(ids[m], 2)
			if want := election + 3*time.Second; passed > want {
				t.Errorf("an election of %v: got the response after %v, want at most %v", election, passed, want)
			}
		}
	}
}

func TestPatience(t *testing.T) {
	t.Parallel()
	start := time.Now()
	p := AdaptiveTimeout{limit: 5 * time.Second}
	if got := p.Current(); got != 5*time.Second {
		t.Errorf("before any answer %v, want the most", got)
	}
	for range 100 {
		p.Answered(time.Millisecond)
	}
	if got := p.Current(); got != TimeoutMin {
		t.Errorf("after quick answers %v, want %v", got, TimeoutMin)
	}
	sent := start.Add(-time.Second)
	p.Missed(start)
	p.Missed(sent) // sent before the first timed out
	if got := p.Current(); got != 2*TimeoutMin {
		t.Errorf("after one miss %v, want %v", got, 2*TimeoutMin)
	}
	p.Missed(time.Now().Add(time.Second))
	p.Missed(time.Now().Add(2 * time.Second))
	if got := p.Current(); got != 5*time.Second {
		t.Errorf("after three misses %v, want the most", got)
	}
	p.Answered(time.Millisecond)
	if got := p.Current(); got != TimeoutMin {
		t.Errorf("answered again %v, want %v", got, TimeoutMin)
	}
	for range 100 {
		p.Answered(800 * time.Millisecond)
	}
	if got := p.Current(); got < 800*time.Millisecond || got > 2*time.Second {
		t.Errorf("after answers that take 800 ms %v, want a little more", got)
	}
	p.Answered(4 * time.Second)
	if got := p.Current(); got < 3*time.Second {
		t.Errorf("after one that took 4 s %v, want the deviation to count", got)
	}
}

// A lagging replica could omit a subject that an erasure must purge.
func TestSubjectsNeedALeader(t *testing.T) {
	t.Parallel()
	s, c := newServerClient(t)
	for stream, leader := range map[string]string{"LED": "n1", "LEADERLESS": ""} {
		testutil.Must(t, s.GlobalAccount().AddMapping(apiStreamInfo+stream, stream))
		_, err := c.nc.Subscribe(stream, func(m *nats.Msg) {
			_ = m.Respond([]byte(`{"total":1,"cluster":{"leader":"` + leader + `"},"state":{"subjects":{"t.vip.ann":1}}}`)) // the requester notices a failure
		})
		testutil.Must(t, err)
		got, err := c.Subjects(t.Context(), stream, "t.*.ann")
		if leader == "" && (err == nil || !IsTransient(err)) || leader != "" && (err != nil || len(got) != 1) {
			t.Errorf("%s: got %v, %v", stream, got, err)
		}
	}
}

func TestBlockingReadSurvivesALostResponse(t *testing.T) {
	t.Parallel()
	c := withResponder(t)
	const stream = "unknown.to.the.server"
	seen := make(map[string]bool)
	_, err := c.nc.Subscribe("$JS.API.STREAM.>", func(m *nats.Msg) {
		if seen[m.Subject] {
			_ = m.Respond([]byte(`{"message":{"seq":7},"state":{"last_seq":7}}`)) // the requester notices a failure
		}
		seen[m.Subject] = true
	})
	if err != nil {
		t.Fatal(err)
	}
	if m, err := c.Get(t.Context(), stream, Query{Seq: 7}); err != nil || m.Seq != 7 {
		t.Errorf("message: got %v, %v; want sequence 7", m, err)
	}
	if state, err := c.StreamState(t.Context(), stream); err != nil || state.Last != 7 {
		t.Errorf("state: got %v, %v; want last sequence 7", state, err)
	}
}
