package keyindex

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func randomUUID(r *rand.Rand) string {
	return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", r.Uint32(), r.IntN(1<<16), r.IntN(1<<16), r.IntN(1<<16), r.Int64N(1<<48))
}

// mixedKeys returns UUIDs, near misses that sort between them, and keys of extreme lengths.
func mixedKeys(r *rand.Rand, n int) []string {
	keys := []string{"", "\x00", strings.Repeat("z", 126), strings.Repeat("z", 127), strings.Repeat("a", 256), strings.Repeat("5", 2*chunkSize)}
	for len(keys) < n {
		id, at := randomUUID(r), r.IntN(uuidText)
		keys = append(keys, id, randomUUID(r), strings.ToUpper(id), id[:at], id+"0", id[:at]+string("/:`g-\xff"[r.IntN(6)])+id[at+1:])
	}
	return keys
}

func checkMap(t *testing.T, m *Map, want map[string]int64, first string) {
	t.Helper()
	var got []string
	for key, value := range m.From(first) {
		if got = append(got, key); value != want[key] {
			t.Fatalf("%q: got %d, want %d", key, value, want[key])
		}
	}
	keys := slices.Sorted(maps.Keys(want))
	from, _ := slices.BinarySearch(keys, first)
	if !slices.Equal(got, keys[from:]) || m.Len() != len(want) {
		t.Fatalf("from %q: got %d of %d keys, want %d of %d, in order", first, len(got), m.Len(), len(keys)-from, len(want))
	}
}

func TestMapAndItsSnapshotsMatchAGoMap(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 1))
	keys := mixedKeys(r, 1500)
	var m Map
	want := map[string]int64{}
	for round := range 40 {
		snapshot, before := m.Snapshot(), maps.Clone(want)
		for range 1000 {
			key := keys[r.IntN(len(keys))]
			value, present := want[key]
			if got, ok := m.Get(key); got != value || ok != present {
				t.Fatalf("Get(%q): got %d, %t, want %d, %t", key, got, ok, value, present)
			}
			if round%20 < 8 && r.IntN(4) > 0 { // the map grows, and then drains
				want[key] = r.Int64() - r.Int64()
				m.Set(key, want[key])
				continue
			}
			if got, ok := m.Delete(key); got != value || ok != present {
				t.Fatalf("Delete(%q): got %d, %t, want %d, %t", key, got, ok, value, present)
			}
			delete(want, key)
		}
		checkMap(t, snapshot, before, "")
		checkMap(t, &m, want, "")
		checkMap(t, &m, want, keys[r.IntN(len(keys))])
	}
}

func TestQueueOrdersByValueThenKey(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(2, 2))
	keys := mixedKeys(r, 3000)
	var q Queue
	want := map[string]int64{}
	for round := range 10 {
		for range 3000 {
			key := keys[r.IntN(len(keys))]
			want[key] = r.Int64N(200) - 100
			if q.Set(key, want[key]); r.IntN(4) == 0 {
				delete(want, key)
				q.Delete(key)
			}
		}
		order := slices.SortedFunc(maps.Keys(want), func(a, b string) int { return cmp.Or(cmp.Compare(want[a], want[b]), cmp.Compare(a, b)) })
		bound := r.Int64N(100) - 50
		q.SetAside(bound)
		next := slices.IndexFunc(order, func(key string) bool { return want[key] > bound })
		for _, key := range order[next : next+100] {
			if q.NextKey() != key || q.NextValue() != want[key] {
				t.Fatalf("above %d: got %q at %d, want %q at %d", bound, q.NextKey(), q.NextValue(), key, want[key])
			}
			delete(want, key)
			q.Delete(key)
		}
		order = slices.Delete(order, next, next+100)
		for _, key := range order[:len(order)/(1+round%2)] {
			if q.MinKey() != key || q.MinValue() != want[key] || q.Len() != len(want) {
				t.Fatalf("got %q at %d of %d keys, want %q at %d of %d", q.MinKey(), q.MinValue(), q.Len(), key, want[key], len(want))
			}
			delete(want, key)
			q.Delete(key)
		}
	}
}

func TestListKeepsOrder(t *testing.T) {
	t.Parallel()
	keys := mixedKeys(rand.New(rand.NewPCG(3, 3)), 2000)
	var l List
	var got []string
	for i, key := range keys {
		if l.Push(key); i < 10 || i%3 == 0 {
			got = append(got, l.Pop())
		}
	}
	for l.Len() > 0 {
		got = append(got, l.Pop())
	}
	if !slices.Equal(got, keys) {
		t.Errorf("got %d keys, want the %d that were pushed, in order", len(got), len(keys))
	}
}

func TestHashSet(t *testing.T) {
	t.Parallel()
	const n = 20_000
	var s HashSet
	for i := range uint32(n) {
		if s.Contains(i << 8) {
			t.Fatalf("contains %#x before it is added", i<<8)
		}
		s.Add(i << 8)
		s.Add(i << 8)
	}
	for i := range uint32(n) {
		if !s.Contains(i << 8) {
			t.Fatalf("lacks %#x", i<<8)
		}
	}
	if s.Len() != n || 4*len(s.slots) > 8*n {
		t.Errorf("got %d hashes in %d slots, want %d in at most twice as many", s.Len(), len(s.slots), n)
	}
}

// TestMapStaysCompact counts capacity, while the map grows and after most keys have left.
func TestMapStaysCompact(t *testing.T) {
	t.Parallel()
	const blockOverhead = 48 + 8
	var m Map
	check := func(bytesMax int) {
		t.Helper()
		size := 0
		for _, b := range m.blocks {
			size += cap(b.data) + blockOverhead
		}
		if size > bytesMax*m.Len() || len(m.blocks) > m.Len()/15 {
			t.Errorf("%d keys take %d bytes in %d blocks, want at most %d bytes each", m.Len(), size, len(m.blocks), bytesMax)
		}
	}
	r := rand.New(rand.NewPCG(4, 4))
	keys := make([]string, 30_000)
	for i := range keys {
		keys[i] = randomUUID(r)
		m.Set(keys[i], 1)
	}
	check(31)
	for _, key := range keys[len(keys)/10:] {
		m.Delete(key)
	}
	check(36)
}
