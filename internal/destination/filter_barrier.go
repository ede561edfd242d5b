package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// SubjectCaughtUp is where a trigger asks whether a user's stored transitions reflect
// everything that is in the log now.
const SubjectCaughtUp = subject.LookupPrefix + "caught-up"

// CaughtUpRequest is a request on [SubjectCaughtUp].
type CaughtUpRequest struct {
	Key usher.UserKey `json:"key"`
	// Anonymous also checks the other partitions, whose logs may merge the key into a user or hold an entity's events.
	Anonymous bool `json:"anonymous,omitempty"`
	// Revision, if set, is a revision of the definitions that must be active in the key's partition.
	Revision uint64 `json:"revision,omitempty"`
}

// CaughtUp is the response on [SubjectCaughtUp].
type CaughtUp struct {
	Behind     Behind `json:"behind,omitempty"` // empty if nothing is
	Partitions int    `json:"partitions"`
	// Revision is set if nothing is behind. It is the newest revision whose edits all apply to the key.
	Revision uint64 `json:"revision,omitempty"`
	// Gaps is set if nothing is behind, but entries that came from a wait may have to wait longer.
	Gaps *intake.State `json:"gaps,omitempty"`
}

// Behind names the stage that has not caught up.
type Behind string

// The stages that can be behind.
const (
	BehindUser      Behind = "user"
	BehindPartition Behind = "partition"
	BehindOthers    Behind = "others" // some partition, for an anonymous user
)

const (
	// caughtUpTimeout exceeds a node's two waits: for all partitions, and for the user's.
	caughtUpTimeout = 2500 * time.Millisecond
	// recheckAfter is the least time between two requests about something that is behind.
	recheckAfter = 100 * time.Millisecond

	// These scopes are no partitions.
	scopeAnonymous = -1
	scopeAll       = -2
)

// errBehind means that a membership record may be about to change.
var errBehind = errors.New("the user's partition has not caught up with its log")

// barrier holds a trigger back until the user's membership record is current (rule 38a). While a partition is behind,
// one of its users at a time is checked, so that the others do not occupy the destination's requests.
type barrier struct {
	nc   *nats.Conn
	log  *slog.Logger
	gaps *gapView

	mu         sync.Mutex // guards the fields below; it is not held during a request
	denied     bool       // the credentials may not ask, so every entry passes
	partitions int        // 0 before the first response
	// closed has the partitions and other scopes that were behind at their last check, each with the time of its next.
	closed map[int]time.Time
}

func newBarrier(nc *nats.Conn, log *slog.Logger, gaps *gapView) *barrier {
	return &barrier{nc: nc, log: log, gaps: gaps, closed: make(map[int]time.Time)}
}

// pass returns [CaughtUp.Revision] if the user's stored transitions reflect the log as it is now, and else
// errBehind or the reason why that is unknown.
func (b *barrier) pass(ctx context.Context, r CaughtUpRequest) (uint64, error) {
	token, err := subject.Encode(string(r.Key))
	if err != nil {
		return 0, nil // such a key has no log; its transition is unreadable
	}
	if ask, err := b.admit(token, r.Anonymous); !ask {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, caughtUpTimeout)
	defer cancel()
	response, err := natslink.Resend(ctx, func(ctx context.Context) (response CaughtUp, err error) {
		err = askNode(ctx, b.nc, SubjectCaughtUp, r, &response)
		return response, err
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		return 0, b.failed(err)
	}
	b.partitions = response.Partitions
	for _, scope := range b.scopes(token, r.Anonymous) {
		b.updateScope(scope, response.Behind)
	}
	if response.Behind != "" {
		return 0, errBehind
	}
	b.gaps.observe(response.Gaps)
	return response.Revision, nil
}

// updateScope opens or closes a scope after a response. The caller holds b.mu.
func (b *barrier) updateScope(scope int, behind Behind) {
	isPartition := scope >= 0
	switch {
	case isPartition && behind == BehindPartition, scope == scopeAnonymous && behind == BehindOthers:
		b.closed[scope] = time.Now().Add(recheckAfter)
	case isPartition && behind == BehindOthers: // it was not checked, so the next user may do so
		if _, closed := b.closed[scope]; closed {
			b.closed[scope] = time.Now()
		}
	default:
		delete(b.closed, scope)
	}
}

// scopes returns what a user depends on. The caller holds b.mu.
func (b *barrier) scopes(token subject.Token, anonymous bool) []int {
	scopes := []int{scopeAll}
	if anonymous {
		scopes = append(scopes, scopeAnonymous)
	}
	if b.partitions > 0 {
		scopes = append(scopes, subject.Partition(token, b.partitions))
	}
	return scopes
}

// admit reports whether to ask a node. If not, the error is the result of pass.
func (b *barrier) admit(token subject.Token, anonymous bool) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.denied {
		return false, nil
	}
	now := time.Now()
	scopes := b.scopes(token, anonymous)
	for _, scope := range scopes {
		if now.Before(b.closed[scope]) {
			return false, errBehind
		}
	}
	for _, scope := range scopes {
		if _, closed := b.closed[scope]; closed {
			b.closed[scope] = now.Add(caughtUpTimeout) // the other users wait for this response
		}
	}
	return true, nil
}

// failed accounts for a request without a usable response. The caller holds b.mu.
func (b *barrier) failed(err error) error {
	if natslink.Denial(b.nc, SubjectCaughtUp) == nil {
		b.closed[scopeAll] = time.Now().Add(recheckAfter)
		return fmt.Errorf("the trigger waits until a node confirms that the log is processed: %w", err)
	}
	if !b.denied {
		b.log.Warn("triggers may reach users whose exit is still in a backlog: "+
			"permit the subject, as deploy/nats/users.conf does, and restart", "subject", SubjectCaughtUp)
	}
	b.denied = true
	return nil
}

// statusError is a node's error response. It leaves out the text, which may quote the key.
type statusError int

func (e statusError) Error() string { return fmt.Sprint("status ", int(e)) }

// askNode sends a trigger's request to any node.
func askNode(ctx context.Context, nc *nats.Conn, to string, request, response any) error {
	body, _ := json.Marshal(request) // it has no value that can fail
	ctx, cancel := context.WithTimeout(ctx, caughtUpTimeout)
	defer cancel()
	m, err := nc.RequestWithContext(ctx, to, body)
	if err != nil {
		return err
	}
	if code := m.Header.Get(micro.ErrorCodeHeader); code != "" {
		status, _ := strconv.Atoi(code) // 0 if it is no number
		return statusError(status)
	}
	return json.Unmarshal(m.Data, response)
}
