package leader

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// preloadPendingMax is the largest backlog that a consumer is likely to read while the server keeps the indexes.
	preloadPendingMax = 100_000
	// preloadOthersMin is how many messages of other subjects are worth the effort. They fill a few files.
	preloadOthersMin = 20_000
	// preloadStepBytes is half of a file.
	preloadStepBytes = 2 << 20
	// preloadTimeout is less than the two minutes for which the server keeps an unused index.
	preloadTimeout = 90 * time.Second
	// preloadReadTimeout bounds one read.
	preloadReadTimeout = 5 * time.Second
)

// Preload prepares the stream's leader for a consumer that is about to read a few messages among many others, up to a
// sequence. Call it before the first pull.
//
// The server stores nothing while it searches for the consumer's next message, and must index every file on the way.
// Preload has it index one file at a time instead, with pauses. It only saves time, so it ends at the first failure.
func Preload(ctx context.Context, nc *nats.Conn, consumer *jetstream.ConsumerInfo, upTo uint64) {
	preload(ctx, consumer, upTo, func(ctx context.Context, q Query) (*Message, error) {
		ctx, cancel := context.WithTimeout(ctx, preloadReadTimeout)
		defer cancel()
		return Get(ctx, nc, consumer.Stream, q)
	})
}

type getter func(context.Context, Query) (*Message, error)

func preload(ctx context.Context, consumer *jetstream.ConsumerInfo, upTo uint64, get getter) {
	seq := consumer.Delivered.Stream + 1
	if !isSparse(consumer.NumPending, seq, upTo) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, preloadTimeout)
	defer cancel()
	if consumer.Delivered.Consumer == 0 { // the server finds the first message without a search
		first, _ := get(ctx, Query{Next: firstFilter(&consumer.Config)})
		if first == nil || !isSparse(consumer.NumPending, first.Seq, upTo) {
			return
		}
		seq = first.Seq
	}
	for seq <= upTo {
		asked := time.Now()
		m, _ := get(ctx, Query{Seq: seq, Next: ">"})
		if m == nil || retry.Sleep(ctx, time.Since(asked)) != nil {
			return
		}
		size := len(m.Subject) + len(m.Headers) + len(m.Data)
		seq = m.Seq + uint64(max(1, preloadStepBytes/size))
	}
}

// isSparse reports whether a small backlog lies among many other messages in a range of sequences.
func isSparse(pending, from, to uint64) bool {
	return pending > 0 && pending <= preloadPendingMax && from+pending+preloadOthersMin <= to
}

func firstFilter(cfg *jetstream.ConsumerConfig) string {
	if len(cfg.FilterSubjects) == 0 {
		return cfg.FilterSubject
	}
	return cfg.FilterSubjects[0]
}
