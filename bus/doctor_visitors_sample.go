package bus

import (
	"bytes"
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Keys are hashed over the shards, so one shard stands for all. Its sequences are divided into equal runs, and the
// first snapshots of each run stand for that run. So the sample covers every hour of the day, and the server
// reads a bounded number of files.
const (
	// recentRuns cover the saves of the last day, and olderRuns the rest.
	recentRuns, olderRuns = 32, 16
	// runSampleMax is how many messages of a run are read.
	runSampleMax = 64
)

// sampledSnapshot is a snapshot that stands for weight of the installation's.
type sampledSnapshot struct {
	key    membership.UserKey
	data   []byte
	weight float64
}

// snapshotSampler reads a sample of the first shard.
type snapshotSampler struct {
	conn   *Conn
	layout subject.SnapshotLayout
	scale  float64 // of all partitions to the shard's
	sample []sampledSnapshot
}

// sampleSnapshots returns a sample of the snapshots, most of it from those saved since an instant.
func sampleSnapshots(ctx context.Context, conn *Conn, inst *Installation, since time.Time) ([]sampledSnapshot, error) {
	s := snapshotSampler{conn: conn, layout: inst.Snapshots()}
	shards := len(s.layout.Streams())
	s.scale = float64(inst.Partitions) / float64((inst.Partitions+shards-1)/shards)
	state, err := conn.client.StreamState(ctx, s.layout.Stream(0))
	if err != nil || state.Messages == 0 {
		return nil, err
	}
	const all = (recentRuns + olderRuns) * runSampleMax
	if state.Messages <= all {
		err := s.readRun(ctx, state.First, state.Last+1, all)
		return s.sample, err
	}
	recent := state.Last + 1
	m, err := conn.client.Get(ctx, s.layout.Stream(0), jsclient.Query{Since: &since})
	if err != nil {
		return nil, err
	}
	if m != nil {
		recent = min(max(m.Seq, state.First), recent)
	}
	if err := s.readRuns(ctx, state.First, recent, olderRuns); err != nil {
		return nil, err
	}
	err = s.readRuns(ctx, recent, state.Last+1, recentRuns)
	return s.sample, err
}

// readRuns samples the sequences from first up to, but without, end.
func (s *snapshotSampler) readRuns(ctx context.Context, first, end, runs uint64) error {
	width := max((end-first+runs-1)/runs, runSampleMax)
	for from := first; from < end; from += width {
		if err := s.readRun(ctx, from, min(from+width, end), runSampleMax); err != nil {
			return err
		}
	}
	return nil
}

// readRun adds up to limit messages of a run. Their weight makes up for the sequences that it did not reach.
func (s *snapshotSampler) readRun(ctx context.Context, first, end uint64, limit int) error {
	begin := len(s.sample)
	next, read := end, 0
	run := jsclient.Scan{Stream: s.layout.Stream(0), Consumer: jsclient.ConsumerConfig{Want: runSampleMax}, After: max(first, 1) - 1, End: end - 1}
	err := s.conn.client.Scan(ctx, &run, func(m *nats.Msg, meta jsclient.Metadata) error {
		if key, ok := s.layout.Key(m.Subject); ok && len(m.Data) > 0 {
			s.sample = append(s.sample, sampledSnapshot{key: membership.UserKey(key), data: bytes.Clone(m.Data)})
		}
		read++
		if read == limit {
			next = meta.Seq + 1
			return jsclient.ErrEnough
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i := begin; i < len(s.sample); i++ {
		s.sample[i].weight = s.scale * float64(end-first) / float64(next-first)
	}
	return nil
}
