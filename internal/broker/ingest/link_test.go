package ingest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestLinkedKeys(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string][]subject.Token{
		`{"type": "identify", "userId": "u", "anonymousId": "a.b"}`:           {"a%2Eb"},
		`{"type": "alias", "userId": "u", "previousId": 7}`:                   {"7"},
		`{"userId": "u", "anonymousId": "a", "previousId": "a"}`:              {"a"},
		`{"type": "identify", "anonymousId": "u", "previousId": null}`:        nil,
		`{"type": "identify", "userId": "u", "traits": {"anonymousId": "a"}}`: nil,
		`{"type": "track", "userId": "u", "anonymousId": "a"}`:                nil,
		`"identify"`: nil,
	} {
		if got := linkedKeys(&Message{Kind: subject.KindEvents, Key: "u", Payload: []byte(payload)}); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", payload, got, want)
		}
	}
}

// TestMergesKeepTheirPlace: visitors browse, log in, and browse on as the next user of the
// device logs in. All keys of a visitor are in one log, which shows their order.
func TestMergesKeepTheirPlace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	nodes := []*Receiver{f.node(), f.node()}
	s := f.sender("producer", Config{})
	f.warm(s)
	keys := 0
	key := func() subject.Token {
		for {
			keys++
			if k := subject.Token(fmt.Sprint("k", keys)); subject.Partition(k, partitions) == 0 {
				return k
			}
		}
	}
	type place struct{ visitor, step int }
	places := make(map[string]place)
	var messages []Message
	for visitor := range 100 {
		device, first, second := key(), key(), key()
		for step, sender := range []subject.Token{device, device, first, device, second, device, first} {
			payload := fmt.Sprintf(`{"type":"track","anonymousId":%q,"step":%d}`, device, step)
			if sender != device {
				payload = fmt.Sprintf(`{"type":"identify","userId":%q,"anonymousId":%q,"step":%d}`, sender, device, step)
			}
			places[payload] = place{visitor, step}
			messages = append(messages, Message{Kind: subject.KindEvents, Key: sender, Payload: []byte(payload)})
		}
	}
	for _, m := range messages {
		testutil.Must(t, s.Enqueue(f.ctx, m))
	}
	f.flush(s)
	next := make(map[int]int)
	for _, m := range f.stored() {
		at := places[string(m.Data())]
		if at.step > next[at.visitor] {
			t.Fatalf("%s is stored before step %d", m.Data(), next[at.visitor])
		}
		next[at.visitor] = max(next[at.visitor], at.step+1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(next) != 100 || nodes[0].Stored()+nodes[1].Stored() == 0 || len(s.links)+len(s.lanes) > 0 {
		t.Errorf("%d visitors stored, %d links and %d lanes left; want 100 with batches, and none", len(next), len(s.links), len(s.lanes))
	}
}
