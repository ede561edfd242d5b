package bus

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// Records is a set of small configuration records of one kind, stored in the
// definitions bucket under KIND.KEY. Operators and nodes may read and write them,
// and backups include them. Reads go to the stream's leader, so they are never stale.
type Records struct {
	defs   *Definitions
	prefix string
}

// Records returns the records of a kind. The kind and every key must be a single
// token of a bucket key: letters, digits, dashes and underscores.
func (c *Conn) Records(kind string) *Records { return &Records{c.Definitions(), kind + "."} }

// Put stores a record, replacing any with the same key.
func (r *Records) Put(ctx context.Context, key string, data []byte) error {
	return r.defs.overwrite(ctx, r.prefix+key, data)
}

// Find returns a record, or nil if there is none.
func (r *Records) Find(ctx context.Context, key string) ([]byte, error) {
	m, err := r.defs.conn.getLast(ctx, subject.BucketDefinitions, r.prefix+key)
	if err != nil || m == nil {
		return nil, notInstalled(err)
	}
	header, err := m.Header()
	if err != nil || header.Get(headerOperation) != "" {
		return nil, err
	}
	return m.Data, nil
}

// Each calls visit for every record, least recently written first.
func (r *Records) Each(ctx context.Context, visit func(key string, data []byte) error) error {
	return r.defs.conn.eachRecord(ctx, subject.BucketDefinitions, r.prefix+"*", func(m *jsclient.Message) error {
		return visit(m.Subject[len(definitionSubject(r.prefix)):], m.Data)
	})
}

// Delete removes a record. It is no error if there is none.
func (r *Records) Delete(ctx context.Context, key string) error {
	kv, err := r.defs.conn.js.KeyValue(ctx, subject.BucketDefinitions)
	if err == nil {
		err = kv.Delete(ctx, r.prefix+key)
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", r.prefix+key, notInstalled(err))
	}
	return nil
}

// Purge removes a record without leaving a deletion marker, so that short-lived records
// do not accumulate. It needs a node's permissions.
func (r *Records) Purge(ctx context.Context, key string) error { return r.purgeBelow(ctx, key, 0) }

// PurgeRevision is [Records.Purge], but leaves a record that was written after the given revision.
func (r *Records) PurgeRevision(ctx context.Context, key string, revision uint64) error {
	return r.purgeBelow(ctx, key, revision+1)
}

func (r *Records) purgeBelow(ctx context.Context, key string, below uint64) error {
	if _, err := r.defs.conn.client.Purge(ctx, bucketStream(subject.BucketDefinitions), definitionSubject(r.prefix+key), below); err != nil {
		return fmt.Errorf("purge %s: %w", r.prefix+key, notInstalled(err))
	}
	return nil
}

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
	header, err := m.Header()
	if err != nil || header.Get(headerOperation) != "" {
		return Record{Revision: m.Seq, Time: m.Time}, err
	}
	return Record{Data: m.Data, Revision: m.Seq, Time: m.Time}, nil
}

// Swap stores a record if it still has the given revision, and returns the new revision.
// The error wraps [ErrRecordChanged] if it has another. After a lost acknowledgement,
// finding the same data counts as success.
func (r *Records) Swap(ctx context.Context, key string, data []byte, revision uint64) (uint64, error) {
	attempts := 0
	reply, err := retried(ctx, r.defs.conn, "store "+r.prefix+key, func() (jsclient.Ack, error) {
		attempts++
		return r.defs.conn.client.Appends.Store(ctx, jsclient.Expecting(definitionSubject(r.prefix+key), data, revision))
	})
	if err == nil && reply.Refused() {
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
		last, err := c.client.Get(ctx, stream, jsclient.Query{Last: prefix + "*"})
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
		m := jsclient.Expecting(prefix+key, data, latest)
		m.Header.Set(jetstream.ExpectedLastSubjSeqSubjHeader, prefix+"*")
		reply, err := c.client.Appends.Store(ctx, m)
		switch {
		case err != nil && !jsclient.IsCode(err, jsclient.CodeConflict):
			return fmt.Errorf("store the record: %w", err)
		case reply.Error == nil:
			return nil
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
	ctx, cancel := context.WithTimeout(ctx, r.defs.conn.cfg.RequestTimeout)
	defer cancel()
	nc := r.defs.conn.nc
	err := natslink.Probe(ctx, nc, &nats.Msg{
		Subject: leader.Prefix + bucketStream(subject.BucketDefinitions),
		Reply:   nc.NewInbox(),
		Data:    []byte(`{"last_by_subj": "` + definitionSubject(headKey) + `"}`),
	})
	if errors.Is(err, nats.ErrPermissionViolation) {
		return err
	}
	return nil // other failures are left to the next request
}

// GetJSON decodes a record into v, and returns the record. If there is none, v is left unchanged.
func (r *Records) GetJSON(ctx context.Context, key string, v any) (Record, error) {
	record, err := r.Get(ctx, key)
	if err == nil && record.Data != nil {
		err = json.Unmarshal(record.Data, v)
	}
	if err != nil {
		return Record{}, fmt.Errorf("read %s: %w", r.prefix+key, err)
	}
	return record, nil
}

// SwapJSON is [Records.Swap] with v encoded as JSON.
func (r *Records) SwapJSON(ctx context.Context, key string, v any, revision uint64) (uint64, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return 0, fmt.Errorf("encode %s: %w", r.prefix+key, err)
	}
	return r.Swap(ctx, key, data, revision)
}

// readJSON reads a JSON record of any bucket from its leader. A missing or deleted record gives the zero value.
func readJSON[T any](ctx context.Context, c *Conn, bucket, key string) (value T, revision uint64, err error) {
	m, err := c.getLast(ctx, bucket, key)
	if err != nil || m == nil {
		return value, 0, err
	}
	if len(m.Data) > 0 {
		if err := json.Unmarshal(m.Data, &value); err != nil {
			return value, 0, fmt.Errorf("read %s: %w", key, err)
		}
	}
	return value, m.Seq, nil
}

// updateJSON replaces a JSON record with the result of edit, unless that is nil. It uses compare-and-set, and
// calls edit again after a conflict.
func updateJSON[T any](ctx context.Context, c *Conn, bucket, key string, edit func(old T) (*T, error)) error {
	for {
		old, revision, err := readJSON[T](ctx, c, bucket, key)
		if err != nil {
			return err
		}
		next, err := edit(old)
		if err != nil || next == nil {
			return err
		}
		data, err := json.Marshal(next)
		if err != nil {
			return err
		}
		if r, err := c.client.Appends.Store(ctx, jsclient.Expecting(bucketSubject(bucket, key), data, revision)); err != nil || !r.Refused() {
			return err
		}
	}
}

// marshalOver encodes the successor of a stored JSON object, and keeps the fields that T lacks. So an older command
// that changes a key's rate does not remove an option of a later release.
func marshalOver[T any](stored []byte, next *T) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(stored, &fields); err != nil {
		return nil, err
	}
	for _, known := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		name, _, _ := strings.Cut(known.Tag.Get("json"), ",")
		delete(fields, cmp.Or(name, known.Name))
	}
	data, err := json.Marshal(next)
	if err != nil || len(fields) == 0 {
		return data, err
	}
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

// eachRecord calls each for the bucket's records whose keys match a filter, oldest first. It skips deletion
// markers.
func (c *Conn) eachRecord(ctx context.Context, bucket, filter string, each func(*jsclient.Message) error) error {
	for seq := uint64(1); ; {
		m, err := c.client.Get(ctx, bucketStream(bucket), jsclient.Query{Seq: seq, Next: bucketSubject(bucket, filter)})
		if err != nil {
			return notInstalled(err)
		}
		if m == nil {
			return nil
		}
		seq = m.Seq + 1
		header, err := m.Header()
		if err != nil {
			return fmt.Errorf("%s: %w", m.Subject, err)
		}
		if header.Get(headerOperation) != "" { // deleted
			continue
		}
		if err := each(m); err != nil {
			return err
		}
	}
}

func (c *Conn) putKey(ctx context.Context, bucket, key string, data []byte) error {
	kv, err := c.js.KeyValue(ctx, bucket)
	if err == nil {
		_, err = kv.Put(ctx, key, data)
	}
	return err
}

// overwrite stores a mutable record without compare-and-set.
func (d *Definitions) overwrite(ctx context.Context, key string, data []byte) error {
	if err := d.conn.putKey(ctx, subject.BucketDefinitions, key, data); err != nil {
		return fmt.Errorf("store %s: %w", key, notInstalled(err))
	}
	return nil
}

// getLast reads the last message of a bucket's key from the leader, or nil. It may be a deletion marker.
func (c *Conn) getLast(ctx context.Context, bucket, key string) (*jsclient.Message, error) {
	return c.client.Get(ctx, bucketStream(bucket), jsclient.Query{Last: bucketSubject(bucket, key)})
}
