package backlog

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/indexbudget"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	indexPerFile = modelPerFile * indexbudget.PerTransition
	allIndexes   = modelFiles * indexPerFile
)

// keptModel is a [modelStore] with its keeper.
type keptModel struct {
	*modelStore
	keeper  *Keeper
	stream  *jetstream.StreamInfo
	deleted [2]uint64 // from, to
	touches atomic.Int64
	reads   int
	forgets bool // no index stays
}

func newKeptModel(t *testing.T) *keptModel {
	m := new(keptModel)
	m.modelStore, _ = newModel(every(2))
	m.stream, _ = m.info(t.Context())
	m.keeper = &Keeper{store: m, room: func() int64 { return 0 }}
	return m
}

func (m *keptModel) get(_ context.Context, q leader.Query) (*leader.Message, error) {
	m.reads++
	if m.deleted[0] <= q.Seq && q.Seq < m.deleted[1] {
		q.Seq = m.deleted[1]
	}
	return &leader.Message{Seq: q.Seq}, nil
}

func (m *keptModel) askReplica(ctx context.Context, q leader.Query) error {
	m.touches.Add(1)
	if m.forgets {
		<-time.After(m.readTime)
		return nil
	}
	q.Seq = min(q.Seq, m.stream.State.LastSeq-1) // the last message would have a file to itself
	_, err := m.modelStore.get(ctx, q)
	return err
}

func (m *keptModel) keepFor(t *testing.T, d time.Duration, budget int64) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		next := time.After(KeepEvery)
		testutil.Must(t, m.keeper.Keep(t.Context(), m.stream, budget))
		<-next
	}
}

// loaded counts the indexes from a file on.
func (m *keptModel) loaded(from uint64) (files int64) {
	for file, used := range m.used {
		if file >= from && time.Since(used) <= 2*time.Minute {
			files++
		}
	}
	return files
}

func TestKeeperKeepsTheNewestFilesThatFit(t *testing.T) {
	t.Parallel()
	for budget, want := range map[int64]int64{allIndexes: modelFiles, 100*indexPerFile + indexbudget.PerTransition: 100, 0: 0, -1: 0} {
		synctest.Test(t, func(t *testing.T) {
			m := newKeptModel(t)
			m.readTime = 150 * time.Millisecond // one pass would outlast its first indexes
			m.keepFor(t, 8*time.Minute, budget)
			if all, newest := m.loaded(0), m.loaded(uint64(modelFiles-want)); all != want || newest != want {
				t.Errorf("budget %d: got %d files, %d of them the newest, want %d", budget, all, newest, want)
			}
		})
	}
}

func TestKeeperYieldsWhatTheHeapLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newKeptModel(t)
		for _, fit := range []int64{200, 80, 0, 150} {
			m.keeper.room = func() int64 { return (fit-m.loaded(0))*indexPerFile - 1 }
			m.keepFor(t, 8*time.Minute, allIndexes)
			for range 15 {
				m.keepFor(t, KeepEvery, allIndexes)
				if got := m.loaded(0); got < fit-3 || got > fit+1 {
					t.Fatalf("got %d files, want about %d at all times", got, fit)
				}
			}
		}
	})
}

func TestKeeperRepeatsSlowRounds(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		replicas       int
		forgets, short bool
		rounds         int64
	}{
		"one replica":    {replicas: 1, rounds: 1},
		"slow once":      {replicas: 3, rounds: 2},
		"always slow":    {replicas: 3, forgets: true, rounds: 1 + repeatsMax},
		"a short stream": {replicas: 3, short: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newKeptModel(t)
			m.stream.Config.Replicas, m.forgets = tt.replicas, tt.forgets
			if tt.short {
				m.stream.State.Bytes = shortFiles * fileBytes
			}
			began := time.Now()
			testutil.Must(t, m.keeper.Keep(t.Context(), m.stream, allIndexes))
			const perRound = (modelFiles + 1) * touchesPerFile // a range ends inside a file
			if got, want := m.touches.Load(), tt.rounds*perRound; got != want || m.reads > 0 {
				t.Errorf("%s: got %d touches and %d reads, want %d and 0", name, got, m.reads, want)
			}
			if got, want := time.Since(began), modelFiles*m.readTime*5/4; got < want && !tt.short {
				t.Errorf("%s: took %v, want at least %v with the pauses", name, got, want)
			}
		})
	}
}

func TestKeeperSkipsDeletedRanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const gap = 40 * rangeLength
		m := newKeptModel(t)
		m.deleted = [2]uint64{rangeLength, rangeLength + gap}
		m.stream.State.LastSeq += gap
		m.keepFor(t, KeepEvery, allIndexes)
		m.reads = 0
		m.keepFor(t, KeepEvery, allIndexes)
		all, newer := m.loaded(0), m.loaded(rangeLength/modelPerFile)
		if all != modelFiles || all-newer != rangeLength/modelPerFile || m.reads > 0 {
			t.Errorf("got %d files, %d of them before the gap, and %d repeated reads, want %d, %d and 0",
				all, all-newer, m.reads, modelFiles, rangeLength/modelPerFile)
		}
	})
}
