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

// identityGroup is the keys that identity merges connect. They are audited together, in an order in which no
// transfer is received before it is sent.
type identityGroup struct {
	logs  []*timeline
	keys  map[membership.UserKey]*keyAudit
	steps [][]step // still to apply, by log
	// inFlight holds the transfers that were sent and not yet received. It is nil if the logs have no
	// transfer messages; transfers are then received at once.
	inFlight    map[source]transfer
	differences []Difference
	refused     []refusedLink
	stranded    list
	optOuts     []optOut // that its keys must send
	alone       bool     // see [WithAnswers]
}

// auditLogs divides the logs into identity groups and audits each.
func auditLogs(logs []*timeline, transfers bool) {
	groups, stray := identityGroups(logs)
	for _, f := range groups {
		if transfers {
			f.inFlight = make(map[source]transfer)
		}
	}
	auditGroups(logs, groups, stray)
}

// auditGroups audits the groups in parallel and fills in the verdicts.
func auditGroups(logs []*timeline, groups []*identityGroup, stray []Difference) {
	results := make(chan *identityGroup)
	var workers sync.WaitGroup
	next := make(chan *identityGroup)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for f := range next {
				f.run()
				results <- f
			}
		})
	}
	go func() {
		for _, f := range groups {
			next <- f
		}
		close(next)
		workers.Wait()
		close(results)
	}()
	first := &logs[0].verdict
	first.Transfers = stray
	for f := range results {
		first.Transfers = append(first.Transfers, f.differences...)
		logs[0].wantedOptOuts = append(logs[0].wantedOptOuts, f.optOuts...)
		manyGoals := slices.ContainsFunc(slices.Collect(maps.Values(f.keys)), func(k *keyAudit) bool { return k.manyGoals })
		for _, k := range f.keys {
			tl := logs[f.home(k.key)]
			v := &tl.verdict
			v.Enrollments = append(v.Enrollments, k.enrollments(tl.ruleSets[k.current], manyGoals)...)
			v.HeldOut, v.Judged = append(v.HeldOut, k.heldOut...), append(v.Judged, k.key)
			v.Transitions, v.Blocked = append(v.Transitions, k.out...), v.Blocked+k.blocked
			v.Claims = append(v.Claims, k.claims...)
			if len(k.uncertainties) > 0 {
				v.uncertainties[k.key] = k.uncertainties
			}
		}
	}
	slices.SortFunc(first.Transfers, func(a, b Difference) int { return cmp.Compare(a.Detail, b.Detail) })
	for _, tl := range logs {
		sortExpected(tl.verdict.Transitions)
	}
}

// identityGroups divides the steps of all logs among the groups of merged keys. stray lists the transfers
// without a source message.
func identityGroups(logs []*timeline) (groups []*identityGroup, stray []Difference) {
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
			for _, other := range s.body.linkedKeys(tl.cfg.LinkCalls) {
				if one, other := root(s.body.key), root(other); one != other {
					parent[other] = one
				}
			}
		}
	}
	byRoot := make(map[membership.UserKey]*identityGroup)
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
				f = &identityGroup{logs: logs, keys: make(map[membership.UserKey]*keyAudit), steps: make([][]step, len(logs))}
				byRoot[key] = f
				groups = append(groups, f)
			}
			f.steps[i] = append(f.steps[i], s)
		}
	}
	return groups, stray
}

func strayTransfer(log int, s *step) Difference {
	return Difference{Kind: Unexpected, Detail: fmt.Sprintf("message %d of partition %d: nothing was given at %s of partition %d",
		s.message.Seq, log, s.source.position, s.source.partition)}
}

// run applies every step, and advances time to the end of the logs.
func (f *identityGroup) run() {
	for more := true; more; {
		more = f.advance() || f.skipStray()
	}
	for from, g := range f.inFlight {
		f.differences = append(f.differences, Difference{Kind: Lost, Detail: fmt.Sprintf("what %q gives %q at %s of partition %d is in no log",
			g.from, g.to, from.position, from.partition)})
	}
	for _, k := range f.keys {
		tl := f.logs[f.home(k.key)]
		k.followRules(tl, math.MaxUint64)
		k.advanceTo(max(tl.verdict.LogTime, tl.cfg.Until))
	}
}

// advance applies each log's steps up to the first transfer that has not been sent yet. It reports whether it
// applied any.
func (f *identityGroup) advance() (moved bool) {
	for i := range f.steps {
		for len(f.steps[i]) > 0 && f.apply(i, &f.steps[i][0]) {
			f.steps[i], moved = f.steps[i][1:], true
		}
	}
	return moved
}

// skipStray reports and skips a transfer that no key has sent.
func (f *identityGroup) skipStray() bool {
	for i, steps := range f.steps {
		if len(steps) > 0 {
			f.differences = append(f.differences, strayTransfer(i, &steps[0]))
			f.steps[i] = steps[1:]
			return true
		}
	}
	return false
}

// apply applies a step and sends the transfers that it causes. It returns false for a transfer that has not
// been sent yet.
func (f *identityGroup) apply(log int, s *step) bool {
	if f.alone {
		f.applyAlone(s)
		return true
	}
	if s.source == nil {
		k := f.key(s.body.key, log, s)
		defer f.followOptOuts(k, log, s)()
		f.send(log, s, k.apply(*s))
		return true
	}
	g, given := f.inFlight[*s.source]
	if !given {
		return false
	}
	delete(f.inFlight, *s.source)
	if g.link != nil {
		along := &transfer{to: g.link.to, at: g.link.at, history: &linkedHistory{}}
		first := source{partition: log, position: membership.Position{At: s.at, Seq: s.message.Seq}}
		second := first // behind the link that a renamed user id sends itself
		second.position.Order++
		g.unlogged = !f.stored(along, first) && !f.stored(along, second)
	}
	if !s.lost {
		k := f.key(g.to, log, s)
		defer f.followOptOuts(k, log, s)()
		f.send(log, s, k.receive(g, s.at, s.message.Seq))
	}
	return true
}

// send puts a step's transfers in flight. If the logs have no transfer messages, it delivers them at once,
// with those that they cause.
func (f *identityGroup) send(log int, s *step, sent []transfer) {
	if f.inFlight != nil {
		from := source{partition: log, position: membership.Position{At: s.at, Seq: s.message.Seq}}
		for i, g := range sent {
			omitted := g.optional && (!f.stored(&g, from) || !f.hasRoom(from, sent[i+1:]))
			if g.partial {
				f.keys[g.from].wait.settle(g, omitted)
			}
			if omitted {
				continue
			}
			f.inFlight[from] = g
			from.position.Order++
		}
		return
	}
	for order := f.keys[s.body.key].position.Order; len(sent) > 0; {
		g := sent[0]
		k := f.key(g.to, log, s)
		k.advanceTo(s.at)
		k.position = membership.Position{At: s.at, Seq: s.message.Seq, Order: order}
		sent = append(sent[1:], k.receive(g, s.at, s.message.Seq)...)
		order = k.position.Order
	}
}

// stored reports whether the recipient's log has a matching transfer. The source alone is not enough: an
// optional transfer that was not sent takes no position, so the one at that source may be for another key.
func (f *identityGroup) stored(g *transfer, from source) bool {
	h, known := f.logs[f.home(g.to)].sources[from]
	return known && h.to == g.to && h.along.at == g.at && h.response == g.isResponse()
}

// hasRoom reports whether the logs have enough transfers from a message for an optional one at a position,
// followed by all required ones in rest.
func (f *identityGroup) hasRoom(at source, rest []transfer) bool {
	for _, g := range rest {
		if !g.optional {
			at.position.Order++
		}
	}
	return slices.ContainsFunc(f.logs, func(tl *timeline) bool { _, known := tl.sources[at]; return known })
}

// home returns the index of a key's log.
func (f *identityGroup) home(key membership.UserKey) int {
	if len(f.logs) == 1 {
		return 0
	}
	return partitionOf(key, len(f.logs))
}

// key returns a key's state at a step: under the active definitions, and recreated if it has expired.
func (f *identityGroup) key(key membership.UserKey, log int, s *step) *keyAudit {
	tl := f.logs[log]
	k := f.keys[key]
	if k == nil {
		current := 0
		for current+1 < len(tl.ruleSets) && tl.ruleSets[current+1].seq < s.message.Seq {
			current++
		}
		k = newKeyAudit(key, tl.cfg, tl.ruleSets[current])
		k.current = current
	}
	k.refused, k.stranded = &f.refused, &f.stranded
	k.followRules(tl, s.message.Seq)
	if k.checkExpired(tl.cfg, s.at, s.message.Seq) {
		k = k.recreate(tl.cfg, tl.ruleSets[k.current], s.at, s.message.Seq)
		k.refused, k.stranded = &f.refused, &f.stranded
	}
	if !k.ignores(s.body) && (s.body == nil || s.body.handOver == nil) {
		k.lastMessageAt = s.at
	}
	f.keys[key] = k
	return k
}

// followRules applies the rule changes before a sequence, and the backfills that arrived too late for them.
func (k *keyAudit) followRules(tl *timeline, seq uint64) {
	for k.current+1 < len(tl.ruleSets) && tl.ruleSets[k.current+1].seq < seq {
		k.takeLateBackfills(tl, tl.ruleSets[k.current+1].seq)
		k.current++
		rules := tl.ruleSets[k.current]
		if k.change(tl.cfg, rules, tl.steps[k.key]); rules.undeclared {
			*k = *k.recreate(tl.cfg, rules, rules.at, rules.seq)
		}
	}
	k.takeLateBackfills(tl, seq)
}

// takeLateBackfills applies those before a sequence. The auditor does not read their events, so the conditions that
// they fill are inexact, even for a key that had no history at the change.
func (k *keyAudit) takeLateBackfills(tl *timeline, seq uint64) {
	for late := tl.late[k.key]; k.late < len(late) && late[k.late].seq < seq; k.late++ {
		// A key without a history ignores it, and so does one that may have expired since the link.
		if l := late[k.late]; len(k.list) > 0 && (tl.cfg.Forget == 0 || l.at-l.along.at < int64(tl.cfg.Forget)) {
			k.rank = max(k.rank, l.along.rank)
			k.markInexact(tl.backfilledBy(l.revision))
			k.markDependents()
		}
	}
}
