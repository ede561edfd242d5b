package actors

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
)

// TestTrail adds the positions of a growing log, some of them twice, and expects the latest back, also after
// encoding.
func TestTrail(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var got trail
	var want []uint64
	nothing, err := rules.Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	someone := session.New("ann", nothing, session.Config{})
	for seq := uint64(1); len(want) < 3*trailMax; seq += 1 + random.Uint64N(100_000) {
		if got.due(seq) {
			got.saveState(someone, 0, seq, nil)
		}
		got.add(seq)
		got.add(seq - random.Uint64N(seq))
		want = append(want, seq)
		if random.IntN(10) == 0 {
			again, err := decodeTrail(got.encode())
			if err != nil {
				t.Fatal(err)
			}
			got = again
		}
		all := got.all()
		if len(all) != got.count || !slices.Equal(all, want[len(want)-len(all):]) || len(all) < min(len(want), trailMax*3/4) {
			t.Fatalf("after %d messages the trail has %d: %v", len(want), len(all), all)
		}
		if known := got.known; got.since > 0 && (len(known) == 0 || known[0].Seq < got.since || known[len(known)-1].Seq < want[len(want)-trailCut]-1) {
			t.Fatalf("after %d messages, the trail being since %d, it was known at %+v", len(want), got.since, known)
		}
		if missing := want[:len(want)-len(all)]; len(missing) > 0 && missing[len(missing)-1] >= got.since {
			t.Fatalf("the trail says that it has all since %d, and lacks %d", got.since, missing[len(missing)-1])
		}
	}
	for _, damaged := range [][]byte{nil, {0x80}, {1, 0}, {1, 5, 0x80}, {1, 5, 0}, {1, 5, 0, 4, 4, 1, 1}, {1, 5, 0, 4, 4, 1, 1, 2, 0}, make([]byte, 1000)} {
		if _, err := decodeTrail(damaged); err == nil {
			t.Errorf("%v was decoded", damaged)
		}
	}
}
