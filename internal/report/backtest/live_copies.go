package backtest

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// copyLog supplies the copies that the logs lack, because an entity or one of its events is new in the drafts.
// One pass over the logs finds them, and the next one delivers them.
type copyLog struct {
	sent    map[copyID]dryrun.Message // by the simulated senders
	logged  map[copyID]bool
	missing map[int][]dryrun.Message // by the recipient's partition, in order
}

// copyID identifies the copy of one logged event for one key.
type copyID struct {
	partition int
	seq       uint64
	to        membership.UserKey
}

// missingSeq is the first sequence of the missing copies. It follows those of any log.
const missingSeq = 1 << 48

func newCopyLog() *copyLog {
	return &copyLog{sent: make(map[copyID]dryrun.Message), logged: make(map[copyID]bool)}
}

// idOfCopy returns false for any other transfer.
func idOfCopy(partition int, at membership.Position, payload []byte) (copyID, bool) {
	t, err := rules.DecodeHead(payload)
	if err != nil || t.Kind != rules.CopyTransfer {
		return copyID{}, false
	}
	return copyID{partition, at.Seq, t.To}, true
}

// findMissing lists the missing copies after the first pass, and reports whether there are any.
func (c *copyLog) findMissing(partitions int) bool {
	var ids []copyID
	for id := range c.sent { // sorted below
		if !c.logged[id] {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b copyID) int {
		return cmp.Or(cmp.Compare(c.sent[a].At, c.sent[b].At), cmp.Compare(a.partition, b.partition), cmp.Compare(a.seq, b.seq), cmp.Compare(a.to, b.to))
	})
	c.missing = make(map[int][]dryrun.Message)
	for i, id := range ids {
		token, _ := subject.Encode(string(id.to)) // the sender has checked the key's length
		p, m := subject.Partition(token, partitions), c.sent[id]
		m.Seq = missingSeq + uint64(i)
		c.missing[p] = append(c.missing[p], m)
	}
	return len(ids) > 0
}

// deliver applies the copies that were sent before an instant, and returns the others.
func deliver(run *dryrun.Run, copies []dryrun.Message, before int64) []dryrun.Message {
	for ; len(copies) > 0 && copies[0].At < before; copies = copies[1:] {
		_ = run.Apply(copies[0]) // a rejected copy has no effect
	}
	return copies
}
