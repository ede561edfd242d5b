package session

import (
	"strings"

	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// idleDefault is the default of Config.Idle.
const idleDefault audience.Millis = 30 * 60 * 1000

// Config holds the installation's settings for every user. The zero value is usable.
type Config struct {
	Idle audience.Millis // session timeout, from the last activity; default 30 minutes
	// Forget is the retention of an inactive user's state; 0 means unlimited. See [Session.Silent]. Every
	// caller that steps a key must use the same value.
	Forget audience.Millis
	// NoActivity names events that neither start nor extend a session, such as a background tab's heartbeat.
	// "Tab *" matches every name with that prefix. The events still count in conditions.
	NoActivity []string
	// NoActivityBefore replaces NoActivity for the events that were ingested before it changed.
	NoActivityBefore []activity.Period
	// LinkCalls makes every call with both a user id and an anonymous id merge them, not only identify and
	// alias.
	LinkCalls bool

	// Without disables rules of the merge protocol. Only the simulation sets it, to show that each rule is
	// necessary.
	Without Rule
}

func (c Config) validate() Config {
	if c.Idle <= 0 {
		c.Idle = idleDefault
	}
	return c
}

// Output is the result of one step.
type Output struct {
	// Transitions are in position order. The caller may retain them.
	Transitions []membership.Transition
	// HeldOut are the transitions of audiences from which the user is held out. They have no
	// data and take no place in the order of positions. They must not be stored or delivered.
	HeldOut []membership.Transition
	// Transfers must be appended to their recipients' logs, in this order.
	Transfers []rules.EncodedTransfer
	// Left describes the part of the input that was rejected, such as data beyond a limit or a refused merge.
	// The rest was applied. It is nil if everything was.
	Left      *membership.Rejection
	Order     int   // of the next transition at the message's position, for a transfer that follows
	Next      int64 // next deadline, membership.Never if none
	Skipped   bool  // the input was at or before the applied position; nothing changed
	Duplicate bool  // the event's messageId or dedupId was seen before, so only time passed
	Anew      bool  // with a retention: the key was unknown, or expired before the input
	Expired   int64 // when an anonymous visitor expired before the input; 0 if none did
	Uncopied  int   // entities that got no copy of the event, because it lacks their id
	Erase     bool  // the key is an entity whose owner was erased, and must be erased too
	// Ignored describes the trait values that their source may not set, or is nil. The input was valid.
	Ignored *membership.Rejection
}

// Session is the state of one user, and its state machine. It is not safe for concurrent use.
type Session struct {
	key       membership.UserKey
	idle      audience.Millis
	retention audience.Millis
	// noActivity is nil if every event has always been activity.
	noActivity *activity.Lists
	linkCalls  bool
	without    Rule
	inBackfill bool // it belongs to a [Replay], in which links get no response
	lags       bool // see Lags
	header
	state rules.State
}

// header is the small part of the state, which a step copies so that it can roll back. The evaluator rolls
// back the rest.
type header struct {
	set           *rules.RuleSet
	at            int64 // of the last applied input
	seq           uint64
	lastMessageAt int64 // ingestion time of the last event or trait update
	next          int64
	userID        string // as last seen
	anonymousID   string
	messageIDs    dedupRing
	linked        *links     // nil if the key was never part of an identity merge, and remembers no grant
	wait          *mergeWait // nil unless decisions are deferred
	imported      *rules.ImportLedger
	ownership     *ownership      // nil unless the key owns an entity, or is owned
	record        *address.Record // nil unless the key is an address with a refusal
}

// New returns the empty state of a key.
func New(key membership.UserKey, rs *rules.RuleSet, cfg Config) *Session {
	s := new(Session)
	s.Init(key, rs, cfg)
	return s
}

// Init initializes a zero Session like [New], for callers that allocate it themselves.
func (s *Session) Init(key membership.UserKey, rs *rules.RuleSet, cfg Config) {
	s.key, s.idle, s.retention = key, cfg.validate().Idle, cfg.Forget
	s.linkCalls, s.without = cfg.LinkCalls, cfg.Without
	if len(cfg.NoActivity) > 0 || len(cfg.NoActivityBefore) > 0 {
		s.noActivity = &activity.Lists{Earlier: cfg.NoActivityBefore, Current: cfg.NoActivity}
	}
	s.set, s.next = rs, membership.Never
}

// Key returns the user's key.
func (s *Session) Key() membership.UserKey { return s.key }

// Applied returns the ingestion time and sequence of the last applied input.
func (s *Session) Applied() (at int64, seq uint64) { return s.at, s.seq }

// Next returns the next deadline, membership.Never if there is none. See also [Session.Schedule].
func (s *Session) Next() int64 { return s.next }

// Heard returns the ingestion time of the last event or trait update, or 0 if there was none.
func (s *Session) Heard() int64 { return s.lastMessageAt }

// Rules returns the active rule set.
func (s *Session) Rules() *rules.RuleSet { return s.set }

// recordIDs records the ids that a message carries.
func (s *Session) recordIDs(userID, anonymousID string) {
	if userID != "" && userID != s.userID {
		s.userID = s.cloneID(userID)
	}
	if anonymousID != "" && anonymousID != s.anonymousID {
		s.anonymousID = s.cloneID(anonymousID)
	}
}

// cloneID returns a copy of id that does not keep the message's body alive. It reuses an equal string of the
// state if there is one; the user id is usually the key.
func (s *Session) cloneID(id string) string {
	for _, held := range [...]string{string(s.key), s.userID, s.anonymousID} {
		if id == held {
			return held
		}
	}
	return strings.Clone(id)
}

// Copy returns an independent copy of the state, which can be stepped without affecting s.
func (s *Session) Copy() (*Session, error) {
	cfg := Config{Idle: s.idle, Forget: s.retention, LinkCalls: s.linkCalls, Without: s.without}
	if s.noActivity != nil {
		cfg.NoActivity, cfg.NoActivityBefore = s.noActivity.Current, s.noActivity.Earlier
	}
	return Decode(s.key, s.Encode(nil), s.set, cfg)
}
