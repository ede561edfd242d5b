package usher

import (
	"errors"
	"fmt"
)

// Most of these errors are returned wrapped; match them with [errors.Is].
var (
	// ErrConnect is returned by [Connect] when no server accepts the connection.
	ErrConnect = errors.New("cannot connect to NATS")
	// ErrClosed is returned by calls that are made or still pending after [Client.Close], and by a [Watcher]
	// that was stopped.
	ErrClosed = errors.New("the client is closed")
	// ErrNoKey is returned when a user key is empty or too long, or an event has neither a UserID nor an
	// AnonymousID. When publishing, placeholder ids count as missing; see [WithPlaceholderIDs].
	ErrNoKey = errors.New("no valid user id or anonymous id")
	// ErrEvent is returned for an event that cannot be encoded as JSON, has an unknown type, or is a track
	// call without an event name.
	ErrEvent = errors.New("not a valid event")
	// ErrTooLarge is returned for a message of more than [MessageMax] bytes.
	ErrTooLarge = errors.New("the message is larger than 32 KB")
	// ErrNotStored is returned when the log did not acknowledge a message in time. The outcome is unknown:
	// the message may have been stored. It is safe to publish an event again if the caller set
	// [Event.MessageID] and reuses it.
	ErrNotStored = errors.New("the log did not acknowledge the message in time")
	// ErrNoProfile is returned by [Client.PublishAndProfile] when only the lookup failed. Do not publish the
	// event again.
	ErrNoProfile = errors.New("the event is stored, but the profile could not be read")
	// ErrStale is returned by [MemberSet.Err] from a fault, such as a lost connection, until the set is reloaded.
	ErrStale = errors.New("the member set may be out of date")
	// ErrNotInstalled is returned when the NATS server is reachable but Usher is not: its streams are
	// missing, or no node responds to a query.
	ErrNotInstalled = errors.New("this NATS server has no Usher installation (is `usher serve` running on it?)")
	// ErrAudience is returned for a malformed audience key.
	ErrAudience = errors.New("invalid audience key: use lower-case letters, digits and dashes")
	// ErrNoAudience is returned when no audience has the given key.
	ErrNoAudience = errors.New("there is no such audience")
	// ErrScope is returned when a key cannot be a member of an audience, because one is a user's and the
	// other an entity's, or they belong to different entities. An entity's key is as in "account:acme".
	ErrScope = errors.New("wrong scope")
	// ErrConsumerName is returned for a malformed consumer name.
	ErrConsumerName = errors.New("invalid consumer name: use 1 to 64 letters, digits and dashes")
	// ErrPark marks a permanent failure. If the handler of [Client.Consume] or [Client.Work] returns an error
	// that wraps ErrPark, the transition is dead-lettered without retries.
	ErrPark = errors.New("parked")
	// ErrBehind is returned by a [Watcher] whose buffer overflowed, so that transitions were dropped. It is
	// returned once per overflow, and the watcher remains usable.
	ErrBehind = errors.New("the watcher read too slowly; transitions were dropped")
	// ErrUnreadable is returned for a message that this version cannot decode as a transition. A [Watcher]
	// remains usable after it.
	ErrUnreadable = errors.New("not a transition that this version can read")
)

// FlushError is returned by [Client.Flush] when asynchronous messages failed. [errors.Is] matches it against
// each error in Errs.
type FlushError struct {
	// Failed is the number of messages that failed.
	Failed int
	// Errs holds the errors of the first few messages. It is never empty.
	Errs []error
}

// Error returns the count and the first error.
func (e *FlushError) Error() string {
	return fmt.Sprintf("%d messages were not stored; the first: %v", e.Failed, e.Errs[0])
}

// Unwrap returns the errors of the first few messages.
func (e *FlushError) Unwrap() []error { return e.Errs }
