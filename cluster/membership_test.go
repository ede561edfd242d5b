package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// watching returns the membership of node "a", which has just seen "b".
func watching() *membership {
	r := newMembership(Peer{Name: "a", ID: "a1"}, time.Second)
	r.onBeatStored(heartbeat{}, 1)
	r.onPeersListed(0, []peerEntry{{"a", &Peer{Name: "a", ID: "a1"}, 1}, {"b", &Peer{Name: "b", ID: "b1", ServerID: "S", ClientID: 7}, 2}}, 2)
	return &r
}

// due returns a membership's effects, except heartbeats.
func due(r *membership, now time.Duration) []string {
	var out []string
	for _, e := range r.advance(now) {
		if _, ok := e.(heartbeat); !ok {
			out = append(out, fmt.Sprintf("%T %v", e, e))
		}
	}
	return out
}

// alive stores and delivers the node's own heartbeats up to a time.
func (r *membership) alive(from, to time.Duration) {
	for now := from; now <= to; now += 250 * time.Millisecond {
		r.onBeatStored(heartbeat{sent: now}, r.revision+10)
		r.onPeerChanged(now, peerEntry{r.self.Name, &Peer{Name: r.self.Name, ID: r.self.ID}, r.revision})
	}
}

const evictB = "cluster.evict {b b1 2}"

func TestEviction(t *testing.T) {
	t.Parallel()
	at := 1250 * time.Millisecond
	t.Run("silent", func(t *testing.T) {
		r := watching()
		r.alive(0, at)
		if got := due(r, at-1); got != nil {
			t.Errorf("before its time: %v", got)
		}
		if got := due(r, at); !slices.Equal(got, []string{evictB}) {
			t.Errorf("got %v, want %v", got, evictB)
		}
		if got := due(r, at+time.Millisecond); got != nil {
			t.Errorf("again at once: %v", got)
		}
	})
	t.Run("heard of", func(t *testing.T) {
		r := watching()
		r.alive(0, time.Second)
		r.onPeerChanged(time.Second, peerEntry{"b", &Peer{Name: "b", ID: "b1"}, 100})
		r.alive(at, at)
		if got := due(r, at); got != nil {
			t.Errorf("got %v, want nothing", got)
		}
	})
	t.Run("nothing is stored", func(t *testing.T) {
		r := watching()
		r.onBeatStored(heartbeat{sent: at}, 10) // the first after an outage
		r.onPeerChanged(at, peerEntry{"a", &Peer{Name: "a", ID: "a1"}, 10})
		if got := due(r, at); got != nil {
			t.Errorf("got %v, want nothing", got)
		}
	})
	t.Run("without a lease", func(t *testing.T) {
		r := watching()
		r.alive(0, at)
		if got := due(r, 3*time.Second); slices.Contains(got, evictB) {
			t.Errorf("got %v, want no eviction", got)
		}
	})
}

func TestEvictionAfterDisconnect(t *testing.T) {
	t.Parallel()
	t.Run("for its grace", func(t *testing.T) {
		r := watching()
		r.onDisconnect(0, "S", 8)
		r.onDisconnect(0, "T", 7)
		if got := due(r, disconnectGrace); got != nil {
			t.Errorf("another's connection: got %v, want nothing", got)
		}
		r.onDisconnect(disconnectGrace, "S", 7)
		if got := due(r, 2*disconnectGrace-1); got != nil {
			t.Errorf("within its grace: got %v", got)
		}
		if got := due(r, 2*disconnectGrace); !slices.Equal(got, []string{evictB}) {
			t.Errorf("got %v, want %v", got, evictB)
		}
	})
	t.Run("before its last heartbeat is seen", func(t *testing.T) {
		last := &Peer{Name: "b", ID: "b1", ServerID: "S", ClientID: 7}
		r := watching()
		r.onDisconnect(0, "S", 7)
		r.onPeerChanged(1, peerEntry{"b", last, 5})
		if got := due(r, disconnectGrace); !slices.Equal(got, []string{"cluster.evict {b b1 5}"}) {
			t.Errorf("got %v, want it evicted", got)
		}
		r = watching()
		r.onDisconnect(0, "S", 7)
		r.onPeersListed(1, []peerEntry{{"a", &Peer{Name: "a", ID: "a1"}, 1}, {"b", last, 5}}, 5)
		if got := due(r, disconnectGrace); !slices.Equal(got, []string{"cluster.evict {b b1 5}"}) {
			t.Errorf("listed: got %v, want it evicted", got)
		}
	})
	t.Run("and is back", func(t *testing.T) {
		r := watching()
		r.onDisconnect(0, "S", 7)
		r.onPeerChanged(1, peerEntry{"b", &Peer{Name: "b", ID: "b1"}, 5})
		if got := due(r, disconnectGrace); got != nil {
			t.Errorf("got %v, want nothing", got)
		}
	})
}

// TestSilenceAfterAnOutage: after an outage, every node gets the full time for its next heartbeat.
func TestSilenceAfterAnOutage(t *testing.T) {
	t.Parallel()
	r := watching()
	back := 10 * time.Second
	r.alive(back, back+time.Second)
	if got := due(r, back+silenceMax(r.lease)-1); got != nil {
		t.Errorf("before its time: %v", got)
	}
	r.alive(back+silenceMax(r.lease), back+silenceMax(r.lease))
	if got, want := due(r, back+silenceMax(r.lease)), []string{evictB}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestListingCountsAsAWhole: a listing includes the nodes that follow this node's record.
func TestListingCountsAsAWhole(t *testing.T) {
	t.Parallel()
	r := watching()
	r.alive(0, time.Second)
	r.onPeersListed(time.Second, []peerEntry{{"a", &Peer{Name: "a", ID: "a1"}, r.revision}, {"b", &Peer{Name: "b", ID: "b1"}, 2}}, r.revision)
	if _, gone := r.departed["b1"]; gone {
		t.Error("b is listed, and taken for gone")
	}
	if since := r.peers["b"].at; since != 0 {
		t.Errorf("b has been silent since %v, want 0s", since)
	}
}

// TestListingThatIsBehind: a listing from a replica that lacks this node's record does not mark nodes as
// gone.
func TestListingThatIsBehind(t *testing.T) {
	t.Parallel()
	r := watching()
	r.onBeatStored(heartbeat{sent: 1}, 5)
	r.changed = false
	r.onPeersListed(2, []peerEntry{{"a", &Peer{Name: "a", ID: "a1"}, 1}}, 5)
	if r.changed || !r.live("b1") {
		t.Error("b is taken for gone by a listing that is behind")
	}
	r.onPeerChanged(3, peerEntry{"b", &Peer{Name: "b", ID: "b1"}, 4})
	r.onPeerChanged(3, peerEntry{"a", &Peer{Name: "a", ID: "a1"}, 5})
	if !r.changed || !r.live("b1") {
		t.Error("the listing has come as far as what was known, and does not count")
	}
	r.onPeersListed(4, []peerEntry{{"a", &Peer{Name: "a", ID: "a1"}, 5}}, 6)
	if _, gone := r.departed["b1"]; r.live("b1") || !gone {
		t.Error("b is not listed, and not taken for gone")
	}
	// A bucket that has lost its latest writes never reaches that revision.
	r.onPeersListed(5, []peerEntry{{"b", &Peer{Name: "b", ID: "b1"}, 3}}, 3)
	if !r.live("b1") {
		t.Error("b is listed in a bucket that has lost its end, and taken for gone")
	}
}

func TestFencing(t *testing.T) {
	t.Parallel()
	own, another := &Peer{Name: "a", ID: "a1"}, &Peer{Name: "a", ID: "a2"}
	tests := []struct {
		name string
		tell func(*membership)
		want error
	}{
		{"a deletion of before", func(r *membership) { r.onPeerChanged(0, peerEntry{"a", nil, 1}) }, nil},
		{"deleted", func(r *membership) { r.onPeerChanged(0, peerEntry{"a", nil, 3}) }, errGone},
		{"replaced", func(r *membership) { r.onPeerChanged(0, peerEntry{"a", another, 3}) }, errReplaced},
		{"refused, and it is there", func(r *membership) { r.onBeatConflict(); r.onSelfRead(own, 4) }, nil},
		{"refused, and gone", func(r *membership) { r.onBeatConflict(); r.onSelfRead(nil, 0) }, errGone},
		{"refused, and another's", func(r *membership) { r.onBeatConflict(); r.onSelfRead(another, 4) }, errReplaced},
	}
	for _, tt := range tests {
		r := watching()
		tt.tell(r)
		if !errors.Is(r.fenced, tt.want) {
			t.Errorf("%s: fenced for %v, want %v", tt.name, r.fenced, tt.want)
		}
	}
}

// TestRefusedHeartbeat: after a conflict, the node reads its record before it writes again.
func TestRefusedHeartbeat(t *testing.T) {
	t.Parallel()
	r := watching()
	now := time.Second
	if got := r.advance(now); len(got) != 1 || got[0].(heartbeat).expected != 1 {
		t.Fatalf("got %v, want a heartbeat", got)
	}
	r.onBeatConflict()
	if got := fmt.Sprint(due(r, now)); got != "[cluster.readSelf {}]" {
		t.Errorf("got %v, want a reading", got)
	}
	r.onSelfReadFailed()
	if got := fmt.Sprint(due(r, now+250*time.Millisecond)); got != "[cluster.readSelf {}]" {
		t.Errorf("after a failure: got %v, want a reading", got)
	}
	r.onSelfRead(&r.self, 9)
	if got := r.advance(now + time.Second); len(got) == 0 || got[0].(heartbeat).expected != 9 {
		t.Errorf("got %v, want a heartbeat on top of 9", got)
	}
}

func TestLease(t *testing.T) {
	t.Parallel()
	r := watching()
	r.onBeatStored(heartbeat{sent: 5 * time.Second}, 2)
	r.onBeatStored(heartbeat{sent: 4 * time.Second}, 3)
	if !r.leased(6*time.Second-1) || r.leased(6*time.Second) {
		t.Errorf("leased until %v, want for a second after the heartbeat of 5 s was sent", r.leaseEnd)
	}
}

// TestStaleWatch: the watch restarts if stored heartbeats are not delivered.
func TestStaleWatch(t *testing.T) {
	t.Parallel()
	r := watching()
	r.onBeatStored(heartbeat{sent: 2 * time.Second}, 5)
	if got := fmt.Sprint(due(r, 2*time.Second)); got != "[cluster.rewatch {}]" {
		t.Errorf("got %v, want to watch again", got)
	}
}

func TestNameWaiter(t *testing.T) {
	t.Parallel()
	var v nameWaiter
	at := time.Duration(0)
	look := func(m change) error {
		at += 300 * time.Millisecond
		return v.observe(m, at, time.Second)
	}
	for i, seq := range []uint64{5, 5, 5, 6, 6, 6, 6, 0, 6, 6, 6, 6, 6} {
		if seq == 0 {
			v.interrupt()
		} else if err := look(change{revision: seq}); !errors.Is(err, errAlive) {
			t.Errorf("look %d: got %v, want %v", i, err, errAlive)
		}
	}
	if err := look(change{revision: 6}); err != nil || v.expected != 6 {
		t.Errorf("after a lease and a quarter: %v, may overwrite %d, want 6", err, v.expected)
	}
	deleted := newChange("", 7, nats.Header{"KV-Operation": {"PURGE"}}, nil)
	if err := look(deleted); err != nil || v.expected != 7 {
		t.Errorf("deleted: %v, may overwrite %d, want 7", err, v.expected)
	}
	expired := newChange("", 8, nats.Header{"Nats-Marker-Reason": {"MaxAge"}}, nil)
	if err := look(expired); err != nil || v.expected != 8 {
		t.Errorf("expired: %v, may overwrite %d, want 8", err, v.expected)
	}
	if err := look(change{deleted: true}); err != nil || v.expected != 0 {
		t.Errorf("none: %v, may overwrite %d, want 0", err, v.expected)
	}
}
