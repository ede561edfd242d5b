package bus

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// CountSnapshots returns about how many snapshots are stored, and the sequence of the latest.
func (c *Conn) CountSnapshots(ctx context.Context) (count, last uint64, err error) {
	state, err := c.streamState(ctx, bucketStream(subject.BucketSnapshots))
	return state.Messages, state.Last, err
}

// errMarker restarts a scan behind an empty record, which ends a response to another account.
var errMarker = errors.New("empty record")

// EachSnapshot visits the snapshots up to a sequence, in the order in which they are stored,
// so that the server reads its files sequentially. A key is visited at most once, and not if
// its snapshot is replaced first. Of a snapshot in parts, data is only the main record.
func (c *Conn) EachSnapshot(ctx context.Context, last uint64, visit func(key membership.UserKey, data []byte) error) error {
	return c.eachSnapshot(ctx, last, last, visit)
}

// eachSnapshot visits the snapshots up to last, and later ones up to limit until it has caught up.
func (c *Conn) eachSnapshot(ctx context.Context, last, limit uint64, visit func(key membership.UserKey, data []byte) error) error {
	const attemptsMax = 5 // in a row without progress
	var (
		seen   uint64
		failed error // of visit
	)
	prefix := bucketSubject(subject.BucketSnapshots, "")
	each := func(m *nats.Msg, meta metadata) error {
		if meta.seq > limit {
			return errEnough
		}
		seen = meta.seq
		if len(m.Data) == 0 {
			return errMarker
		}
		_, name, _ := strings.Cut(strings.TrimPrefix(m.Subject, prefix), ".")
		if key, err := subject.FromBucketKey(name); err == nil && !strings.Contains(name, ".") { // else it is a part
			failed = visit(membership.UserKey(key), m.Data)
		}
		return failed
	}
	for attempts := 1; ; attempts++ {
		before := seen
		cfg := consumerConfig{Deliver: deliverFrom, StartSeq: seen + 1} // with a filter, the server first counts all subjects
		switch err := c.sweep(ctx, bucketStream(subject.BucketSnapshots), cfg, last, each); {
		case err == nil || failed != nil:
			return failed
		case ctx.Err() != nil || seen == before && attempts >= attemptsMax:
			return fmt.Errorf("read the snapshots: %w", err)
		case seen > before:
			attempts = 0
		}
	}
}
