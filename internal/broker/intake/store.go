package intake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// The record is in a bucket that backups leave out, and whose readers ignore keys that are no numbers.
const (
	recordStream  = "KV_" + subject.BucketPartitions
	recordSubject = "$KV." + subject.BucketPartitions + ".intake"
)

// ErrNoForwarder means that the nodes remember no forwarder of a name.
var ErrNoForwarder = errors.New("no such forwarder")

// load returns the stored record, which is nil if it is missing or invalid.
func load(ctx context.Context, js jetstream.JetStream) (r *record, revision uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := natslink.Resend(ctx, func(ctx context.Context) (*leader.Message, error) {
		return leader.Get(ctx, js.Conn(), recordStream, leader.Query{Last: recordSubject})
	})
	if err != nil || m == nil {
		return nil, 0, err
	}
	if json.Unmarshal(m.Data, &r) != nil {
		r = nil
	}
	return r, m.Seq, nil
}

// store replaces the record if it still has a revision.
func store(ctx context.Context, js jetstream.JetStream, r *record, revision uint64) error {
	data, _ := json.Marshal(r)                          // it has no value that can fail
	ctx, cancel := context.WithTimeout(ctx, renewEvery) // the next read finds a write that took longer
	defer cancel()
	_, err := js.Publish(ctx, recordSubject, data, jetstream.WithExpectLastSequencePerSubject(revision))
	return err
}

// Read returns the gaps for a report, with an operator's permissions. It knows of none while the record is unreadable
// or no node renews it, which a report shows in other ways.
func Read(ctx context.Context, js jetstream.JetStream, now time.Time) *State {
	ctx, cancel := context.WithTimeout(ctx, renewEvery)
	defer cancel()
	r, _, _ := load(ctx, js) // nil after an error
	if r == nil || r.stale(now) {
		return &State{Now: now}
	}
	return r.state(now)
}

// Retire ends a forwarder's holds, and lets its next start count as its first. It needs a node's permissions.
func Retire(ctx context.Context, js jetstream.JetStream, name string, now time.Time) error {
	for { // each conflict is a renewal
		r, revision, err := load(ctx, js)
		if err != nil {
			return err
		}
		if r == nil {
			r = new(record)
		}
		if _, known := r.Forwarders[name]; !known {
			return r.unknown(name)
		}
		r.retire(name, now)
		if err := store(ctx, js, r, revision); !isConflict(err) {
			return err
		}
	}
}

func isConflict(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	if !ok {
		return false
	}
	code := refusal.ErrorCode
	return code == jetstream.JSErrCodeStreamWrongLastSequence || code == jetstream.JSErrCodeStreamWrongLastSequenceConstant
}

func (r *record) unknown(name string) error {
	known := "none"
	if len(r.Forwarders) > 0 {
		known = strings.Join(r.forwarderNames(), ", ")
	}
	return fmt.Errorf("%w: %q has never run or is retired already; the nodes know %s", ErrNoForwarder, name, known)
}
