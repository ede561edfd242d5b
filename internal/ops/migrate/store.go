package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
)

const (
	// headerDeleted marks a key that a key-value client deleted.
	headerDeleted = "KV-Operation"
	headersMax    = 1024
)

// store reads and writes the streams of the copy.
type store struct {
	conn *bus.Conn
	js   jetstream.JetStream
}

func bucketStream(bucket string) string       { return "KV_" + bucket }
func bucketSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// purge removes the keys that a pattern selects.
func (s store) purge(ctx context.Context, bucket, keys string) error {
	stream, err := s.js.Stream(ctx, bucketStream(bucket))
	if err != nil {
		return fmt.Errorf("stream %s: %w", bucketStream(bucket), err)
	}
	return stream.Purge(ctx, jetstream.WithPurgeSubject(bucketSubject(bucket, keys)))
}

// get returns nil for a missing key.
func (s store) get(ctx context.Context, bucket, key string) ([]byte, error) {
	stream, err := s.js.Stream(ctx, bucketStream(bucket))
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", bucketStream(bucket), err)
	}
	m, err := stream.GetLastMsgForSubject(ctx, bucketSubject(bucket, key))
	deleted := err == nil && m.Header.Get(headerDeleted) != ""
	if deleted || errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s of %s: %w", key, bucket, err)
	}
	return m.Data, nil
}

func (s store) getJSON(ctx context.Context, bucket, key string, into any) (found bool, err error) {
	data, err := s.get(ctx, bucket, key)
	if err != nil || data == nil {
		return false, err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return false, fmt.Errorf("read %s of %s: %w", key, bucket, err)
	}
	return true, nil
}

func (s store) put(ctx context.Context, bucket, key string, data []byte, header nats.Header) error {
	if _, err := s.js.PublishMsg(ctx, &nats.Msg{Subject: bucketSubject(bucket, key), Data: data, Header: header}); err != nil {
		return fmt.Errorf("write %s of %s: %w", key, bucket, err)
	}
	return nil
}

func (s store) putJSON(ctx context.Context, bucket, key string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.put(ctx, bucket, key, data, nil)
}

// wholeSnapshot appends a snapshot's parts. A missing part leaves the data cut off,
// which the decoder reports.
func (s store) wholeSnapshot(ctx context.Context, key string, m *jetstream.RawStreamMsg) ([]byte, error) {
	data, _, err := snapshotparts.Of(m.Header).Join(key, m.Data, func(part string) ([]byte, error) {
		return s.get(ctx, subject.BucketSnapshots, part)
	})
	return data, err
}

// putSnapshot replaces a snapshot, including the parts that it had.
func (s store) putSnapshot(ctx context.Context, key string, data []byte, hadParts bool) error {
	if hadParts {
		if err := s.purge(ctx, subject.BucketSnapshots, key+".>"); err != nil {
			return err
		}
	}
	parts := slices.Collect(slices.Chunk(data, int(s.js.Conn().MaxPayload())-headersMax))
	named := snapshotparts.Parts{ID: "migrated", Count: len(parts) - 1}
	var header nats.Header
	for i, part := range parts[1:] {
		if err := s.put(ctx, subject.BucketSnapshots, named.Subject(key, i), part, nil); err != nil {
			return err
		}
		header = nats.Header{snapshotparts.Header: {named.String()}}
	}
	return s.put(ctx, subject.BucketSnapshots, key, parts[0], header)
}
