package syncs

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// recordKind names the records, one for each sync, in the definitions bucket.
const recordKind = "sync-run"

// record holds a sync's queued request, its lease and its last run.
type record struct {
	// State is the id of the sync's state. A record with another id is of a deleted sync
	// that had the same name.
	State string `json:"state"`

	Request *RunOptions `json:"request,omitempty"`
	// RequestVersion is the version of the document for which Request was made. Only a model's sync has it.
	RequestVersion uint64 `json:"requestVersion,omitempty"`
	// Requested counts the requests, and Served those that a finished run has covered.
	Requested uint64 `json:"requested,omitempty"`
	Served    uint64 `json:"served,omitempty"`

	Lease *lease `json:"lease,omitempty"`

	Version     uint64    `json:"version,omitempty"` // of the document that ran last
	Ended       time.Time `json:"ended,omitzero"`
	LastRun     *Run      `json:"lastRun,omitempty"`
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	Failures    int       `json:"failures,omitempty"`
	// FullRun is how long the last successful full run took.
	FullRun time.Duration `json:"fullRun,omitempty"`
}

// lease is a node's claim to a run.
type lease struct {
	Token   string     `json:"token"`
	Node    string     `json:"node"`
	Expires time.Time  `json:"expires"` // by the servers' clock
	Version uint64     `json:"version"`
	Options RunOptions `json:"options"`
	Serves  uint64     `json:"serves,omitempty"`
	// Takeovers counts the leases that expired in a row before this one.
	Takeovers int `json:"takeovers,omitempty"`
	// Released is set by a node that has stopped the run in good order.
	Released bool `json:"released,omitempty"`
}

// resume continues the unfinished run of an earlier lease. Accept and announce hold only for the version of
// the document for which they were given.
func (l *lease) resume(earlier *lease) {
	l.Options = earlier.Options
	l.Options.Accept = l.Options.Accept && earlier.Version == l.Version
	l.Options.Announce = l.Options.Announce && l.Options.Accept
	if !earlier.Released {
		l.Takeovers = earlier.Takeovers + 1
	}
}

// stateID survives edits of the document, but not its deletion.
func (s *stored) stateID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", s.Name, s.Created.UnixNano()))
	return fmt.Sprintf("%x", sum[:8])
}

// own returns r if it belongs to the sync, and otherwise an empty record.
func (s *stored) own(r *record) *record {
	if id := s.stateID(); r == nil || r.State != id {
		return &record{State: id}
	}
	return r
}

func decodeRecord(data []byte) *record {
	r := new(record)
	if json.Unmarshal(data, r) != nil { // missing or damaged: only the history of runs is lost
		return nil
	}
	return r
}

func (s *Service) records(ctx context.Context) (map[string]*record, error) {
	byName := make(map[string]*record)
	err := s.conn.Records(recordKind).Each(ctx, func(name string, data []byte) error {
		byName[name] = decodeRecord(data)
		return nil
	})
	return byName, err
}

// edit changes a sync's record with compare-and-set, and returns the stored one. An error of
// change leaves it as it is.
func (s *Service) edit(ctx context.Context, sync *stored, change func(*record) error) (*record, error) {
	for records := s.conn.Records(recordKind); ; {
		current, err := records.Get(ctx, sync.Name)
		if err != nil {
			return nil, err
		}
		r := sync.own(decodeRecord(current.Data))
		if err := change(r); err != nil {
			return nil, err
		}
		if _, err = records.SwapJSON(ctx, sync.Name, r, current.Revision); !errors.Is(err, bus.ErrRecordChanged) {
			return r, err
		}
	}
}
