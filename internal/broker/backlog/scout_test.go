package backlog

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	vip          = "transitions.vip.*"
	modelPerFile = 2048
	modelFiles   = 300
	modelLast    = modelFiles * modelPerFile
)

// modelStore has the server's files and their indexes, in the time of a synctest bubble.
type modelStore struct {
	store    // a scout asks no replica
	isVIP    func(seq uint64) bool
	readTime time.Duration // of a file without an index
	denied   bool
	restarts uint64

	mu   sync.Mutex
	used map[uint64]time.Time // by file
	gets int
}

func newModel(isVIP func(uint64) bool) (*modelStore, *Scout) {
	m := &modelStore{isVIP: isVIP, readTime: 20 * time.Millisecond, used: map[uint64]time.Time{}}
	return m, &Scout{store: m, filters: []string{vip}}
}

func every(n uint64) func(uint64) bool { return func(seq uint64) bool { return seq%n == 1 } }

func (m *modelStore) permitted(context.Context) bool { return !m.denied }
func (m *modelStore) reconnects() uint64             { return m.restarts }

func (m *modelStore) info(context.Context, ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error) {
	state := jetstream.StreamState{FirstSeq: 1, LastSeq: modelLast, Msgs: modelLast, Bytes: modelFiles * fileBytes}
	return &jetstream.StreamInfo{State: state}, nil
}

func (m *modelStore) get(_ context.Context, q leader.Query) (*leader.Message, error) {
	if q.Next == vip {
		q.Seq = m.nextVIP(1)
	}
	m.mu.Lock()
	m.gets++
	cold := m.search(q.Seq, q.Seq)
	m.mu.Unlock()
	<-time.After(time.Duration(cold) * m.readTime)
	switch {
	case q.Next == absentSubject || q.Seq > modelLast:
		return nil, nil
	case m.isVIP(q.Seq):
		return &leader.Message{Seq: q.Seq, Subject: "transitions.vip.ann"}, nil
	}
	return &leader.Message{Seq: q.Seq, Subject: "transitions.other.ann"}, nil
}

func (m *modelStore) nextVIP(seq uint64) uint64 {
	for seq <= modelLast && !m.isVIP(seq) {
		seq++
	}
	return seq
}

// search returns how many files between two sequences have to be indexed.
func (m *modelStore) search(from, to uint64) (cold int) {
	for file := from / modelPerFile; file <= to/modelPerFile; file++ {
		if time.Since(m.used[file]) > 2*time.Minute {
			cold++
		}
		m.used[file] = time.Now()
	}
	return cold
}

// consume reads the whole stream as a consumer would, and returns the most files that one search has indexed.
func (m *modelStore) consume(t *testing.T, s *Scout, afterPull func(*modelStore)) (worst int) {
	for next := uint64(0); next <= modelLast; afterPull(m) {
		testutil.Must(t, s.Clear(t.Context(), next))
		if next == 0 {
			next = m.nextVIP(1)
		}
		for range PullMax {
			found := m.nextVIP(next)
			worst = max(worst, m.search(next, found))
			next = found + 1
		}
	}
	return worst
}

func TestNoSearchIndexesMoreThanOneFile(t *testing.T) {
	t.Parallel()
	audiences := map[string]func(uint64) bool{
		"sparse":       every(50_000),
		"dense":        every(4),
		"an import":    func(seq uint64) bool { return seq < 20_000 || seq == modelLast },
		"in batches":   func(seq uint64) bool { return seq%100_000 < 600 },
		"a recent one": func(seq uint64) bool { return seq > 400_000 && seq%10_000 == 0 },
	}
	consumers := map[string]func(*modelStore){
		"fast":            func(*modelStore) {},
		"slow":            func(*modelStore) { <-time.After(50 * time.Second) },
		"across restarts": func(m *modelStore) { clear(m.used); m.restarts++ },
	}
	for audience, isVIP := range audiences {
		for consumer, afterPull := range consumers {
			synctest.Test(t, func(t *testing.T) {
				m, s := newModel(isVIP)
				if got := m.consume(t, s, afterPull); got > 1 {
					t.Errorf("%s, %s: a search indexed %d files, want at most 1", audience, consumer, got)
				}
			})
		}
	}
}

func TestScoutRenewsIndexesDuringALongPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s := newModel(every(50_000))
		m.readTime = 150 * time.Millisecond
		testutil.Must(t, s.Clear(t.Context(), 0))
		if got := m.search(1, modelLast); got > 1 {
			t.Errorf("got %d files without an index, want at most 1", got)
		}
	})
}

func TestScoutReadsOnlyWhatASearchNeeds(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isVIP    func(uint64) bool
		next     uint64
		denied   bool
		filesMax int
	}{
		"dense":         {isVIP: every(2), filesMax: sampledFilesMax},
		"recent":        {isVIP: func(seq uint64) bool { return seq == modelLast-10 }, filesMax: sampledFilesMax + 3},
		"near the end":  {isVIP: every(50_000), next: modelLast - modelPerFile},
		"no permission": {isVIP: every(50_000), denied: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, s := newModel(tt.isVIP)
			m.denied = tt.denied
			testutil.Must(t, s.Clear(t.Context(), tt.next))
			m.gets = 0
			testutil.Must(t, s.Clear(t.Context(), tt.next))
			if len(m.used) > tt.filesMax || m.gets > 0 {
				t.Errorf("%s: got %d files and %d repeated reads, want at most %d and 0", name, len(m.used), m.gets, tt.filesMax)
			}
		})
	}
}

func TestScoutPausesOnlyAfterSlowReads(t *testing.T) {
	t.Parallel()
	for readTime, wantPauses := range map[time.Duration]bool{time.Millisecond: false, 20 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			m, s := newModel(every(50_000))
			m.readTime = readTime
			began := time.Now()
			testutil.Must(t, s.Clear(t.Context(), 0))
			paused := time.Since(began) - time.Duration(len(m.used))*readTime
			if (paused > 0) != wantPauses {
				t.Errorf("reads of %v: got pauses of %v, want any: %t", readTime, paused, wantPauses)
			}
		})
	}
}

func TestPausesGrowWithContentionButNotWithDistance(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for took, want := range map[time.Duration]time.Duration{50 * ms: 0, 70 * ms: 10 * ms, 170 * ms: 360 * ms, 4000 * ms: pauseMax} {
		synctest.Test(t, func(t *testing.T) {
			p := pacer{roundTrip: 50 * ms}
			now := time.Now()
			p.finished(now.Add(-took))
			testutil.Must(t, p.wait(t.Context()))
			if got := time.Since(now); got != want {
				t.Errorf("after %v: got %v, want %v", took, got, want)
			}
		})
	}
}

func TestClearStartCoversTheCountOfTheBacklog(t *testing.T) {
	t.Parallel()
	for start, counted := range map[uint64][2]uint64{200_000: {1, 200_000}, 500_000: {500_000, modelLast}} {
		synctest.Test(t, func(t *testing.T) {
			m, s := newModel(every(2))
			testutil.Must(t, s.ClearStart(t.Context(), start))
			if got := m.search(counted[0], counted[1]); got > 1 {
				t.Errorf("from %d: the count indexed %d files, want at most 1", start, got)
			}
		})
	}
}
