package bustest

import (
	"reflect"
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// registersAreCompared has one key whose snapshot agrees with its membership records, and three where they
// disagree.
func registersAreCompared(t *tester) {
	var keys []membership.UserKey // of one partition
	for _, key := range []membership.UserKey{"a.1", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"} {
		if token, err := subject.Encode(string(key)); err == nil && subject.Partition(token, Partitions) == 1 {
			keys = append(keys, key)
		}
	}
	if len(keys) < 4 {
		t.Fatalf("only %q are in partition 1", keys)
	}
	of := func(key membership.UserKey) partition.RegisterKey {
		return partition.RegisterKey{Audience: "vip", Key: key}
	}
	member := func(key membership.UserKey, registers ...partition.Register) {
		t.save(1, key, partition.EncodeSnapshot(&partition.Snapshot{Registers: registers, State: []byte("state")}), 0)
	}
	entered := partition.Register{Audience: "vip", Sequence: 1, N: 1, Kind: membership.Entered}
	agreed, unstored, unheld, unknown := keys[0], keys[1], keys[2], keys[3]
	t.mustPublish(of(agreed), 0, 1, 100)
	member(agreed, entered)
	member(unstored, entered)
	t.mustPublish(of(unheld), 0, 1, 100)
	member(unheld)
	t.mustPublish(of(unknown), 0, 1, 100)

	want := map[membership.UserKey][]partition.RegisterKey{
		unstored: nil, unheld: {of(unheld)}, unknown: {of(unknown)},
	}
	if got := t.compared(1); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func (t *tester) compared(p int) map[membership.UserKey][]partition.RegisterKey {
	t.Helper()
	var mu sync.Mutex
	found, done := make(map[membership.UserKey][]partition.RegisterKey), false
	t.Bus.CompareRegisters(p, partition.CompareRegisters{Scan: 7}, func(in partition.RegistersCompared) {
		mu.Lock()
		defer mu.Unlock()
		if in.Scan != 7 {
			t.Errorf("the answer is for scan %d", in.Scan)
		}
		for _, d := range in.Found {
			found[d.Key] = d.Registers
		}
		done = done || in.Done
	})
	t.until("the comparison", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return done
	})
	return found
}
