package actors

import (
	"sync"
	"weak"

	"github.com/usher-audiences/usher/rules"
)

// plans shares the backfill plan of a definition change among the node's partitions. Planning takes a tenth
// of a second for 10,000 audiences, and blocks the partition meanwhile. The pointers are weak, so the cache
// keeps nothing alive that the partitions have dropped.
type plans struct {
	making   sync.Mutex
	from, to weak.Pointer[rules.RuleSet]
	last     weak.Pointer[rules.Replay]
}

// plan is a cached [rules.NewReplay].
func (p *plans) plan(from, to *rules.RuleSet) *rules.Replay {
	p.making.Lock()
	defer p.making.Unlock()
	if p.from == weak.Make(from) && p.to == weak.Make(to) {
		if last := p.last.Value(); last != nil {
			return last
		}
	}
	plan := rules.NewReplay(from, to)
	p.from, p.to, p.last = weak.Make(from), weak.Make(to), weak.Make(plan)
	return plan
}
