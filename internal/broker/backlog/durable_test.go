package backlog

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

func newModelGuard(info *jetstream.ConsumerInfo) (*modelStore, *Guard) {
	m, scout := newModel(every(4))
	info.Config.MaxAckPending = 100
	consumer := func(context.Context) (*jetstream.ConsumerInfo, error) { return info, nil }
	return m, &Guard{scout: scout, consumer: consumer, turn: make(chan struct{}, 1)}
}

func TestNoAcknowledgementPrecedesTheIndexes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const delivered = 10 * modelPerFile
		m, g := newModelGuard(&jetstream.ConsumerInfo{NumPending: 500, Delivered: jetstream.SequenceInfo{Stream: delivered}})
		stored := time.Now()
		for _, outage := range []time.Duration{time.Hour, time.Second, time.Minute, time.Minute, 24 * time.Hour} {
			<-time.After(outage)
			var handlers sync.WaitGroup
			for range 3 {
				handlers.Go(func() {
					g.BeforeAck(t.Context(), stored)
					m.mu.Lock()
					defer m.mu.Unlock()
					if got := m.search(delivered, modelLast); got > 1 {
						t.Errorf("after %v: got %d files without an index, want at most 1", outage, got)
					}
				})
			}
			handlers.Wait()
		}
	})
}

func TestGuardReadsOnlyForAConsumerThatMaySearchFar(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		info jetstream.ConsumerInfo
		age  time.Duration
		want bool
	}{
		"a recent transition":      {info: jetstream.ConsumerInfo{NumPending: 500}, age: time.Second},
		"nearly all match":         {info: jetstream.ConsumerInfo{NumPending: modelLast - 10}, age: time.Hour},
		"a pull has found the end": {info: jetstream.ConsumerInfo{NumWaiting: 1}, age: time.Hour},
		"a full window":            {info: jetstream.ConsumerInfo{NumWaiting: 1, NumAckPending: 100}, age: time.Hour, want: true},
		"no pull and no backlog":   {age: time.Hour, want: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, g := newModelGuard(&tt.info)
			g.BeforeAck(t.Context(), time.Now().Add(-tt.age))
			if (m.gets > 0) != tt.want {
				t.Errorf("%s: got %d reads, want any: %t", name, m.gets, tt.want)
			}
		})
	}
}

func TestSparseBacklogIsPulledFileByFile(t *testing.T) {
	t.Parallel()
	const fileSpan = 8192
	const end = 1000*fileSpan + 1
	var g Guard
	g.layout.Store(&layout{first: 1, last: end, bytes: 1000 * fileBytes, perFile: fileSpan})
	for name, tt := range map[string]struct {
		pending, after uint64
		want           int
	}{
		"files apart":    {120, 0, 1},
		"a few per file": {12_000, 0, 12},
		"dense":          {1_000_000, 0, 0},
		"near the end":   {5, end - fileSpan, 0},
		"live":           {5, end + 1, 0},
		"idle":           {0, 0, 0},
	} {
		if got := g.SparseBatch(tt.pending, tt.after); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
