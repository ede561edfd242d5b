package session

import (
	"strings"

	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Session is the whole state of one user, and its state machine. Despite its name it is not one browsing
// session: it lasts as long as the user is known. Only [Session.Step] applies messages to it. It is not safe for
// concurrent use.
type Session struct {
	key membership.UserKey

	// The settings, from [Config].
	idle       audience.Millis
	retention  audience.Millis
	noActivity *activity.Lists // nil if every event has always been activity
	linkCalls  bool
	without    Rule

	inBackfill bool // it belongs to a [Replay], in which links get no response
	lags       bool // see Lags

	header             // the position in the log, the recent messageIds, and the merged ids
	state  rules.State // the sessions, traits, conditions and memberships
}

// header is the small part of the state, which a step copies so that it can roll back. The evaluator rolls
// back the rest.
type header struct {
	set *rules.RuleSet // the active rule set, to which the indices in the state refer

	// at and seq are the position of the last applied input: its ingestion time and its sequence in the log.
	// Every input up to there has had its effect. Both are 0 for a new user.
	at  int64
	seq uint64

	lastMessageAt int64 // the ingestion time from which the retention counts; see [Session.LastRenewal]
	next          int64 // the earliest deadline that has not fired; membership.Never if there is none

	userID      string    // the last that a message carried, or ""
	anonymousID string    // likewise
	messageIDs  dedupRing // those of the latest events; an event that repeats one is a duplicate

	linked    *links              // nil if the key was never part of an identity merge, and remembers no grant
	wait      *mergeWait          // nil unless decisions are deferred
	imported  *rules.ImportLedger // see [rules.Evaluator.SetLedger]
	ownership *ownership          // nil unless the key owns an entity, or is owned
	record    *address.Record     // nil unless the key is an address with a refusal
}

// New returns the empty state of a key, to which a user's first event is applied like any other.
func New(key membership.UserKey, rs *rules.RuleSet, cfg Config) *Session {
	s := new(Session)
	s.Init(key, rs, cfg)
	return s
}

// Init initializes a zero Session like [New], for callers that allocate it themselves.
func (s *Session) Init(key membership.UserKey, rs *rules.RuleSet, cfg Config) {
	s.key = key
	s.set = rs
	s.next = membership.Never

	s.idle = cfg.validate().Idle
	s.retention = cfg.Forget
	s.linkCalls = cfg.LinkCalls
	s.without = cfg.Without
	if len(cfg.NoActivity) > 0 || len(cfg.NoActivityBefore) > 0 {
		s.noActivity = &activity.Lists{Earlier: cfg.NoActivityBefore, Current: cfg.NoActivity}
	}
}

// Key returns the user's key.
func (s *Session) Key() membership.UserKey { return s.key }

// Applied returns the ingestion time and sequence of the last applied input.
func (s *Session) Applied() (at int64, seq uint64) { return s.at, s.seq }

// Next returns the next deadline, membership.Never if there is none. See also [Session.Schedule].
func (s *Session) Next() int64 { return s.next }

// LastRenewal returns the ingestion time of the last event, trait update or transfer that renewed the user's
// retention, or 0.
func (s *Session) LastRenewal() int64 { return s.lastMessageAt }

// Rules returns the active rule set.
func (s *Session) Rules() *rules.RuleSet { return s.set }

// hasApplied reports whether the state already includes an input. That is so when a new owner reads the log again
// from its checkpoint, and the user's snapshot is newer than that.
func (s *Session) hasApplied(in *rules.Input) bool {
	if in.At != s.at {
		return in.At < s.at
	}
	return in.Seq <= s.seq && !in.Follows // an input that follows a message shares its position
}

// isAfter reports whether the last applied input has a later position than in.
func (s *Session) isAfter(in *rules.Input) bool {
	if in.At != s.at {
		return in.At < s.at
	}
	return in.Seq < s.seq
}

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
