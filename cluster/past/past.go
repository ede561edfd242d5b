// Package past explains a user's membership at a past time, projects it into the future without further
// events, and evaluates hypothetical events.
//
// A past state is recomputed by replaying the user's messages from their partition's log under the rules that
// were active then. The user's trail has the positions of the latest messages, and periodic states if there
// are many, so a recent time needs no scan of the log. For an earlier time the log is scanned once. The
// user's messages are then cached, and later queries read only the new part of the log.
package past

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// usersMax and sizeMax bound the cache of users' messages, and setsMax that of rule sets.
	usersMax = 16
	sizeMax  = 4 << 20 // bytes per user
	setsMax  = 16
	// readingMax bounds the concurrent reads of logs.
	readingMax = 2
)

// Reader serves explanation queries. It is safe for concurrent use.
type Reader struct {
	definitions *bus.Definitions
	active      func(revision uint64) *rules.RuleSet
	logs        *journal.Journal
	config      session.Config

	reading chan struct{}

	mu    sync.Mutex
	users []*cachedUser // most recently used last
	sets  []*rules.RuleSet
}

type cachedUser struct {
	key    membership.UserKey
	mu     sync.Mutex
	own    *journal.Own
	known  *actors.Known // the state that precedes own; nil for the start of the log
	erased int64         // [actors.Inspection.Erased] when own was started
}

// New returns a Reader of an installation's logs. inForce saves compilation: it returns the rule set of an
// active revision, and nil for any other.
func New(d *bus.Definitions, inForce func(revision uint64) *rules.RuleSet, logs *journal.Journal, config session.Config) *Reader {
	return &Reader{definitions: d, active: inForce, logs: logs, config: config, reading: make(chan struct{}, readingMax)}
}

// Question is a query that asks why a user is or is not in an audience. Times are Unix milliseconds.
type Question struct {
	Key      membership.UserKey     `json:"key"`
	Audience membership.AudienceKey `json:"audience" required:"false"`
	// At is a past time; 0 means now.
	At int64 `json:"at,omitempty"`
	// Ahead requests the transitions that would follow without further events.
	Ahead bool `json:"ahead,omitempty"`
	// From requests the periods between From and Until in which each condition was true. The part after At
	// assumes no further events.
	From  int64 `json:"from,omitempty"`
	Until int64 `json:"until,omitempty"`
	// Then is a hypothetical event, or {"traits": ...}. The response explains the state right after it. It
	// needs no user id.
	Then json.RawMessage `json:"then,omitempty"`
	// Would requests the outcome of each event and trait change that the audience refers to.
	Would bool `json:"would,omitempty"`
	// Draft is a proposed definition of the audience. The response explains the past time At as if the draft
	// had always been active.
	Draft string `json:"draft,omitempty"`
	// Set is the compiled Draft, or nil.
	Set *rules.RuleSet `json:"-"`
	// Histories replace the logged transfers of merged ids, which lack the state of Set's conditions. They are by sequence.
	Histories map[uint64][]byte `json:"-"`
}

// Plain reports whether the query asks only about the present.
func (q *Question) Plain() bool {
	return q.At == 0 && !q.Ahead && q.From == 0 && len(q.Then) == 0 && !q.Would
}

// Recorded reports whether the query needs the log.
func (q *Question) Recorded() bool { return q.At > 0 || q.From > 0 }

// ErrThen is returned for an invalid hypothetical event. Clients match its text.
var ErrThen = errors.New("what is to happen cannot be used")

// Now adds the requested projections to an explanation of the present. It modifies s, which must be a copy of
// the user's state.
func (r *Reader) Now(ctx context.Context, q *Question, x *membership.Explanation, s *session.Session) (*membership.Explanation, error) {
	a := &explainer{question: q, config: r.config}
	a.run = dryrun.NewPart(s.Rules(), r.config, dryrun.Part{Number: x.Partition, Give: discardTransfer}, a.onTransition)
	a.run.Restore(s)
	at, seq := s.Applied()
	projected, err := a.explain(max(at, x.At), seq)
	if err != nil {
		return nil, err
	}
	if len(q.Then) > 0 {
		projected.Partition, x = x.Partition, projected
	}
	x.Ahead, x.Would = projected.Ahead, projected.Would
	return x, r.logs.Name(ctx, nil, x)
}

func discardTransfer(membership.Position, []byte) {}

// Then explains a past time by replaying the log. The trail in now saves most of the reading.
func (r *Reader) Then(ctx context.Context, q *Question, now *actors.Inspection) (*membership.Explanation, error) {
	p, err := r.user(q.Key)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := r.begin(p, q, now); err != nil {
		return nil, err
	}
	x, err := r.then(ctx, q, p, now)
	if errors.Is(err, errNeedsFullLog) {
		if err = r.beginAt(p, nil); err == nil {
			x, err = r.then(ctx, q, p, now)
		}
	}
	return x, err
}

// errNeedsFullLog is returned when a replay needs messages from before the state that it started with.
var errNeedsFullLog = errors.New("the time is outside the retained history")

// begin restarts a user's cached messages at the latest saved state that precedes all requested times, unless
// the cache already suffices.
func (r *Reader) begin(p *cachedUser, q *Question, now *actors.Inspection) error {
	asked := q.At
	if q.From > 0 {
		asked = min(asked, q.From)
	}
	var known *actors.Known
	for i := range now.Known {
		if k := &now.Known[i]; k.At <= asked && k.Evaluation == rules.EvaluationVersion && q.Set == nil {
			known = k
		}
	}
	fits := p.erased == now.Erased && (p.known == nil || p.known.At <= asked && q.Set == nil)
	if p.own.Reached() > 0 && fits && (known == nil || p.own.Reached()+1 >= now.RecentSince) {
		return nil
	}
	p.erased = now.Erased
	return r.beginAt(p, known)
}

func (r *Reader) beginAt(p *cachedUser, known *actors.Known) (err error) {
	after, at := uint64(0), int64(0)
	if known != nil {
		after, at = known.Seq, known.At
	}
	p.known = known
	p.own, err = r.logs.NewOwn(p.key, after, at)
	return err
}

func (r *Reader) then(ctx context.Context, q *Question, p *cachedUser, now *actors.Inspection) (*membership.Explanation, error) {
	resumed, cached, merged := p.own.Reached() > 0, len(p.own.Messages), len(now.Linked) > 0
	if err := r.read(ctx, p, journal.Trail{Since: now.RecentSince, At: now.Recent, Read: now.Read, Merged: merged}); err != nil {
		return nil, err
	}
	if own := p.own; resumed && !own.Whole && (p.known != nil || len(own.Messages) > 0 && own.Messages[0].Sequence < own.First) {
		return nil, errNeedsFullLog // messages in between were purged
	}
	isChange := func(m journal.Message) bool { return m.Kind == subject.KindRules }
	if resumed && merged && p.known == nil && slices.ContainsFunc(p.own.Messages[cached:], isChange) {
		return nil, errNeedsFullLog // its backfill may have begun in the cached part
	}
	x, err := r.replay(ctx, q, p, now)
	if errors.Is(err, actors.ErrAudience) && p.own.Begins > q.At {
		err = fmt.Errorf("%w; the user's retained log starts at %s", err, membership.FormatTime(p.own.Begins))
	}
	if err != nil {
		return nil, err
	}
	x.Partition = p.own.Partition
	if p.own.Begins > 0 && !p.own.Whole {
		x.Begins = &p.own.Begins
	}
	return x, r.logs.Name(ctx, p.own, x)
}

// read adds the log's new messages to the cache. Concurrent reads are limited to protect the server, and a
// user with more than sizeMax bytes is dropped from the cache.
func (r *Reader) read(ctx context.Context, p *cachedUser, trail journal.Trail) error {
	select {
	case r.reading <- struct{}{}:
		defer func() { <-r.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := r.logs.Follow(ctx, p.own, trail)
	if err == nil {
		err = r.logs.Read(ctx, p.own)
	}
	if p.own.Size > sizeMax {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.users = slices.DeleteFunc(r.users, func(other *cachedUser) bool { return other == p })
	}
	return err
}

// user returns a user's cache entry, which it creates if needed.
func (r *Reader) user(key membership.UserKey) (*cachedUser, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.users, func(p *cachedUser) bool { return p.key == key }); i >= 0 {
		p := r.users[i]
		r.users = append(slices.Delete(r.users, i, i+1), p)
		return p, nil
	}
	own, err := r.logs.NewOwn(key, 0, 0)
	if err != nil {
		return nil, err
	}
	if len(r.users) == usersMax {
		r.users = slices.Delete(r.users, 0, 1)
	}
	p := &cachedUser{key: key, own: own}
	r.users = append(r.users, p)
	return p, nil
}

// ruleSet returns the rule set of a revision.
func (r *Reader) ruleSet(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	if set := r.active(revision); set != nil {
		return set, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.sets, func(s *rules.RuleSet) bool { return s.Revision() == revision }); i >= 0 {
		return r.sets[i], nil
	}
	manifest, definitions, err := r.definitions.Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	versioned := make([]audience.Versioned, len(definitions))
	for i, d := range definitions {
		versioned[i] = audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version}
	}
	set, err := rules.Compile(revision, versioned)
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", revision, err)
	}
	set = manifest.Configure(set)
	if len(r.sets) == setsMax {
		r.sets = slices.Delete(r.sets, 0, 1)
	}
	r.sets = append(r.sets, set)
	return set, nil
}

// firstRuleSet returns the rule set that was active at the start of the log. The first change in the log
// names it.
func (r *Reader) firstRuleSet(ctx context.Context, own *journal.Own) (*rules.RuleSet, error) {
	for i := range own.Messages {
		if own.Messages[i].Kind == subject.KindRules {
			if revision, ok := partition.RevisionBefore(own.Messages[i].Body); ok {
				return r.ruleSet(ctx, revision)
			}
		}
	}
	manifest, _, err := r.definitions.Current(ctx)
	if err != nil {
		return nil, err
	}
	return r.ruleSet(ctx, manifest.Revision)
}

// newRun returns a dry run in the state that precedes a user's cached messages.
func (r *Reader) newRun(ctx context.Context, q *Question, p *cachedUser, hear func(*membership.Published)) (*dryrun.Run, error) {
	part := dryrun.Part{Number: p.own.Partition, Give: discardTransfer}
	if q.Set != nil {
		return dryrun.NewPart(q.Set, r.config, part, hear), nil
	}
	if p.known == nil {
		set, err := r.firstRuleSet(ctx, p.own)
		if err != nil {
			return nil, err
		}
		return dryrun.NewPart(set, r.config, part, hear), nil
	}
	set, err := r.ruleSet(ctx, p.known.Revision)
	if err != nil {
		return nil, err
	}
	s, err := session.Decode(p.key, p.known.State, set, r.config)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNeedsFullLog, err)
	}
	run := dryrun.NewPart(set, r.config, part, hear)
	run.Restore(s)
	return run, nil
}

// seed starts a user who is older than the log from their stored traits. It returns nil for any other user.
func (r *Reader) seed(run *dryrun.Run, q *Question, own *journal.Own, now *actors.Inspection) *rules.Baseline {
	older := now.RecentSince > 0 || len(now.Recent) > 0 && now.Recent[0] < own.First
	if own.Whole || !older || now.Baseline == nil {
		return nil
	}
	horizon := rules.Horizon{Partition: own.Partition, At: own.Begins, Seq: own.First}
	if own.Begins == 0 || q.At < own.Begins {
		horizon.At, horizon.Seq = q.At+1, 0
	}
	var merges []*rules.Transfer
	for i := range own.Messages {
		if m := &own.Messages[i]; m.Kind == subject.KindTransfers && m.Recalled == 0 {
			if t, err := run.Rules().DecodeTransfer(m.Body); err == nil && t.MovesTraits() {
				merges = append(merges, t)
			}
		}
	}
	baseline, s := *now.Baseline, session.New(q.Key, run.Rules(), r.config)
	baseline.Rewind(q.Key, horizon, merges)
	s.Seed(rules.NewEvaluator(), &baseline, horizon)
	run.Restore(s)
	return &baseline
}

// replay applies a user's messages up to q.At, and explains that time.
func (r *Reader) replay(ctx context.Context, q *Question, p *cachedUser, now *actors.Inspection) (*membership.Explanation, error) {
	own, a := p.own, &explainer{question: q, config: r.config}
	var err error
	if a.run, err = r.newRun(ctx, q, p, a.onTransition); err != nil {
		return nil, err
	}
	a.baseline = r.seed(a.run, q, own, now)
	if q.From > 0 {
		a.course = dryrun.NewCourse(a.run, q.Key, q.Audience, q.From)
	}
	last := own.After
	for i := range own.Messages {
		m := &own.Messages[i]
		if m.At > q.At {
			break
		}
		last = m.Sequence
		if m.Kind == subject.KindRules && q.Set != nil {
			continue
		}
		err := a.do(m.At, func() error { return r.applyMessage(ctx, a.run, q, own, i) })
		var unusable *membership.Rejection
		if err != nil && !errors.As(err, &unusable) { // a live partition also rejects the message and continues
			return nil, err
		}
		if a.baseline != nil {
			a.run.Session(q.Key).Report(a.baseline)
		}
	}
	if err := a.do(q.At, func() error { return nil }); err != nil {
		return nil, err
	}
	return a.explain(q.At, last)
}

func kindOf(k subject.Kind) rules.InputKind {
	switch k {
	case subject.KindEvents:
		return rules.EventInput
	case subject.KindTraits:
		return rules.TraitsInput
	case subject.KindRules:
		return rules.TickInput
	default:
		return rules.TransferInput
	}
}

func messageOf(m *journal.Message) dryrun.Message {
	out := dryrun.Message{Kind: kindOf(m.Kind), At: m.At, Seq: m.Sequence, Encoding: m.Encoding, Body: m.Body, Recalled: m.Recalled, Span: m.Span}
	if m.Kind == subject.KindRules {
		out.Revision, _ = partition.DecodeRules(m.Body) // an unreadable message has no effect, as in a live partition
	}
	return out
}

// applyMessage applies own's message i to a run.
func (r *Reader) applyMessage(ctx context.Context, run *dryrun.Run, q *Question, own *journal.Own, i int) error {
	m := &own.Messages[i]
	if m.Kind != subject.KindRules {
		in := messageOf(m)
		if history := q.Histories[m.Sequence]; history != nil {
			in.Body = history
		}
		return run.Apply(in)
	}
	revision, err := partition.DecodeRules(m.Body)
	if err != nil || revision <= run.Rules().Revision() {
		return nil //nolint:nilerr // an unreadable message has no effect, as in a live partition
	}
	set, err := r.ruleSet(ctx, revision)
	if err != nil {
		return err
	}
	if own.After > 0 && rules.NewReplay(run.Rules(), set) != nil {
		return errNeedsFullLog // new conditions are backfilled from the whole log
	}
	reach := func(at int64) rules.Reach { return partition.DecodeReach(m.Body, at) }
	return run.Replace(dryrun.Change{At: m.At, Seq: m.Sequence, Rules: set, Reach: reach}, func(since int64, each func(dryrun.Message)) error {
		for i := range own.Messages[:i] {
			if before := &own.Messages[i]; before.At >= since {
				each(messageOf(before))
			}
		}
		return nil
	})
}

// explainer builds an explanation from a dry run.
type explainer struct {
	question   *Question
	config     session.Config
	run        *dryrun.Run
	course     *dryrun.Course  // nil unless the query has From
	baseline   *rules.Baseline // nil unless the user is older than the replay
	projecting bool
	ahead      []membership.Ahead
}

func (a *explainer) onTransition(t *membership.Published) {
	if a.projecting && len(a.ahead) < membership.AheadMax {
		a.ahead = append(a.ahead, membership.Ahead{Audience: t.Audience, Shadow: t.Shadow, Type: t.Kind.String(), At: t.Position.At, Cause: t.Cause})
	}
}

func (a *explainer) do(at int64, happens func() error) error {
	if a.course != nil {
		return a.course.Do(at, happens)
	}
	if err := a.run.Advance(at); err != nil {
		return err
	}
	return happens()
}

// explain explains the state at a time, after the message with sequence last, and adds the requested
// projections.
func (a *explainer) explain(at int64, last uint64) (*membership.Explanation, error) {
	q := a.question
	if len(q.Then) > 0 {
		m, err := q.event()
		if err != nil {
			return nil, err
		}
		m.At, m.Seq = at, last+1
		if err := a.do(at, func() error { return a.run.Apply(m) }); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrThen, err)
		}
	}
	x, ok := a.run.Explain(q.Key, at, q.Audience)
	if !ok {
		return nil, actors.Absent(a.run.Rules(), q.Key, q.Audience)
	}
	if a.baseline != nil {
		a.run.Session(q.Key).Report(a.baseline)
		a.baseline.MarkUnknown(a.run.Rules(), &x)
	}
	if q.Would {
		var err error
		if x.Would, err = a.would(a.config, at, last); err != nil {
			return nil, err
		}
	}
	a.projecting = q.Ahead
	if a.course != nil {
		if err := a.course.Pass(max(at, q.Until)); err != nil {
			return nil, err
		}
		a.course.Tell(&x)
	}
	if q.Ahead {
		if err := a.run.Ahead(q.Key, func() bool { return len(a.ahead) == membership.AheadMax }); err != nil {
			return nil, err
		}
	}
	x.Ahead = a.ahead
	return &x, nil
}

// event converts q.Then to a message of the user.
func (q *Question) event() (dryrun.Message, error) {
	body := make(map[string]any)
	if err := json.Unmarshal(q.Then, &body); err != nil {
		return dryrun.Message{}, fmt.Errorf("%w: %w", ErrThen, err)
	}
	delete(body, "anonymousId")
	body["userId"] = q.Key
	m := dryrun.Message{Kind: rules.EventInput}
	if body["type"] == nil && body["event"] == nil && body["traits"] != nil {
		m.Kind = rules.TraitsInput
	}
	var err error
	m.Body, err = json.Marshal(body)
	return m, err
}
