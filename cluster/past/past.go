// Package past explains a user's membership at a past time, projects it into the future without further
// events, and evaluates hypothetical events.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A past state is recomputed by replaying the user's messages from their partition's log under the rules that
// were active then. The user's trail has the positions of the latest messages, and periodic states if there
// are many, so the cost does not grow with other users' messages. If the trail is too short and the log too long to
// scan, the replay starts with the trail, and what it lacks is unknown.
package past

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// setsMax bounds the cache of rule sets.
	setsMax = 16
	// scanMax bounds the messages of a log that is scanned for those before a user's trail.
	scanMax = 50_000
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

	mu   sync.Mutex
	sets []*rules.RuleSet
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
	// SetAt returns Set with the rows of a revision. It is nil if Set reads no stored model.
	SetAt replay.RuleSets `json:"-"`
	// PlayMerged, if set, replays the user's merged ids, whose logged histories lack the state of Set's conditions.
	PlayMerged func(context.Context, *rules.RuleSet, *replay.Shared, map[membership.UserKey]bool) error `json:"-"`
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
		if x.Since != nil && projected.Since != nil { // the copy lacks the time of a merge
			projected.Since = new(max(*x.Since, *projected.Since))
		}
		projected.Partition, x = x.Partition, projected
	}
	x.Ahead, x.Would = projected.Ahead, projected.Would
	return x, r.logs.Name(ctx, nil, x)
}

func discardTransfer(membership.Position, []byte) {}

// Then explains a past time by replaying the log. The trail in now saves most of the reading.
func (r *Reader) Then(ctx context.Context, q *Question, now *actors.Inspection) (*membership.Explanation, error) {
	select {
	case r.reading <- struct{}{}:
		defer func() { <-r.reading }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	horizon, err := r.logs.Horizon(ctx, now.Partition)
	if err != nil {
		return nil, err
	}
	asked := min(q.At, cmp.Or(q.From, q.At))
	for _, saved := range slices.Backward(now.Known) {
		followed := saved.Seq+1 >= max(horizon.Seq, now.RecentSince) // by the log and the trail
		if q.Set == nil && saved.At <= asked && saved.Evaluation == rules.EvaluationVersion && followed {
			if x, err := r.fromSaved(ctx, q, now, &saved); !errors.Is(err, errSavedState) {
				return x, err
			}
			break
		}
	}
	return r.fromHorizon(ctx, q, now, horizon)
}

// errSavedState is returned if a saved state is unusable, or a later rule change needs earlier messages.
var errSavedState = errors.New("the replay cannot start from the saved state")

// read returns a user's messages after a sequence.
func (r *Reader) read(ctx context.Context, key membership.UserKey, now *actors.Inspection, after uint64) (*journal.Own, error) {
	own, err := r.logs.NewOwn(key, after, 0)
	if err == nil {
		err = r.logs.Follow(ctx, own, journal.Trail{Since: now.RecentSince, At: now.Recent, Read: now.Read, Merged: len(now.Linked) > 0})
	}
	if err == nil {
		err = r.logs.Read(ctx, own)
	}
	return own, err
}

func (r *Reader) fromSaved(ctx context.Context, q *Question, now *actors.Inspection, saved *actors.Known) (*membership.Explanation, error) {
	own, err := r.read(ctx, q.Key, now, saved.Seq)
	if err != nil {
		return nil, err
	}
	set, err := r.ruleSet(ctx, saved.Revision)
	if err != nil {
		return nil, err
	}
	s, err := session.Decode(q.Key, saved.State, set, r.config)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSavedState, err)
	}
	pl := replay.NewShared(false).NewPlayer(set, r.config, dryrun.Part{Number: own.Partition}, replay.Observer{})
	pl.Run.Restore(s)
	pl.Past = func(context.Context, int64, func(*replay.Message) error) error { return errSavedState }
	return r.play(ctx, q, pl, own)
}

func (r *Reader) fromHorizon(ctx context.Context, q *Question, now *actors.Inspection, horizon rules.Horizon) (*membership.Explanation, error) {
	after := uint64(0)
	if now.RecentSince > horizon.Seq && now.Read > horizon.Seq+scanMax {
		after = now.RecentSince - 1
	}
	own, err := r.read(ctx, q.Key, now, after)
	if err != nil {
		return nil, err
	}
	if after > 0 {
		horizon.At, horizon.Seq = cmp.Or(own.Begins, now.At+1), after+1
	}
	shared := replay.NewShared(q.Set != nil)
	set, err := r.prepare(ctx, q, shared, own.Each)
	if err != nil {
		return nil, err
	}
	pl := shared.NewPlayer(set, r.config, dryrun.Part{Number: own.Partition}, replay.Observer{})
	pl.Past = own.Each
	if now.Baseline != nil && replay.Older(now.RecentSince, now.Recent, horizon) {
		baseline, start := *now.Baseline, horizon
		baseline.Merged = len(now.Links) > 0 && now.Links[0].At < horizon.At
		if q.At < start.At {
			start.At, start.Seq = q.At+1, 0
		}
		pl.Seed(q.Key, &baseline, start)
	}
	x, err := r.play(ctx, q, pl, own)
	if errors.Is(err, actors.ErrAudience) && horizon.At > q.At {
		err = fmt.Errorf("%w; the user's retained log starts at %s", err, membership.FormatTime(horizon.At))
	}
	if err != nil {
		return nil, err
	}
	if horizon.Seq > 1 {
		x.Begins = &horizon.At
	}
	if baseline := shared.Baselines[q.Key]; baseline != nil {
		baseline.MarkUnknown(pl.Run.Rules(), x)
		addStored(q, x, now, horizon)
	}
	return x, nil
}

// addStored adds what the replay lacks but the user's present state has: an earlier link, and the start of a
// membership that has lasted.
func addStored(q *Question, x *membership.Explanation, now *actors.Inspection, horizon rules.Horizon) {
	for _, link := range slices.Backward(now.Links) {
		if x.SignedInAs == "" && link.At <= min(horizon.At, q.At) {
			x.SignedInAs = link.User
		}
	}
	for _, m := range now.Memberships {
		if x.Member && q.Set == nil && m.Audience == q.Audience && m.Since <= q.At {
			x.Since = &m.Since
			delete(x.UnknownFields, "since")
		}
	}
}

// prepare reads a user's identity merges, and returns the rule set that precedes their messages.
func (r *Reader) prepare(ctx context.Context, q *Question, shared *replay.Shared, messages replay.Source) (set *rules.RuleSet, err error) {
	set = q.Set
	if sets := r.ruleSets(q); sets != nil {
		if set, err = r.firstRuleSet(ctx, sets, messages); err != nil {
			return nil, err
		}
	}
	responses, err := shared.ReadMerges(ctx, set, messages)
	if err != nil || q.PlayMerged == nil {
		return set, err
	}
	senders := make(map[membership.UserKey]bool)
	for _, t := range responses {
		senders[t.From] = true
	}
	return set, q.PlayMerged(ctx, cmp.Or(q.Set, set), shared, senders)
}

// ruleSets returns the rule sets of a query's replay, or nil if its draft stays the same throughout.
func (r *Reader) ruleSets(q *Question) replay.RuleSets {
	if q.Set != nil {
		return q.SetAt
	}
	return r.ruleSet
}

// ruleSet returns the rule set of a revision, with its rows.
func (r *Reader) ruleSet(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	if set := cmp.Or(r.active(revision), r.cached(revision)); set != nil {
		return set, nil
	}
	_, set, err := r.definitions.BoundRuleSet(ctx, revision)
	if err != nil {
		return nil, err
	}
	if set.Rows() == nil && !set.IsLoad() { // the cache must not keep old tables in memory
		r.cache(set)
	}
	return set, nil
}

func (r *Reader) cached(revision uint64) *rules.RuleSet {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.sets, func(s *rules.RuleSet) bool { return s.Revision() == revision }); i >= 0 {
		return r.sets[i]
	}
	return nil
}

func (r *Reader) cache(set *rules.RuleSet) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.sets) == setsMax {
		r.sets = slices.Delete(r.sets, 0, 1)
	}
	r.sets = append(r.sets, set)
}

func (r *Reader) firstRuleSet(ctx context.Context, sets replay.RuleSets, messages replay.Source) (*rules.RuleSet, error) {
	revision, err := r.definitions.Newest(ctx)
	if err == nil {
		revision, err = messages.FirstRevision(ctx, revision)
	}
	if err != nil {
		return nil, err
	}
	return sets(ctx, revision)
}

// play applies a user's messages up to q.At, and explains that time.
func (r *Reader) play(ctx context.Context, q *Question, pl *replay.Player, own *journal.Own) (*membership.Explanation, error) {
	a, last := &explainer{question: q, config: r.config, run: pl.Run}, own.After
	if q.From > 0 {
		a.course = dryrun.NewCourse(a.run, q.Key, q.Audience, q.From)
	}
	pl.RuleSets = r.ruleSets(q)
	pl.Transition = a.onTransition
	pl.Before = func(_ *dryrun.Run, m *replay.Message) error {
		if m.At > q.At {
			return replay.ErrEnough
		}
		last = m.Seq
		return a.advance(m.At)
	}
	pl.After = func(_ *replay.Message, err error) error {
		if errors.As(err, new(*membership.Rejection)) { // a live partition also continues
			return nil
		}
		return err
	}
	if err := errors.Join(pl.Play(ctx, own.Each), a.advance(q.At)); err != nil {
		return nil, err
	}
	a.baseline = pl.Baselines[q.Key]
	x, err := a.explain(q.At, last)
	if err != nil {
		return nil, err
	}
	x.Partition = own.Partition
	return x, r.logs.Name(ctx, own, x)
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
		a.ahead = append(a.ahead, membership.Ahead{
			Audience: t.Audience, Shadow: t.Shadow, Type: t.Kind.String(), At: t.Position.At, Cause: t.Cause, Imported: t.Imported,
		})
	}
}

func (a *explainer) advance(to int64) error {
	if a.course != nil {
		return a.course.Pass(to)
	}
	return a.run.Advance(to)
}

// explain explains the state at a time, after the message with sequence last, and adds the requested
// projections.
func (a *explainer) explain(at int64, last uint64) (*membership.Explanation, error) {
	q := a.question
	if len(q.Then) > 0 {
		m, err := q.event(a.run.Session(q.Key))
		if err != nil {
			return nil, err
		}
		m.At, m.Seq = at, last+1
		if err := a.run.Apply(m); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrThen, err)
		}
		if a.baseline != nil {
			a.run.Session(q.Key).Report(a.baseline)
		}
	}
	x, ok := a.run.Explain(q.Key, at, q.Audience)
	if !ok {
		return nil, actors.Absent(a.run.Rules(), q.Key, q.Audience)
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

// event converts q.Then to a message of the user, whose state is s or nil.
func (q *Question) event(s *session.Session) (dryrun.Message, error) {
	body := make(map[string]any)
	if err := json.Unmarshal(q.Then, &body); err != nil {
		return dryrun.Message{}, fmt.Errorf("%w: %w", ErrThen, err)
	}
	if body == nil {
		return dryrun.Message{}, fmt.Errorf("%w: want an object, got null", ErrThen)
	}
	field := idField(body, s)
	delete(body, "anonymousId")
	body[field] = q.Key
	m := dryrun.Message{Kind: rules.EventInput}
	if body["type"] == nil && body["event"] == nil && body["traits"] != nil {
		m.Kind = rules.TraitsInput
	}
	var err error
	m.Body, err = json.Marshal(body)
	return m, err
}

// idField returns the field that names the key in a hypothetical message. A guest stays one, unless the message has
// a userId. A key without a state is a guest only if the message says so.
func idField(body map[string]any, s *session.Session) string {
	guest := body["anonymousId"] != nil
	if s != nil {
		guest = !s.Identified() && s.Entity() == nil
	}
	if guest && body["userId"] == nil {
		return "anonymousId"
	}
	return "userId"
}
