package bus

import (
	"context"
	"encoding/json"
	"fmt"
)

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
		if r, err := c.compareAndSet(ctx, expecting(bucketSubject(bucket, key), data, revision)); err != nil || !r.refused() {
			return err
		}
	}
}
