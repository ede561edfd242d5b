package audit

import (
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config holds the settings and definitions under which a log was processed.
type Config struct {
	Partition  int
	Partitions int
	Idle       audience.Millis // default 30 minutes
	// Revisions holds the definitions of each revision that the log names. Revision 0, which is active before
	// the first, is empty unless it is given.
	Revisions map[uint64][]audience.Versioned
	// Levels holds the level of each revision. A missing one has the newest.
	Levels map[uint64]level.Level
	// Models holds the rows of each revision. In a missing one, no model has been loaded.
	Models map[uint64]Models
	// Upgrades are the changes of evaluation version, in order.
	Upgrades []Upgrade
	// Panicked reports whether a panic was injected into a message's step. It may be nil.
	Panicked func(seq uint64) bool
	// Erased reports whether an erasure has removed a message. Only [Entities] uses it, and it may be nil.
	Erased func(seq uint64) bool
	// NoActivity names the events that do not keep a session open. A trailing star matches by prefix.
	NoActivity []string
	// Forget is the idle time after which a key's state expires; 0 means never. Knew reports whether the
	// engine still had a key's state before a message or a rule change. The auditor follows a false only if
	// the key was idle that long and in no audience. Otherwise it keeps the state, so that an early expiry
	// shows as a difference.
	Forget audience.Millis
	Knew   func(key membership.UserKey, seq uint64) bool
	// ForgetAnonymous is the retention of anonymous visitors, by revision, and ForgetBlank that of the blank
	// ones. Expired holds the instants at which the engine expired them; it matters only where the
	// specification leaves room.
	ForgetAnonymous map[uint64]audience.Millis
	ForgetBlank     map[uint64]audience.Millis
	Expired         map[membership.UserKey][]int64
	// Unread reports whether a message of a key is beyond the reach of a revision's backfill. It may be nil. It decides
	// only whether the backfill knows that message as the original of a duplicate.
	Unread func(revision uint64, key membership.UserKey, at int64) bool
	// LinkCalls makes every call with both a userId and an anonymousId merge the two.
	LinkCalls bool
	// Placeholders are the placeholder ids of the revisions that do not have the default list.
	Placeholders map[uint64][]string
	// Channels are those of each revision, and AddressSecret keys the hashes of addresses. Without channels, the
	// opt-outs that steps send are not checked.
	Channels      map[uint64][]Channel
	AddressSecret []byte
	// Until advances time to this instant after the last message, in Unix milliseconds. 0 does not advance
	// it.
	Until int64
}

// Upgrade is a change of evaluation version. Right after message After, every user is evaluated again, and
// from then on Revisions gives the meaning of each revision.
type Upgrade struct {
	After     uint64
	Revisions map[uint64][]audience.Versioned
	Knew      func(membership.UserKey) bool // like Config.Knew, before the upgrade; required with Config.Forget
}

// upgradeOrder is the order of an upgrade's first transition. It follows those of the message at that
// position.
const upgradeOrder = 1 << 20

// Expected is a transition that must be stored.
type Expected struct {
	membership.Published
	// TimeAlone reports that no message was applied to the key since the previous transition of this
	// membership record.
	TimeAlone  bool
	anySession bool     // the session's id and bounds are uncertain
	anyData    []string // fields that are not certain

	orCauses []cause // that are right too
}

// Rejected is a message that must be in the rejected stream.
type Rejected struct {
	Seq    uint64
	Reason string
}

// Verdict holds the expected results of a partition's log.
type Verdict struct {
	Transitions []Expected // by key, audience, n
	Rejected    []Rejected // by sequence
	// Transfers lists the missing and the unexpected transfers. When logs are audited together, the first
	// verdict has those of all logs.
	Transfers []Difference
	// Enrollments are those at the end of the log, and HeldOut the transitions that are not stored.
	Enrollments   []Enrollment
	HeldOut       []HeldOut
	Judged        []membership.UserKey                 // every key that had a message or a transfer, in any order
	Claims        []Claim                              // those of one entity are in order
	Addresses     map[membership.UserKey]AddressRecord // of the addresses that the log changes
	Copies        int                                  // of events, that the log holds for entities
	Contacts      int                                  // those of them with a guest's address
	Keys          int
	Messages      int
	Blocked       int   // how often a cap began to block an entry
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

// lateBackfill locates backfilled anonymous history that arrived after its rule change, and has the link that
// brought it.
type lateBackfill struct {
	seq      uint64
	at       int64
	along    link
	revision uint64
}

// timeline is a partition's decoded log, indexed by key.
type timeline struct {
	cfg         *Config
	keys        []membership.UserKey
	steps       map[membership.UserKey][]step
	order       []step     // all steps and transfers, in log order
	ruleSets    []*ruleSet // the first is active from the start
	revisions   map[uint64][]audience.Versioned
	upgrades    []Upgrade                                // still to come
	sources     map[source]head                          // the transfers in this log
	remoteLinks map[uint64]map[membership.UserKey][]link // by revision; see remoteLinksFor
	late        map[membership.UserKey][]lateBackfill    // backfills that arrived after their rule change
	scopes      map[string]*timeline                     // by entity
	scoped      []step                                   // the entities' messages and copies, which order lacks
	copies      map[source]*head                         // the recipients of the transfers that concern entities
	exprs       expressions
	verdict     Verdict

	addressSources map[source]bool // of the changes of addresses in this log
	loggedOptOuts  []optOut        // that steps have sent to this log
	wantedOptOuts  []optOut        // that steps must send to any log; only the first timeline has them
}

// Partition computes the expected results of a standalone log. An identity merge takes effect right after its
// call, as in a single log of all users without transfer messages. It does not audit entities.
func Partition(cfg Config, log iter.Seq[Message]) (Verdict, error) {
	tl, err := read(&cfg, log)
	if err != nil {
		return Verdict{}, err
	}
	auditLogs([]*timeline{tl}, false)
	return tl.verdict, nil
}

// Installation computes the expected results of all partitions' logs, which send transfers to each other.
// Each log has its own Config.
func Installation(cfgs []Config, logs []iter.Seq[Message]) ([]Verdict, error) {
	tls, err := readAll(cfgs, logs)
	if err != nil {
		return nil, err
	}
	auditLogs(tls, true)
	auditEntities(tls, true)
	if len(cfgs[0].Channels) > 0 {
		tls[0].verdict.Transfers = append(tls[0].verdict.Transfers, compareOptOuts(tls)...)
	}
	return verdictsOf(tls), nil
}

func readAll(cfgs []Config, logs []iter.Seq[Message]) ([]*timeline, error) {
	tls := make([]*timeline, len(logs))
	for p := range logs {
		tl, err := read(&cfgs[p], logs[p])
		if err != nil {
			return nil, fmt.Errorf("partition %d: %w", p, err)
		}
		tls[p] = tl
	}
	return tls, nil
}

func verdictsOf(tls []*timeline) []Verdict {
	out := make([]Verdict, len(tls))
	for p := range tls {
		out[p] = tls[p].verdict
	}
	return out
}

// newTimeline returns the timeline of an empty log.
func newTimeline(cfg *Config, exprs expressions, revisions map[uint64][]audience.Versioned) *timeline {
	first := newRuleSet(nil, 0, 0, 0, revisions[0], cfg.modelsOf(0))
	first.level = cfg.levelOf(0)
	return &timeline{
		cfg: cfg, exprs: exprs, revisions: revisions, ruleSets: []*ruleSet{first},
		steps: make(map[membership.UserKey][]step), sources: make(map[source]head),
		remoteLinks: make(map[uint64]map[membership.UserKey][]link), late: make(map[membership.UserKey][]lateBackfill),
		addressSources: make(map[source]bool),
		verdict: Verdict{
			Addresses:     make(map[membership.UserKey]AddressRecord),
			uncertainties: make(map[membership.UserKey]map[membership.AudienceKey][]uncertainty),
		},
	}
}

// read decodes a log into a timeline.
func read(cfg *Config, log iter.Seq[Message]) (*timeline, error) {
	exprs, err := compileExpressions(cfg.Revisions)
	if err != nil {
		return nil, err
	}
	tl := newTimeline(cfg, exprs, inScope(cfg.Revisions, ""))
	tl.upgrades = cfg.Upgrades
	tl.addScopes()
	for m := range log {
		if err := tl.add(&m); err != nil {
			return nil, err
		}
	}
	tl.upgrade(math.MaxUint64)
	tl.markOwning()
	tl.verdict.Keys = len(tl.keys)
	return tl, nil
}

// add appends the log's next message.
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
	if err == nil && b.tooLarge {
		err = tl.keepWithdrawals(b, m.Seq)
	}
	if err == nil {
		err = tl.admit(b)
	}
	own := false
	if err == nil {
		own, err = tl.admitScoped(b, m.Seq)
	}
	var reason rejection
	if errors.As(err, &reason) {
		v.Rejected = append(v.Rejected, Rejected{Seq: m.Seq, Reason: string(reason)})
		return nil
	}
	if b.tooLarge {
		v.Rejected = append(v.Rejected, Rejected{Seq: m.Seq, Reason: membership.ReasonTooLarge})
	}
	if b.exprs = tl.exprs; b.imports != nil {
		revision := b.imports.Revision
		b.imports.of = newRuleSet(nil, revision, 0, 0, tl.revisions[revision], tl.cfg.modelsOf(revision))
	}
	if s.body = b; own {
		tl.scoped = append(tl.scoped, s)
		return nil
	}
	if _, known := tl.steps[b.key]; !known {
		tl.keys = append(tl.keys, b.key)
	}
	tl.steps[b.key] = append(tl.steps[b.key], s)
	tl.order = append(tl.order, s)
	return nil
}

// upgrade applies the upgrades that precede a sequence.
func (tl *timeline) upgrade(seq uint64) {
	for len(tl.upgrades) > 0 && tl.upgrades[0].After < seq {
		last := tl.ruleSets[len(tl.ruleSets)-1]
		tl.revisions = tl.upgrades[0].Revisions
		rules := newRuleSet(last, last.revision, tl.upgrades[0].After, tl.verdict.LogTime, tl.revisions[last.revision], last.models)
		rules.level = last.level
		rules.firstOrder, rules.knew = upgradeOrder, tl.upgrades[0].Knew
		tl.ruleSets, tl.upgrades = append(tl.ruleSets, rules), tl.upgrades[1:]
	}
}

func (tl *timeline) panicked(seq uint64) bool { return tl.cfg.Panicked != nil && tl.cfg.Panicked(seq) }

// addTransfer appends a transfer, unless it is a duplicate.
func (tl *timeline) addTransfer(s step) error {
	from, h, err := sourceOf(s.message)
	if h.kind == addressKind {
		return tl.addAddressChange(s, from, h.to)
	}
	if h.kind >= copyKind {
		tl.addScopedTransfer(s, from, &h)
		return nil
	}
	to, along := h.to, h.along
	if err == nil && from.position.At < 0 {
		if from.position.Seq <= tl.ruleSets[len(tl.ruleSets)-1].revision {
			tl.late[to] = append(tl.late[to], lateBackfill{s.message.Seq, s.at, along, from.position.Seq})
			along = link{} // the rule change has already read the log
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

// remoteLinksFor returns the users for whom a revision's backfill found anonymous history in another log.
// That history can arrive before the rest of the merge, so it is uncertain from when it counts. Each user has
// the links that brought it, or a zero link if it arrived after the rule change.
func (tl *timeline) remoteLinksFor(revision uint64) map[membership.UserKey][]link {
	if tl.remoteLinks[revision] == nil {
		tl.remoteLinks[revision] = make(map[membership.UserKey][]link)
	}
	return tl.remoteLinks[revision]
}

// addRules activates a revision, unless it or a later one is already active.
func (tl *timeline) addRules(m *Message) error {
	change, err := ruleChangeOf(m)
	if err != nil {
		return err
	}
	revision := change.Revision
	last := tl.ruleSets[len(tl.ruleSets)-1]
	if revision <= last.revision {
		return nil
	}
	defs, known := tl.revisions[revision]
	if !known {
		return fmt.Errorf("message %d puts revision %d in force, which is not given", m.Seq, revision)
	}
	content := tl.cfg.modelsOf(revision)
	if content.Load && revision == last.revision+1 {
		tl.ruleSets = append(tl.ruleSets, last.loaded(m.Seq, tl.verdict.LogTime, content))
		return tl.addScopedRules(m)
	}
	rules := newRuleSet(last, revision, m.Seq, tl.verdict.LogTime, defs, content)
	rules.level = tl.cfg.levelOf(revision)
	rules.remoteLinks = tl.remoteLinksFor(revision)
	rules.planBackfill(last, change.Keep, defs)
	if late := rules.at - change.Defined; change.Fixed || change.Defined > 0 && late >= 0 && late <= margin(change.Keep) {
		rules.plan.until = change.Defined
	}
	tl.ruleSets = append(tl.ruleSets, rules)
	return tl.addScopedRules(m)
}

// WithAnswers is [Partition] for the log of one partition among several, in which no merged id has a history.
// A user still waits until the log has the response to their link. Responses are trusted, and other transfers
// are ignored.
func WithAnswers(cfg Config, log iter.Seq[Message]) (Verdict, error) {
	tl, err := read(&cfg, log)
	if err != nil {
		return Verdict{}, err
	}
	logs := []*timeline{tl}
	var groups []*identityGroup
	byKey := make(map[membership.UserKey]*identityGroup)
	for _, s := range tl.order {
		var key membership.UserKey
		if s.source == nil {
			key = s.body.key
		} else if h := tl.sources[*s.source]; h.response {
			key = h.to
		} else {
			continue
		}
		if byKey[key] == nil {
			byKey[key] = &identityGroup{logs: logs, keys: make(map[membership.UserKey]*keyAudit), steps: make([][]step, 1), alone: true}
			groups = append(groups, byKey[key])
		}
		byKey[key].steps[0] = append(byKey[key].steps[0], s)
	}
	auditGroups(logs, groups, nil)
	return tl.verdict, nil
}

// applyAlone applies a message or a response, and sends no transfers.
func (f *identityGroup) applyAlone(s *step) {
	if s.source == nil {
		f.key(s.body.key, 0, s).apply(*s)
		return
	}
	h := f.logs[0].sources[*s.source]
	f.key(h.to, 0, s).receive(transfer{from: h.from, to: h.to, at: h.along.at}, s.at, s.message.Seq)
}
