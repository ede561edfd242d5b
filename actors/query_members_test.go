package actors

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
)

func TestEmptiedWaitsForLastMemberOfDeletedAudience(t *testing.T) {
	t.Parallel()
	set, err := rules.Compile(2, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name                   string
		complete, member, want bool
		revision               uint64
	}{
		{"all have exited", true, false, true, 2},
		{"a member is left", true, true, false, 2},
		{"the index is loading", false, false, false, 2},
		{"the index has earlier rules", true, false, false, 3},
	} {
		var index memberIndex
		index.reset()
		index.setRules(c.complete, set)
		index.move(partition.Move{Audience: "sale", Key: "ada", Member: true})
		index.move(partition.Move{Audience: "sale", Key: "ada", Member: c.member})
		if got := index.emptied(c.revision); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
