package leader

import (
	"context"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestPreloadReadsEachFileOfASparseBacklog(t *testing.T) {
	t.Parallel()
	// Each message has 64 bytes, so a step is 32,768 sequences. The consumer's first message is 100,000.
	const upTo = 200_000
	for name, c := range map[string]struct {
		pending   uint64
		delivered jetstream.SequenceInfo
		want      []uint64
	}{
		"new":       {pending: 500, want: []uint64{100_000, 132_768, 165_536, 198_304}},
		"continued": {pending: 500, delivered: jetstream.SequenceInfo{Consumer: 9, Stream: 149_999}, want: []uint64{150_000, 182_768}},
		"dense":     {pending: 90_000},
		"large":     {pending: preloadPendingMax + 1},
		"empty":     {},
		"loaded":    {pending: 500, delivered: jetstream.SequenceInfo{Consumer: 9, Stream: upTo}},
	} {
		consumer := &jetstream.ConsumerInfo{NumPending: c.pending, Delivered: c.delivered}
		consumer.Config.FilterSubject = "transitions.cart.*"
		var got []uint64
		preload(t.Context(), consumer, upTo, func(_ context.Context, q Query) (*Message, error) {
			if q == (Query{Next: consumer.Config.FilterSubject}) {
				return &Message{Seq: 100_000}, nil
			}
			if q.Next != ">" {
				t.Errorf("%s: the server would search for %+v", name, q)
			}
			got = append(got, q.Seq)
			return &Message{Seq: q.Seq, Data: make([]byte, 64)}, nil
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: read %v, want %v", name, got, c.want)
		}
	}
}
