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
