package bus

import (
	"fmt"
	"math"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/indexbudget"
)

const (
	// indexNoteBytes is the size of indexes from which they get a note, and the least budget that is worth advising.
	indexNoteBytes = 16 << 20
	indexManual    = " (docs/reference/capacity.md#indexes-of-transitions)"
)

func (e *examination) noteIndexBudget(m memberResponse) {
	e.indexBudget = indexbudget.Lesser(e.indexBudget, m.IndexMemory)
	if !m.Answers || m.MaxLevel < indexbudget.ReportedFrom {
		e.indexBlocker = m.Name
	}
}

// indexFinding notes the memory of the indexes of TRANSITIONS. They are no part of a server's need, which can be a
// warning, because Usher works without them.
func (e *examination) indexFinding(streams []*jetstream.StreamInfo, needs []serverNeed) {
	i := slices.IndexFunc(streams, func(s *jetstream.StreamInfo) bool { return s.Config.Name == subject.StreamTransitions })
	if i < 0 {
		return
	}
	stored := streams[i].State.Msgs
	all := int64(stored) * indexbudget.PerTransition
	if all < indexNoteBytes {
		return
	}
	found := fmt.Sprintf("the indexes of %s stored transitions take up to %s more on each replica, "+
		"while they are kept or a reader loads old members; ", formatAbout(float64(stored)), formatBytes(all))
	var remedy string
	switch budget := e.indexBudget; {
	case e.indexBlocker != "": // an earlier release would not start with the flag, so it is not advised
		found += fmt.Sprintf("none are kept while the node %s is silent or runs an earlier release", e.indexBlocker)
	case budget >= all:
		found += fmt.Sprintf("all fit the --index-memory of %s", formatBytes(budget))
	case budget > 0:
		found += fmt.Sprintf("only the newest fit the --index-memory of %s, so older members who return take turns", formatBytes(budget))
		remedy = indexRemedy(needs, budget)
	default:
		found += "none are kept, so old members who return take turns"
		remedy = indexRemedy(needs, 0)
	}
	e.add(Note, checkMemory, "indexes", found, remedy)
}

// indexRemedy recommends a larger budget, if every server has room for it beside its subjects.
func indexRemedy(needs []serverNeed, budget int64) string {
	advised := int64(math.MaxInt64)
	for _, n := range needs {
		if n.limit == 0 {
			return "doctor recommends a value for --index-memory once it sees each server's GOMEMLIMIT" + indexManual
		}
		spare := n.limit/100*memoryPercentMax - int64(max(n.present, n.projected))
		advised = min(advised, n.limit/4, spare)
	}
	if advised < budget+indexNoteBytes {
		return "to keep more, first give the servers more memory" + indexManual
	}
	return fmt.Sprintf("start every node with --index-memory %dMB", advised>>20) + indexManual
}
