// Package preset defines the contract between the delivery engine and the presets: the configuration of a
// destination, and the interface that writes a batch and classifies the response.
package preset

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/usher-audiences/usher"
)

// Sender writes transitions to one destination. It is safe for concurrent use
// and never retries. Nothing that it returns contains a secret.
type Sender interface {
	// Limits returns the bounds that the caller must keep.
	Limits() Limits
	// Encode maps a transition to its part of a request, without I/O. The id is
	// the idempotency key, usually t.ID(). An error is permanent.
	Encode(id string, t *usher.Transition) (Item, error)
	// Write sends a batch of 1 to Limits().Items items in one request.
	Write(ctx context.Context, batch []Item) Result
}

// InitialEncoder is a Sender whose receiver can tell history from news.
type InitialEncoder interface {
	// EncodeInitial is Encode for an entry that is older than its destination, and
	// is sent because of Config.FromMembers.
	EncodeInitial(id string, t *usher.Transition) (Item, error)
}

// UserEncoder is a Sender whose formulas can read the recipient's attributes.
type UserEncoder interface {
	// ReadsAttributes reports whether a formula does so.
	ReadsAttributes() bool
	// EncodeUntil is Encode with those attributes. Unless until is zero, the message should not arrive after it.
	EncodeUntil(id string, t *usher.Transition, user usher.Values, until time.Time) (Item, error)
}

// Limits are a destination's bounds.
type Limits struct {
	// Items is the most items in a batch, at least 1.
	Items int
	// Bytes bounds the sum of Item.Size in a batch; 0 means no bound. Encode
	// refuses an item that exceeds it alone.
	Bytes int
	// Rate is the most requests per second: Config.Rate, or else the vendor's
	// documented limit. 0 means no bound.
	Rate float64
	// RateOfItems is set if Rate counts items instead, which Config.Rate never does.
	RateOfItems bool
	// RetryWaitMin is the least time before a request that failed or was throttled is repeated.
	RetryWaitMin time.Duration
	// Spacing is set for a mirror whose receiver stores only a membership's state, and may apply requests in any
	// order unless they are this far apart.
	Spacing time.Duration
	// JoinsIdentities is set if the receiver merges anonymous IDs into users
	// itself, so that an anonymous ID's merge exit would remove the user.
	JoinsIdentities bool
}

// RequestRate returns the most requests per second if each has so many items. 0 means no bound.
func (l *Limits) RequestRate(items int) float64 {
	if l.RateOfItems {
		return l.Rate / float64(items)
	}
	return l.Rate
}

// Item is one encoded transition. It contains no secret.
type Item struct {
	ID   string
	Body []byte
	// Path and Header hold the mapped values of a request that carries one item.
	Path   map[string]string
	Header map[string]string
	// Parts, if set, replace Body: each is sent in a request of its own, as to each
	// of a user's devices. Only a Sender whose Limits.Items is 1 may set them.
	Parts []Part
}

// Part is the body for one address of an Item.
type Part struct {
	Address string
	Body    []byte
}

// Split returns an item for each request that i takes.
func (i Item) Split() []Item {
	if len(i.Parts) == 0 {
		return []Item{i}
	}
	items := make([]Item, len(i.Parts))
	for n, part := range i.Parts {
		items[n] = i
		items[n].Body, items[n].Parts = part.Body, nil
	}
	return items
}

// Size returns the bytes that the item adds to a batch, with its separator.
func (i Item) Size() int { return len(i.Body) + 1 }

// Outcome classifies the response to a request.
type Outcome string

// The outcomes.
const (
	// Delivered means that every item was accepted, except Result.Failed.
	Delivered Outcome = "delivered"
	// Retry means a temporary failure: a network error, a timeout, 408 or 5xx.
	Retry Outcome = "retry"
	// Throttled means that the receiver asks for a pause of Result.RetryAfter.
	Throttled Outcome = "throttled"
	// Blocked means that no item can succeed until an operator intervenes: 401, 403, a redirect, an unusable
	// secret or a refused address.
	Blocked Outcome = "blocked"
	// Rejected means that the receiver refuses this content. In a batch, one item
	// may be the cause.
	Rejected Outcome = "rejected"
	// Gone means that the endpoint was removed: 410 from an HTTP destination.
	Gone Outcome = "gone"
)

// Result is the classified response to one batch.
type Result struct {
	Outcome Outcome
	// Status is the HTTP status, or 0 if there was no response.
	Status int
	// Err explains every outcome but Delivered. Like the errors of Encode and in
	// Failed, it quotes no response body and no personal data, so it can be stored.
	Err error
	// Unregistered is set with Rejected if the item's address no longer exists, so
	// that no redrive could succeed.
	Unregistered bool
	// PerAddress is set with Throttled if the limit may be that of the item's address.
	PerAddress bool
	// RetryAfter is the pause that the receiver asked for, or 0.
	RetryAfter time.Duration
	// Failed has the items of a Delivered batch that were refused permanently,
	// by index.
	Failed map[int]error
	// Unsent is set with Retry if no connection was made.
	Unsent bool
}

// Undelivered reports whether item i of n was surely not accepted. A receiver may have accepted one before it failed
// with a 5xx other than 503, and if every item of a delivered batch has failed, it may not have said which one did.
func (r *Result) Undelivered(i, n int) bool {
	if r.Outcome == Delivered {
		return r.Failed[i] != nil && (n == 1 || len(r.Failed) < n)
	}
	return r.Outcome != Retry || r.Unsent || r.Status == http.StatusServiceUnavailable
}

// Classify returns the usual meaning of an HTTP status.
func Classify(status int) Outcome {
	switch {
	case status/100 == 2:
		return Delivered
	case status == http.StatusTooManyRequests:
		return Throttled
	case status == http.StatusUnauthorized, status == http.StatusForbidden,
		status == http.StatusProxyAuthRequired, status/100 == 3:
		return Blocked
	case status/100 == 4 && status != http.StatusRequestTimeout:
		return Rejected
	default:
		return Retry
	}
}

// RetryAfterMax bounds the pause that a receiver can ask for.
const RetryAfterMax = time.Hour

// RetryAfter reads a Retry-After header, in seconds or as a date. It returns 0
// if the header is missing, invalid or in the past.
func RetryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseFloat(header, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, RetryAfterMax.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), 0), RetryAfterMax)
	}
	return 0
}
