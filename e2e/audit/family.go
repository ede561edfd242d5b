package audit

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/rules/membership"
)

// family is the keys that sign in as each other. They are judged together, in
// an order in which nothing is taken before it was given.
type family struct {
	logs  []*timeline
	keys  map[membership.UserKey]*keyAudit
	steps [][]step // still to be taken, by log
	// given is what was given and lies in another key's log. Without transfers
	// it is nil, and everything is taken at once.
	given   map[source]gift
	found   []Difference
	refused []refusal
	alone   bool // see [WithAnswers]
}

// judge finds the families and judges each.
func judge(logs []*timeline, transfers bool) {
	fs, stray := families(logs)
	for _, f := range fs {
		if transfers {
			f.given = make(map[source]gift)
		}
	}
	judgeFamilies(logs, fs, stray)
}

// judgeFamilies judges on all processors and writes the verdicts.
func judgeFamilies(logs []*timeline, fs []*family, stray []Difference) {
	results := make(chan *family)
	var workers sync.WaitGroup
	next := make(chan *family)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for f := range next {
				f.judge()
				results <- f
			}
		})
	}
	go func() {
		for _, f := range fs {
			next <- f
		}
		close(next)
		workers.Wait()
		close(results)
	}()
	first := &logs[0].verdict
	first.Transfers = stray
	for f := range results {
		first.Transfers = append(first.Transfers, f.found...)
		manyGoals := slices.ContainsFunc(slices.Collect(maps.Values(f.keys)), func(k *keyAudit) bool { return k.manyGoals })
		for _, k := range f.keys {
			tl := logs[f.home(k.key)]
			v := &tl.verdict
			v.Enrollments = append(v.Enrollments, k.enrollments(tl.forces[k.current], manyGoals)...)
			v.HeldOut, v.Judged = append(v.HeldOut, k.heldOut...), append(v.Judged, k.key)
			v.Transitions = append(v.Transitions, k.out...)
			if len(k.doubts) > 0 {
				v.doubts[k.key] = k.doubts
			}
		}
	}
	slices.SortFunc(first.Transfers, func(a, b Difference) int { return cmp.Compare(a.Detail, b.Detail) })
	for _, tl := range logs {
		sortExpected(tl.verdict.Transitions)
	}
}

// families divides the steps of all logs among those that belong together.
func families(logs []*timeline) (fs []*family, stray []Difference) {
	parent := make(map[membership.UserKey]membership.UserKey)
	root := func(key membership.UserKey) membership.UserKey {
		for parent[key] != "" {
			key = parent[key]
		}
		return key
	}
	type place struct {
		log int
		seq uint64
	}
	steps := make(map[place]*step)
	for i, tl := range logs {
		for j := range tl.order {
			s := &tl.order[j]
			steps[place{i, s.message.Seq}] = s
			if s.body == nil {
				continue
			}
			for _, other := range s.body.signsIn(tl.cfg.LinkCalls) {
				if one, other := root(s.body.key), root(other); one != other {
					parent[other] = one
				}
			}
		}
	}
	byRoot := make(map[membership.UserKey]*family)
	for i, tl := range logs {
		for _, s := range tl.order {
			from := &s
			for from != nil && from.source != nil {
				from = steps[place{from.source.partition, from.source.position.Seq}]
			}
			if from == nil {
				stray = append(stray, strayTransfer(i, &s))
				continue
			}
			key := root(from.body.key)
			f := byRoot[key]
			if f == nil {
				f = &family{logs: logs, keys: make(map[membership.UserKey]*keyAudit), steps: make([][]step, len(logs))}
				byRoot[key] = f
				fs = append(fs, f)
			}
			f.steps[i] = append(f.steps[i], s)
		}
	}
	return fs, stray
}

func strayTransfer(log int, s *step) Difference {
	return Difference{Kind: Unexpected, Detail: fmt.Sprintf("message %d of partition %d: nothing was given at %s of partition %d",
		s.message.Seq, log, s.source.position, s.source.partition)}
}

// judge takes every step, and lets time run on to the end.
func (f *family) judge() {
	for more := true; more; {
		more = f.advance() || f.pass()
	}
	for from, g := range f.given {
		f.found = append(f.found, Difference{Kind: Lost, Detail: fmt.Sprintf("what %q gives %q at %s of partition %d is in no log",
			g.from, g.to, from.position, from.partition)})
	}
	for _, k := range f.keys {
		tl := f.logs[f.home(k.key)]
		k.follow(tl, math.MaxUint64)
		k.passTo(max(tl.verdict.LogTime, tl.cfg.Until))
	}
}

// advance takes steps of each log until the next one was not given yet, and
// reports whether there were any.
func (f *family) advance() (moved bool) {
	for i := range f.steps {
		for len(f.steps[i]) > 0 && f.take(i, &f.steps[i][0]) {
			f.steps[i], moved = f.steps[i][1:], true
		}
	}
	return moved
}

// pass leaves out a transfer that nothing gives.
func (f *family) pass() bool {
	for i, steps := range f.steps {
		if len(steps) > 0 {
			f.found = append(f.found, strayTransfer(i, &steps[0]))
			f.steps[i] = steps[1:]
			return true
		}
	}
	return false
}

// take applies a step and hands on what follows from it. It reports whether
// that could be done now.
func (f *family) take(log int, s *step) bool {
	if f.alone {
		f.takeAlone(s)
		return true
	}
	if s.source == nil {
		k := f.key(s.body.key, log, s)
		f.hand(log, s, k.apply(*s))
		return true
	}
	g, given := f.given[*s.source]
	if !given {
		return false
	}
	delete(f.given, *s.source)
	if g.link != nil {
		along := &gift{to: g.link.to, at: g.link.at, past: &past{}}
		first := source{partition: log, position: membership.Position{At: s.at, Seq: s.message.Seq}}
		second := first // behind the link that a renamed user id sends itself
		second.position.Order++
		g.unstored = !f.stored(along, first) && !f.stored(along, second)
	}
	if !s.lost {
		f.hand(log, s, f.key(g.to, log, s).take(g, s.at, s.message.Seq))
	}
	return true
}

// hand gives what a step gives: into other logs or, if they hold no transfers,
// at once, with all that follows.
func (f *family) hand(log int, s *step, gifts []gift) {
	if f.given != nil {
		from := source{partition: log, position: membership.Position{At: s.at, Seq: s.message.Seq}}
		for i, g := range gifts {
			if g.slight && (!f.stored(&g, from) || !f.room(from, gifts[i+1:])) {
				continue
			}
			f.given[from] = g
			from.position.Order++
		}
		return
	}
	for order := f.keys[s.body.key].position.Order; len(gifts) > 0; {
		g := gifts[0]
		k := f.key(g.to, log, s)
		k.passTo(s.at)
		k.position = membership.Position{At: s.at, Seq: s.message.Seq, Order: order}
		gifts = append(gifts[1:], k.take(g, s.at, s.message.Seq)...)
		order = k.position.Order
	}
}

// stored reports whether the log of its recipient has a transfer like a gift. One of that source may
// be somebody else's: what is not given has no place among those that follow from a
// message.
func (f *family) stored(g *gift, from source) bool {
	h, known := f.logs[f.home(g.to)].sources[from]
	return known && h.to == g.to && h.along.at == g.at && h.answer == g.isAnswer()
}

// room reports whether the logs have so many transfers that something may stand at a
// place, and behind it all that is surely given after it.
func (f *family) room(at source, rest []gift) bool {
	for _, g := range rest {
		if !g.slight {
			at.position.Order++
		}
	}
	return slices.ContainsFunc(f.logs, func(tl *timeline) bool { _, known := tl.sources[at]; return known })
}

// home is the log of a key.
func (f *family) home(key membership.UserKey) int {
	if len(f.logs) == 1 {
		return 0
	}
	return partitionOf(key, len(f.logs))
}

// key is a key as it is when a step comes: under the definitions in force, and
// anew if it was forgotten.
func (f *family) key(key membership.UserKey, log int, s *step) *keyAudit {
	tl := f.logs[log]
	k := f.keys[key]
	if k == nil {
		current := 0
		for current+1 < len(tl.forces) && tl.forces[current+1].seq < s.message.Seq {
			current++
		}
		k = newKeyAudit(key, tl.cfg, tl.forces[current])
		k.current = current
	}
	k.refused = &f.refused
	k.follow(tl, s.message.Seq)
	if k.forgets(tl.cfg, s.at, s.message.Seq) {
		k = k.anew(tl.cfg, tl.forces[k.current], s.at, s.message.Seq)
		k.refused = &f.refused
	}
	k.heard = s.at
	f.keys[key] = k
	return k
}

// follow takes the changes of rules before a place in the log, and what came too late for them.
func (k *keyAudit) follow(tl *timeline, seq uint64) {
	for k.current+1 < len(tl.forces) && tl.forces[k.current+1].seq < seq {
		k.current++
		k.change(tl.cfg, tl.forces[k.current], tl.steps[k.key])
	}
	for late := tl.late[k.key]; k.late < len(late) && late[k.late].seq < seq; k.late++ {
		// Nobody takes it, nor who may have forgotten that it had come.
		if l := late[k.late]; len(k.list) > 0 && (tl.cfg.Forget == 0 || l.at-l.along.at < int64(tl.cfg.Forget)) {
			k.rank = max(k.rank, l.along.rank)
		}
	}
}
