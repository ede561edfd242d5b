package bus

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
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
	header, err := m.header()
	if err != nil || header.Get(headerOperation) != "" {
		return nil, err
	}
	return m.Data, nil
}

// Each calls visit for every record, least recently written first.
func (r *Records) Each(ctx context.Context, visit func(key string, data []byte) error) error {
	return r.defs.conn.eachRecord(ctx, subject.BucketDefinitions, r.prefix+"*", func(m *storedMessage) error {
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
func (r *Records) Purge(ctx context.Context, key string) error {
	if _, err := r.defs.conn.purge(ctx, bucketStream(subject.BucketDefinitions), definitionSubject(r.prefix+key), 0); err != nil {
		return fmt.Errorf("purge %s: %w", r.prefix+key, notInstalled(err))
	}
	return nil
}
