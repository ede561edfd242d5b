package partition

import (
	"bytes"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"
)

// DecodeSnapshotState returns the session's state in a record, without copying it. If data is
// only the start of a record, so is the state. The error wraps [ErrSnapshot].
func DecodeSnapshotState(data []byte) ([]byte, error) {
	rest := bytes.NewReader(data)
	d := decoder{Decoder: msgpack.NewDecoder(rest)}
	d.untilState(len(data))
	n, err := d.DecodeBytesLen()
	if d.fail(err); d.err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, d.err)
	}
	state := data[len(data)-rest.Len():]
	return state[:min(max(n, 0), len(state))], nil
}
