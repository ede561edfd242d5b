package placement

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestAssignEvenly: each node's share is within one of the mean.
func TestAssignEvenly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		present, members := drawFleet(t)
		loads := load(Assign(present, members))
		total := 0
		for _, member := range members {
			n := loads[member]
			total += n
			if mean := float64(len(present)) / float64(len(members)); math.Abs(float64(n)-mean) >= 1 {
				t.Fatalf("%s gets %d partitions, and the mean is %.2f", member, n, mean)
			}
		}
		if total != len(present) {
			t.Fatalf("the members have %d of %d partitions", total, len(present))
		}
	})
}

// TestMovesOnlyWhatItMust: no balanced placement moves fewer partitions. A node that owns n partitions keeps
// the mean rounded down, or n if that is less. As many nodes as the remainder keep one more, if they have it.
func TestMovesOnlyWhatItMust(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		present, members := drawFleet(t)
		owners, had := Assign(present, members), load(present)
		least, rest, most := len(present)/len(members), len(present)%len(members), 0
		for _, member := range members {
			most += min(had[member], least)
			if had[member] > least && rest > 0 {
				most++
				rest--
			}
		}
		if stay := len(present) - len(moves(present, owners)); stay != most {
			t.Fatalf("%d partitions stay where they are, and %d could", stay, most)
		}
	})
}

// TestJoinAndLeave: no partition moves between two nodes that are present before and after.
func TestJoinAndLeave(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		present, members := drawFleet(t)
		few := Assign(present, members)
		const newcomer = "Newcomer" // a name that is never drawn
		many := Assign(few, append(slices.Clone(members), newcomer))
		for _, p := range moves(few, many) {
			if many[p] != newcomer {
				t.Fatalf("when another joins, partition %d goes from %s to %s", p, few[p], many[p])
			}
		}
		for _, p := range moves(many, Assign(many, members)) {
			if many[p] != newcomer {
				t.Fatalf("when another leaves, partition %d of %s changes hands", p, many[p])
			}
		}
	})
}

// TestSteadyWhileItMoves: applying some of the moves does not change the result, and after all of them
// nothing moves.
func TestSteadyWhileItMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		present, members := drawFleet(t)
		want := Assign(present, members)
		now := slices.Clone(present)
		for _, p := range moves(present, want) {
			if rapid.Bool().Draw(t, "moved") {
				now[p] = want[p]
			}
		}
		if got := Assign(now, members); !slices.Equal(got, want) {
			t.Fatalf("half-way, at %q, it gives %q, want %q", now, got, want)
		}
		if got := Assign(want, members); !slices.Equal(got, want) {
			t.Fatalf("at the end, at %q, it gives %q", want, got)
		}
	})
}

func TestAssignOrderDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		present, members := drawFleet(t)
		want := Assign(present, members)
		shuffled := append(rapid.Permutation(members).Draw(t, "permutation"), members[0])
		before := slices.Clone(shuffled)
		if got := Assign(present, shuffled); !slices.Equal(got, want) {
			t.Fatalf("Assign(%q, %q) = %q, want %q", present, shuffled, got, want)
		}
		if !slices.Equal(shuffled, before) {
			t.Fatalf("Assign changed its argument to %q", shuffled)
		}
	})
}

// TestAssignIsFixed pins one placement. It must never change, because nodes of different versions have to
// agree.
func TestAssignIsFixed(t *testing.T) {
	present := []string{"", "a", "a", "a", "a", "a", "gone", "b"}
	got := Assign(present, []string{"a", "b", "c"})
	want := []string{"c", "a", "c", "a", "b", "a", "b", "b"}
	if !slices.Equal(got, want) {
		t.Errorf("Assign(%q, a b c) = %q, want %q", present, got, want)
	}
}

func TestAssignNobody(t *testing.T) {
	if got, want := Assign([]string{"a", "", "b"}, nil), []string{"", "", ""}; !slices.Equal(got, want) {
		t.Errorf("Assign to nobody = %q, want %q", got, want)
	}
}

func BenchmarkAssign(b *testing.B) {
	members := []string{"node-1", "node-2", "node-3", "node-4", "node-5", "node-6", "node-7", "node-8"}
	b.ReportAllocs()
	var owners []string
	for b.Loop() {
		owners = Assign(make([]string, 64), members)
	}
	if got := len(load(owners)); got != len(members) {
		b.Fatalf("%d members own something, want %d", got, len(members))
	}
}

// drawFleet draws nodes, and partitions that belong to them, to departed nodes or to none.
func drawFleet(t *rapid.T) (present, members []string) {
	name := rapid.StringMatching(`[a-z0-9-]{1,12}`)
	members = rapid.SliceOfNDistinct(name, 1, 20, rapid.ID[string]).Draw(t, "members")
	owner := rapid.OneOf(rapid.SampledFrom(members), rapid.SampledFrom(members[:1]), rapid.SampledFrom([]string{"", "Gone"}))
	return rapid.SliceOfN(owner, 1, 128).Draw(t, "present"), members
}

// moves returns the partitions whose owner changes.
func moves(before, after []string) []int {
	var out []int
	for p := range before {
		if before[p] != after[p] {
			out = append(out, p)
		}
	}
	return out
}

func load(owners []string) map[string]int {
	loads := make(map[string]int)
	for _, owner := range owners {
		loads[owner]++
	}
	return loads
}
