package destination

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules/audience"
)

// freshFor is how long after its arrival a mirror sends a transition without
// checking that its user was not erased.
const freshFor = 100 * time.Millisecond

// filter decides whether a transition is sent. Concurrent requests share it: once its engine runs, only gaps, zones
// and the atomic fields change.
type filter struct {
	cfg   *preset.Config
	rule  control.Rule
	reach *control.Reach
	joins bool // the receiver merges anonymous IDs into users
	read  reader
	ahead *readAhead // nil unless it is a worker group's
	// stateOnly is set if the receiver needs only a membership's last transition. See [preset.Limits.Spacing].
	stateOnly bool
	// keyFields are the carried fields by which a mirror's receiver finds a person, if not by ID.
	keyFields []string
	byID      bool // the receiver needs no exit when an address changes
	// barrier succeeds once a user's membership records are current, and returns the revision that they reflect. Only
	// triggers wait for it.
	barrier func(context.Context, CaughtUpRequest) (uint64, error)
	gaps    gapView  // as of the barrier's latest response
	rows    *rowGate // nil for a webhook
	// recipient reads the state of the user whom a trigger reaches, with their attributes if the map reads them.
	recipient  func(context.Context, RecipientRequest) (*Recipient, error)
	attributes bool
	outcomes   *outcomeLog // nil for a webhook
	// paused lets a trigger obey a pause, a skip or a campaign's edit that its node has yet to notice. It is nil for a
	// webhook, and for the redrive of a destination without a channel.
	paused func(context.Context) (bool, error)

	// readingOld is held while an old entry is read. The server reads its whole file, and stores nothing meanwhile.
	readingOld sync.Mutex

	zonesMu sync.Mutex
	zones   audience.Zones

	// scheduler is that of a campaign's current term, or nil.
	scheduler  atomic.Pointer[scheduler]
	readDenied atomic.Bool  // the credentials may not read single transitions, so a mirror sends unchecked
	skipUntil  atomic.Int64 // the switches' later SkipUntil in Unix milliseconds; 0 or less for none
}

// adapt notes what the receiver does with the transitions.
func (f *filter) adapt(limits preset.Limits) {
	f.joins = limits.JoinsIdentities
	f.stateOnly = limits.Spacing > 0
}

// verdict has one of send, skip and wait set.
type verdict struct {
	send *record
	to   *Recipient // of send, if it was read
	skip Skip
	wait time.Duration

	optedOut, incomplete bool // with skip, as in a [Recipient]

	until   time.Time         // with send, on a channel with hours: when the message may no longer be sent
	deferTo campaign.Deferral // with QuietHours
}

// onArrival returns the reason to skip a transition that needs no look-up.
func (f *filter) onArrival(r *record) Skip {
	switch {
	case f.ignores(r):
		return skipIgnored
	case f.unidentified(r):
		return SkipAnonymous
	case f.cfg.Mode == preset.Trigger:
		return f.ineligible(r)
	}
	return ""
}

// ignores reports whether a transition is of a kind that the destination never sends.
func (f *filter) ignores(r *record) bool {
	unnamedEntities := r.Scope != "" && f.cfg.Audience == usher.AllAudiences
	if !f.reads(r) || unnamedEntities {
		return true
	}
	exit := r.Type == usher.Exited
	changedValue := r.Cause == usher.CauseChanged
	if f.cfg.Mode == preset.Trigger {
		return exit || changedValue
	}
	return f.byID && exit && changedValue
}

// unidentified reports whether a transition lacks the identity that the destination needs.
func (f *filter) unidentified(r *record) bool {
	ownerDecides := f.cfg.Mode == preset.Trigger && r.Scope != "" // an entity's owner may have signed in since
	if f.cfg.KnownOnly && r.UserID == "" && !ownerDecides {
		return true
	}
	// The address and the history of a shared id are of different people.
	return r.Type == usher.Entered && sharedid.Only(r.UserID, string(r.Key))
}

// ineligible returns why an entry's cause or age rules out a trigger. On a channel with hours, withinHours decides
// on the ages that depend on the recipient's zone.
func (f *filter) ineligible(entry *record) Skip {
	switch {
	case entry.Cause == usher.CauseRuleChanged, f.rule.Precedes(entry.Audience, entry.Version): // rule 33
		return SkipRuleChanged
	case entry.Cause == usher.CauseReconciled:
		return SkipReconciled
	case entry.Imported:
		return SkipImported
	case f.precedesSkip(entry):
		return SkipDiscarded
	case f.cfg.MaxAge > 0 && time.Since(entry.morningOr(entry.At)) > f.cfg.Policy.AgeMax(f.cfg.MaxAge):
		return SkipExpired
	}
	return ""
}

func (f *filter) precedesSkip(r *record) bool {
	until := f.skipUntil.Load()
	return until > 0 && r.Type == usher.Entered && r.At.UnixMilli() <= until
}

func (d *delivery) fresh() bool {
	return time.Since(d.arrived) < freshFor || time.Since(d.seen) < freshFor
}

// refresh tries to spare a mirror's first attempt the read that only its age calls for.
func (f *filter) refresh(ctx context.Context, d *delivery) {
	readAnyway := f.cfg.Mode == preset.Trigger || f.cfg.RemoveErased || d.onlyCurrent || d.bodiless || d.failures > 0
	if f.ahead != nil && !readAnyway && !d.fresh() {
		d.seen = f.ahead.seen(ctx, d.seq)
	}
}

// needsRead reports whether beforeAttempt would read the stream.
func (f *filter) needsRead(d *delivery) bool {
	joinedExit := f.joins && d.isMerge(usher.Exited)
	if f.cfg.Mode == preset.Trigger || d.onlyCurrent || joinedExit {
		return true
	}
	if f.readDenied.Load() {
		return false
	}
	hasWaited := d.failures > 0 || !d.fresh()
	return hasWaited || f.cfg.RemoveErased || f.isKeyedExit(d) || f.precedesSkip(d.record)
}

// beforeAttempt decides on the current state of the membership record.
func (f *filter) beforeAttempt(ctx context.Context, d *delivery) (verdict, error) {
	if f.cfg.Mode == preset.Trigger {
		return f.beforeTrigger(ctx, d)
	}
	v, err := f.mirror(ctx, d)
	if errors.Is(err, errReadDenied) && !d.onlyCurrent {
		f.readDenied.Store(true)
		return verdict{send: d.record}, nil
	}
	return v, err
}

// beforeTrigger decides on a trigger's entry. It reads the switches last, before a verdict that cannot be undone
// (rule 40b).
func (f *filter) beforeTrigger(ctx context.Context, d *delivery) (verdict, error) {
	v, err := f.trigger(ctx, d)
	if errors.Is(err, errBehind) {
		waited := max(time.Since(d.arrived), recheckAfter)
		return verdict{wait: min(waited/4, retryWaitMin)}, nil
	}
	if err != nil {
		return v, err
	}
	dropsMessage := f.cfg.Channel != "" && v.skip != "" && !v.staysOpen()
	final := v.send != nil || dropsMessage
	if final && f.paused != nil {
		if paused, err := f.paused(ctx); err != nil || paused {
			return verdict{wait: retryWaitMin}, err
		}
	}
	return v, nil
}

// mirror sends a transition unless its user was erased, or a later one makes it wrong or needless.
func (f *filter) mirror(ctx context.Context, d *delivery) (verdict, error) {
	if d.isRemoval() {
		return f.removal(ctx, d)
	}
	last, erased, err := f.latest(ctx, d.record)
	if err != nil || erased {
		return verdict{skip: SkipErased}, err
	}
	superseded := last.seq != d.seq
	switch {
	case f.isKeyedExit(d):
		return f.keyedExit(ctx, d, last)
	case superseded && last.seq <= d.began: // a past membership (rule 37b)
		return verdict{skip: skipIgnored}, nil
	case superseded && (d.onlyCurrent || f.precedesSkip(d.record) || f.replaces(last, d.record)):
		return verdict{skip: SkipSuperseded}, nil
	case f.joins && d.isMerge(usher.Exited):
		return f.mergeExit(ctx, d)
	case f.joins && d.failures > 0 && last.isMerge(usher.Exited):
		// The user's own transitions may have been delivered meanwhile.
		return verdict{skip: SkipMerged}, nil
	}
	return verdict{send: d.record}, nil
}

// replaces reports whether a membership's last transition makes an earlier one needless (rule 35d). An anonymous
// user's exit may carry the address of a profile, which the last one is sure to reach only with the same values.
func (f *filter) replaces(last, r *record) bool {
	if !f.stateOnly {
		return false
	}
	if r.Type == usher.Entered || r.UserID != "" {
		return true
	}
	values := r.carried()
	sameProfile := last.UserID == "" && maps.EqualFunc(values, last.carried(), slices.Equal)
	return len(values) == 0 || sameProfile
}

// latest returns the last transition of r's membership record. A transition that
// is no longer stored was erased, unless enough later ones have displaced it.
func (f *filter) latest(ctx context.Context, r *record) (last *record, erased bool, err error) {
	last, err = f.read(ctx, query{Last: r.subject})
	if err != nil || last == nil {
		return nil, err == nil, err
	}
	if last.seq == r.seq || last.N >= r.N+gap.Kept {
		return last, false, nil
	}
	same, err := f.read(ctx, query{Seq: r.seq})
	return last, same == nil, err
}

// successor returns the first stored transition after r in its membership record, or nil. It goes back from the last
// one, because a search would hold the stream for every file in between.
func (f *filter) successor(ctx context.Context, r *record) (next *record, err error) {
	for q := (query{Last: r.subject}); ; q = (query{Seq: next.predecessor}) {
		found, err := f.read(ctx, q)
		if err != nil {
			return nil, err
		}
		if found == nil || found.subject != r.subject || found.seq <= r.seq {
			return next, nil
		}
		next = found
		if next.predecessor <= r.seq || next.predecessor >= next.seq {
			return next, nil
		}
	}
}

// trigger sends an entry if its membership still lasts. It returns errBehind while that may be about to change.
func (f *filter) trigger(ctx context.Context, d *delivery) (verdict, error) {
	if f.mayCancelDeferred(d.record) {
		return verdict{skip: skipIgnored}, f.cancelDeferred(ctx, d.record)
	}
	if delivered, err := d.deliveredEarlier(ctx); err != nil || delivered { // rule 38d
		return verdict{skip: skipIgnored}, err
	}
	if d.initial { // the destination was a mirror with from: members
		return verdict{skip: SkipRuleChanged}, nil
	}
	if skip := f.ineligible(d.record); skip != "" {
		return verdict{skip: skip}, nil
	}
	if f.heldUntil(d).After(time.Now()) { // rule 38b
		return verdict{}, errBehind
	}
	if d.isMerge(usher.Entered) && d.UserID != "" {
		if v, err := f.mergeEntry(ctx, d); err != nil || v.send == nil {
			return v, err
		}
	}
	return f.followMembership(ctx, d)
}

// followMembership decides on the entry that now stands for d's membership, which is usually d's own. It passes the
// barrier before each read of a membership record (rule 38a).
func (f *filter) followMembership(ctx context.Context, d *delivery) (verdict, error) {
	entry := d.record
	for range mergeChainMax + gap.Kept { // each merge and each changed value is a step
		revision, err := f.caughtUp(ctx, entry)
		if err != nil {
			return verdict{}, err
		}
		last, erased, err := f.latest(ctx, entry)
		switch {
		case err != nil || erased:
			return verdict{skip: SkipErased}, err
		case last.seq == entry.seq:
			if until, _ := f.gapWait(d); until.After(time.Now()) { // the barrier has just reported a gap
				return verdict{}, errBehind
			}
			return f.addressed(ctx, d, entry, revision)
		}
		v, err := f.continuation(ctx, d, entry)
		if err != nil || v.send == nil {
			return v, err
		}
		entry = v.send
	}
	return verdict{skip: SkipLeft}, nil
}
