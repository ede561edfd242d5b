package bus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// ErrRecordChanged is returned by [Records.Swap] when the record has another revision.
var ErrRecordChanged = errors.New("the record was changed concurrently")

// Record is a stored value with the revision that [Records.Swap] expects.
type Record struct {
	Data     []byte    // nil if the record is missing or deleted
	Revision uint64    // 0 if the key was never written
	Time     time.Time // when it was stored, by the server's clock
}

// Get returns a record with its revision.
func (r *Records) Get(ctx context.Context, key string) (Record, error) {
	m, err := r.defs.get(ctx, r.prefix+key)
	if err != nil || m == nil {
		return Record{}, err
	}
	header, err := m.header()
	if err != nil || header.Get(headerOperation) != "" {
		return Record{Revision: m.Seq, Time: m.Time}, err
	}
	return Record{Data: m.Data, Revision: m.Seq, Time: m.Time}, nil
}

// Swap stores a record if it still has the given revision, and returns the new revision.
// The error wraps [ErrRecordChanged] if it has another. After a lost acknowledgement,
// finding the same data counts as success.
func (r *Records) Swap(ctx context.Context, key string, data []byte, revision uint64) (uint64, error) {
	var reply pubReply
	attempts := 0
	err := r.defs.retry(ctx, "store "+r.prefix+key, func() (err error) {
		attempts++
		reply, err = r.defs.conn.compareAndSet(ctx, expecting(definitionSubject(r.prefix+key), data, revision))
		return err
	})
	if err == nil && reply.refused() {
		err = ErrRecordChanged
		if attempts > 1 {
			now, getErr := r.Get(ctx, key)
			if getErr != nil {
				err = getErr
			} else if bytes.Equal(now.Data, data) {
				return now.Revision, nil
			}
		}
	}
	if err != nil {
		return 0, fmt.Errorf("store %s: %w", r.prefix+key, err)
	}
	return reply.Seq, nil
}

// PutChecked stores the record that check returns, unless check fails. No other record of
// the kind is written between the start of check and the write, so check can enforce a
// unique name or a limit. It is called again after each concurrent write.
func (r *Records) PutChecked(ctx context.Context, key string, check func() (data []byte, err error)) error {
	return r.defs.conn.putChecked(ctx, bucketStream(subject.BucketDefinitions), definitionSubject(r.prefix), key, check)
}

// putChecked is [Records.PutChecked] for the records of a stream whose subjects are a
// prefix and one token.
func (c *Conn) putChecked(ctx context.Context, stream, prefix, key string, check func() ([]byte, error)) error {
	for { // each lost race is another writer's progress
		var latest uint64
		last, err := c.getMessageWait(ctx, stream, getQuery{Last: prefix + "*"})
		if err != nil {
			return notInstalled(err)
		}
		if last != nil {
			latest = last.Seq
		}
		data, err := check()
		if err != nil {
			return err
		}
		m := expecting(prefix+key, data, latest)
		m.Header.Set(jetstream.ExpectedLastSubjSeqSubjHeader, prefix+"*")
		reply, err := c.storeWait(ctx, m)
		switch {
		case err != nil:
			return fmt.Errorf("store the record: %w", err)
		case reply.Error == nil:
			return nil
		case !reply.refused() && reply.Error.ErrCode != codeConflict:
			return fmt.Errorf("store the record: %w", reply.Error)
		}
	}
}

// Latest returns the highest revision of any record of the kind, or 0. It changes with
// every write and deletion, so polling it detects changes with one request.
func (r *Records) Latest(ctx context.Context) (uint64, error) {
	m, err := r.defs.conn.getLast(ctx, subject.BucketDefinitions, r.prefix+"*")
	if err != nil || m == nil {
		return 0, notInstalled(err)
	}
	return m.Seq, nil
}

// Permitted returns the server's refusal if the connection's role may not read records. A
// denied request gets no response, so it would otherwise end only by timing out.
func (r *Records) Permitted(ctx context.Context) error {
	nc, get := r.defs.conn.nc, apiMessageGet+bucketStream(subject.BucketDefinitions)
	ctx, cancel := context.WithTimeout(ctx, r.defs.conn.cfg.RequestTimeout)
	defer cancel()
	before := nc.LastError()
	// A refusal arrives before the flush's response. Other failures are left to the next request.
	_ = nc.PublishRequest(get, nc.NewInbox(), []byte(`{"last_by_subj": "`+definitionSubject(headKey)+`"}`))
	_ = nc.FlushWithContext(ctx)
	err := nc.LastError()
	if err != before && errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), get) { //nolint:errorlint // whether it is a new error
		return err
	}
	return nil
}
