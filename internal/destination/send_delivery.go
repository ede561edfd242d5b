package destination

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/campaign"
)

// record is a stored transition. Only the fields that scheduling needs are
// decoded, because a destination holds many records in memory.
type record struct {
	summary
	subject     string
	seq         uint64
	predecessor uint64 // sequence of the previous transition on the subject, or 0
	stored      time.Time
	data        []byte
	entry       *record           // whose address this exit was given, or nil
	deferral    campaign.Deferral // from the outcome log, if the entry has waited there
}

type summary struct {
	Type        usher.TransitionType `json:"type"`
	Audience    usher.AudienceKey    `json:"audience"`
	Version     uint64               `json:"version"`
	Key         usher.UserKey        `json:"key"`
	Scope       string               `json:"scope"`
	UserID      string               `json:"userId"`
	AnonymousID string               `json:"anonymousId"`
	N           uint64               `json:"n"`
	At          time.Time            `json:"at"`
	ExpiresAt   time.Time            `json:"expiresAt"` // zero for never
	Cause       usher.Cause          `json:"cause"`
	MergedWith  usher.UserKey        `json:"mergedWith"`
	Imported    bool                 `json:"imported"`
}

func newRecord(subject string, seq uint64, stored time.Time, header nats.Header, data []byte) (*record, error) {
	r := &record{subject: subject, seq: seq, stored: stored, data: data}
	r.predecessor, _ = strconv.ParseUint(header.Get(nats.ExpectedLastSubjSeqHdr), 10, 64) // 0 if absent
	if err := json.Unmarshal(data, &r.summary); err != nil {
		return r, fmt.Errorf("decode transition %d: %w", seq, err)
	}
	return r, nil
}

func (r *record) transition() (*usher.Transition, error) {
	t := new(usher.Transition)
	return t, t.UnmarshalJSON(r.data)
}

// transitionAs returns the transition with another id in its JSON.
func (r *record) transitionAs(id string) (*usher.Transition, error) {
	t, err := r.transition()
	if err != nil {
		return nil, err
	}
	wire, err := t.MarshalJSON()
	if err != nil {
		return nil, err
	}
	return t, t.UnmarshalJSON(bytes.Replace(wire, []byte(t.ID()), []byte(id), 1))
}

// isMerge reports whether an identity merge caused a transition of this type.
func (r *record) isMerge(kind usher.TransitionType) bool {
	return r.Type == kind && r.Cause == usher.CauseMerge && r.MergedWith != ""
}

// delivery is a transition on its way to the destination. While it is in a
// request, only that request's goroutine changes it.
type delivery struct {
	*record
	reply   string // where to acknowledge it
	arrived time.Time
	size    int               // of data
	seen    time.Time         // when a read-ahead last found it stored
	trace   map[string]string // the headers that a worker gets
	// bodiless is set if data is only there during a request, to save memory.
	bodiless bool
	// onlyCurrent skips the transition if a later one exists, which may have been
	// delivered already.
	onlyCurrent bool
	// initial is set if the transition is older than its destination.
	initial bool
	// began is the subscription's, if initial is set. It is 0 in a redrive.
	began uint64
	// earlier is its term's, until a trigger has found it undelivered. It is nil unless it comes from the consumer.
	earlier *earlierOutcomes
	// gathered is set once it has passed a check. An initial entry waits for a full batch only then.
	gathered bool
	// reopened is set for the retry of an open entry, which is acknowledged already.
	reopened *openEntry
	// inPlaceOf is the guest's entry that a campaign sends this one for, or nil.
	inPlaceOf *record
	// guestEntered is the time of the guest's entry that this one continues, from which its age counts, or zero.
	guestEntered time.Time

	waitingSince time.Time // for the other half of an identity merge
	busy         bool      // in a request
	overran      bool      // a worker was silent for ack_wait
	failures     int
	attempts     int // the failures that count towards the limit
	throttles    int
	// successesBefore is the breaker's count of successes at the first failure.
	successesBefore uint64
	due             time.Time
	gap             gapHold

	parts  *parts // nil unless it takes several requests
	unused *Slot  // that the current attempt has taken
	// unregister is the current attempt's [Recipient.Unregister].
	unregister func(context.Context, string) error
}

// identity returns the transition whose ID the delivery has.
func (d *delivery) identity() *record { return cmp.Or(d.inPlaceOf, d.record) }

// acknowledged reports whether the delivery comes from the outcome log, and not from a consumer.
func (d *delivery) acknowledged() bool { return d.reopened != nil || d.wasDeferred() }

// Skip is the reason why a transition was not sent.
type Skip string

// The reasons.
const (
	SkipAnonymous   Skip = "anonymous"    // the destination takes known users only, or strangers share the id
	SkipLeft        Skip = "left"         // the user left before the trigger was sent
	SkipErased      Skip = "erased"       // the user was erased
	SkipExpired     Skip = "expired"      // max_age passed
	SkipRuleChanged Skip = "rule_changed" // a definition change caused the entry
	SkipReconciled  Skip = "reconciled"   // a repair caused the entry
	SkipImported    Skip = "imported"     // an old event caused the entry
	SkipMerged      Skip = "merged"       // the membership continues under another ID
	SkipSuperseded  Skip = "superseded"   // a later transition exists
	SkipDiscarded   Skip = "discarded"    // an operator skipped the entries up to some time

	SkipNotRequiredMember Skip = "not_required_member" // the recipient is not in the audience that require names

	SkipNoAddress    = Skip(campaign.SkipNoAddress)    // the entry lacks its mapped address
	SkipBadAddress   = Skip(campaign.SkipBadAddress)   // the channel's vendor cannot use the address
	SkipUnregistered = Skip(campaign.SkipUnregistered) // the receiver says that the address no longer exists
	SkipSuppressed   = Skip(campaign.SkipSuppressed)   // the address is blocked on every channel
	SkipNoConsent    = Skip(campaign.SkipNoConsent)    // the recipient has not granted the channel's consent
	SkipExcluded     = Skip(campaign.SkipExcluded)     // the recipient is in the channel's exclusion
	SkipLimitReached = Skip(campaign.SkipLimitReached) // the recipient has had as many messages as the channel allows

	SkipDuplicateAddress = Skip(campaign.SkipDuplicateAddress) // the announcement goes to that address under another ID

	// QuietHours defers a message until its channel's hours. It is reported as pending, and not counted as a skip.
	QuietHours Skip = "quiet_hours"

	// skipIgnored is for transitions that the destination never sends. It is not counted.
	skipIgnored Skip = "ignored"
	// skipSignedIn closes a guest's open entry, which keeps its reason: the user's entry takes its place.
	skipSignedIn Skip = "signed_in"
)

// Skips returns every reason that is counted.
func Skips() []Skip {
	return []Skip{
		SkipAnonymous, SkipLeft, SkipErased, SkipExpired, SkipRuleChanged, SkipReconciled, SkipImported, SkipMerged, SkipSuperseded,
		SkipNoAddress, SkipUnregistered, SkipDiscarded, SkipNotRequiredMember, SkipNoConsent, SkipExcluded, SkipLimitReached,
		SkipBadAddress, SkipSuppressed, SkipDuplicateAddress,
	}
}

// unreachable reports whether a sign-in may end the reason.
func (s Skip) unreachable() bool {
	return s == SkipNoAddress || s == SkipBadAddress || s == SkipNoConsent || s == SkipNotRequiredMember
}

// outcome is the end of a delivery: it was skipped, failed for good, or else delivered.
type outcome struct {
	*delivery
	skip Skip
	// openFor is for how many milliseconds after its time a skipped entry stays open, or 0.
	openFor int64
	deferTo campaign.Deferral // with QuietHours
	// failure is stored with the dead letter, where erasure cannot reach it. It
	// must not quote the transition or the response.
	failure string
	err     error
}

// callTimeout bounds one request to NATS.
const callTimeout = 5 * time.Second

// errReadDenied means that the credentials may not read single transitions.
var errReadDenied = errors.New("not permitted to publish to " + leader.Prefix + subject.StreamTransitions)

// query selects one stored transition.
type query = leader.Query

// reader returns a stored transition, or nil if there is none.
type reader func(context.Context, query) (*record, error)

func streamReader(nc *nats.Conn) reader {
	return func(ctx context.Context, q query) (*record, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		m, err := leader.Get(ctx, nc, subject.StreamTransitions, q)
		if err != nil {
			if leader.Denied(nc, subject.StreamTransitions) {
				err = errReadDenied
			}
			return nil, fmt.Errorf("read a membership record: %w", err)
		}
		return recordOf(m), nil
	}
}

// recordOf converts a message, which may be nil. An unreadable one still supersedes the earlier ones, and fails when it
// is sent.
func recordOf(m *leader.Message) *record {
	if m == nil {
		return nil
	}
	r, _ := newRecord(m.Subject, m.Seq, m.Time, m.Header(), m.Data)
	return r
}
