package audit

import (
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config says what the log was judged under.
type Config struct {
	Partition  int
	Partitions int
	Idle       audience.Millis // default 30 minutes
	// Revisions are the definitions that each revision named in the log has.
	// Revision 0, in force before the first, is empty unless it is given.
	Revisions map[uint64][]audience.Versioned
	// Upgrades are the changes of evaluation, in order.
	Upgrades []Upgrade
	// Panicked tells the messages whose step was made to panic; nil for none.
	Panicked func(seq uint64) bool
	// NoActivity names the events that keep no visit open; one that ends in a
	// star, those that begin so.
	NoActivity []string
	// Forget is how long a key must have been silent to be forgotten; 0 is for
	// ever. Knew tells whether the state that a key had before a message, or
	// before a change of rules, was still there. Where it was not, the key must
	// have been silent for that long and a member of no audience; else it goes on
	// here as if it were.
	Forget audience.Millis
	Knew   func(key membership.UserKey, seq uint64) bool
	// ForgetAnonymous is the retention of anonymous visitors by revision. Expired has the instants
	// at which sessions expired them; it matters only where the specification leaves room.
	ForgetAnonymous map[uint64]audience.Millis
	Expired         map[membership.UserKey][]int64
	// LinkCalls has every call with a userId and an anonymousId sign the latter in.
	LinkCalls bool
	// Placeholders are the placeholder ids of the revisions that do not have the default list.
	Placeholders map[uint64][]string
	// Until lets time run on to this instant after the last message; Unix
	// milliseconds, 0 for not at all.
	Until int64
}

// Upgrade is a change of evaluation: right after a message everything is decided anew,
// and from there on the revisions mean something else.
type Upgrade struct {
	After     uint64
	Revisions map[uint64][]audience.Versioned
	Knew      func(membership.UserKey) bool // as Config.Knew, before it; needed with Config.Forget
}

// upgradeOrder is that of the first transition by an upgrade, behind those of the message.
const upgradeOrder = 1 << 20

// Expected is a transition that must be stored.
type Expected struct {
	membership.Published
	// TimeAlone tells that no message was applied to the key since the
	// register's transition before this one.
	TimeAlone  bool
	anySession bool     // which visit it is, and where that begins and ends, may not be certain
	anyData    []string // fields that are not certain
}

// Rejected is a message that must be set aside.
type Rejected struct {
	Seq    uint64
	Reason string
}

// Verdict is what a partition's log must have led to.
type Verdict struct {
	Transitions []Expected // by key, audience, n
	Rejected    []Rejected // by sequence
	// Transfers are those that the logs lack, and those that nothing gives; of
	// all logs that were judged together, in the first one's verdict.
	Transfers []Difference
	// Enrollments are those at the end of the log, and HeldOut the transitions that are not stored.
	Enrollments   []Enrollment
	HeldOut       []HeldOut
	Judged        []membership.UserKey // every key that had a message or a transfer, in any order
	Keys          int
	Messages      int
	LogTime       int64 // at the end of the log
	uncertainties map[membership.UserKey]map[membership.AudienceKey][]uncertainty
}

// step is one usable message in one key's history, or a transfer to it.
type step struct {
	message *Message
	at      int64
	body    *body
	source  *source // of a transfer
	lost    bool    // a transfer whose step panicked
}

// lateBackfill is where something stands that was recalled for a change of rules, and by which link
// it came.
type lateBackfill struct {
	seq   uint64
	at    int64
	along link
}

// timeline is a partition's log, sorted by key.
type timeline struct {
	cfg         *Config
	keys        []membership.UserKey
	steps       map[membership.UserKey][]step
	order       []step     // all of them, and the transfers
	ruleSets    []*ruleSet // the first is in force from the beginning
	revisions   map[uint64][]audience.Versioned
	upgrades    []Upgrade                                // that are yet to come
	sources     map[source]head                          // of the transfers, and whose they are
	remoteLinks map[uint64]map[membership.UserKey][]link // see recalledFor
	late        map[membership.UserKey][]lateBackfill    // what was recalled, and came after the change
	exprs       expressions
	verdict     Verdict
}

// Partition computes what a log that stands alone must have led to. What
// somebody did before signing in follows right after the call, as in a log of
// everybody that holds no transfers.
func Partition(cfg Config, log iter.Seq[Message]) (Verdict, error) {
	tl, err := read(&cfg, log)
	if err != nil {
		return Verdict{}, err
	}
	auditLogs([]*timeline{tl}, false)
	return tl.verdict, nil
}

// Installation computes what the logs of all partitions, which write to each
// other, must have led to. Each has its Config.
func Installation(cfgs []Config, logs []iter.Seq[Message]) ([]Verdict, error) {
	tls := make([]*timeline, len(logs))
	for p := range logs {
		tl, err := read(&cfgs[p], logs[p])
		if err != nil {
			return nil, fmt.Errorf("partition %d: %w", p, err)
		}
		tls[p] = tl
	}
	auditLogs(tls, true)
	out := make([]Verdict, len(tls))
	for p := range tls {
		out[p] = tls[p].verdict
	}
	return out, nil
}

// read sorts a log.
func read(cfg *Config, log iter.Seq[Message]) (*timeline, error) {
	exprs, err := compileExpressions(cfg.Revisions)
	if err != nil {
		return nil, err
	}
	tl := &timeline{cfg: cfg, steps: make(map[membership.UserKey][]step), sources: make(map[source]head), remoteLinks: make(map[uint64]map[membership.UserKey][]link), late: make(map[membership.UserKey][]lateBackfill), exprs: exprs, revisions: cfg.Revisions, upgrades: cfg.Upgrades}
	tl.verdict.uncertainties = make(map[membership.UserKey]map[membership.AudienceKey][]uncertainty)
	tl.ruleSets = []*ruleSet{newRuleSet(nil, 0, 0, 0, cfg.Revisions[0])}
	for m := range log {
		if err := tl.add(&m); err != nil {
			return nil, err
		}
	}
	tl.upgrade(math.MaxUint64)
	tl.verdict.Keys = len(tl.keys)
	return tl, nil
}

// add takes the next message of the log.
func (tl *timeline) add(m *Message) error {
	tl.upgrade(m.Seq)
	v := &tl.verdict
	v.Messages++
	v.LogTime = logTime(v.LogTime, m)
	s := step{message: m, at: v.LogTime}
	switch m.Kind {
	case subject.KindTick:
		return nil
	case subject.KindRules:
		return tl.addRules(m)
	case subject.KindTransfers:
		return tl.addTransfer(s)
	}
	b, err := decode(m, tl.cfg.Partition, tl.cfg.Partitions)
	if err == nil && tl.panicked(m.Seq) {
		err = rejection(membership.ReasonPanic)
	}
	if err == nil {
		err = tl.admit(b)
	}
	var reason rejection
	if errors.As(err, &reason) {
		v.Rejected = append(v.Rejected, Rejected{Seq: m.Seq, Reason: string(reason)})
		return nil
	}
	if b.exprs = tl.exprs; b.imports != nil {
		b.imports.of = newRuleSet(nil, b.imports.Revision, 0, 0, tl.revisions[b.imports.Revision])
	}
	if _, known := tl.steps[b.key]; !known {
		tl.keys = append(tl.keys, b.key)
	}
	s.body = b
	tl.steps[b.key] = append(tl.steps[b.key], s)
	tl.order = append(tl.order, s)
	return nil
}

// upgrade takes the changes of evaluation before a place in the log.
func (tl *timeline) upgrade(seq uint64) {
	for len(tl.upgrades) > 0 && tl.upgrades[0].After < seq {
		last := tl.ruleSets[len(tl.ruleSets)-1]
		tl.revisions = tl.upgrades[0].Revisions
		rules := newRuleSet(last, last.revision, tl.upgrades[0].After, tl.verdict.LogTime, tl.revisions[last.revision])
		rules.firstOrder, rules.knew = upgradeOrder, tl.upgrades[0].Knew
		tl.ruleSets, tl.upgrades = append(tl.ruleSets, rules), tl.upgrades[1:]
	}
}

func (tl *timeline) panicked(seq uint64) bool { return tl.cfg.Panicked != nil && tl.cfg.Panicked(seq) }

// addTransfer takes a transfer, unless it was there before.
func (tl *timeline) addTransfer(s step) error {
	from, h, err := sourceOf(s.message)
	to, along := h.to, h.along
	if err == nil && from.position.At < 0 {
		if from.position.Seq <= tl.ruleSets[len(tl.ruleSets)-1].revision {
			tl.late[to] = append(tl.late[to], lateBackfill{s.message.Seq, s.at, along})
			along = link{} // too late to be read for it
		}
		of := tl.remoteLinksFor(from.position.Seq)
		of[to] = append(of[to], along)
		return nil
	}
	if _, again := tl.sources[from]; err != nil || again {
		return err
	}
	tl.sources[from] = h
	s.source = &from
	if s.lost = tl.panicked(s.message.Seq); s.lost {
		tl.verdict.Rejected = append(tl.verdict.Rejected, Rejected{Seq: s.message.Seq, Reason: membership.ReasonPanic})
	}
	tl.order = append(tl.order, s)
	return nil
}

// remoteLinksFor are those of whom something that they did before signing in was found in
// another log for a change of rules. It may come before the rest of what they did there: from
// when on it counts is not certain. Of each it has the links by which that came, as far as it
// was there before the change.
func (tl *timeline) remoteLinksFor(revision uint64) map[membership.UserKey][]link {
	if tl.remoteLinks[revision] == nil {
		tl.remoteLinks[revision] = make(map[membership.UserKey][]link)
	}
	return tl.remoteLinks[revision]
}

// addRules puts a revision in force, unless one as high already is.
func (tl *timeline) addRules(m *Message) error {
	revision, keep, defined, err := revisionOf(m)
	if err != nil {
		return err
	}
	last := tl.ruleSets[len(tl.ruleSets)-1]
	if revision <= last.revision {
		return nil
	}
	defs, known := tl.revisions[revision]
	if !known {
		return fmt.Errorf("message %d puts revision %d in force, which is not given", m.Seq, revision)
	}
	rules := newRuleSet(last, revision, m.Seq, tl.verdict.LogTime, defs)
	rules.remoteLinks = tl.remoteLinksFor(revision)
	rules.planBackfill(last, keep, defs)
	if late := rules.at - defined; defined > 0 && late >= 0 && late <= margin(keep) {
		rules.plan.until = defined
	}
	tl.ruleSets = append(tl.ruleSets, rules)
	return nil
}
