package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control/history"
)

// The record of an unfinished import, in the definitions bucket.
const (
	recordKind  = "import"
	progressKey = "progress"
)

const (
	// pollEvery is how often the nodes' backlog is checked.
	pollEvery = 100 * time.Millisecond
	// pausesMax bounds one wait, so that a backlog of live events slows an import but never stops it.
	pausesMax = 10
	// backlogMax is how many unprocessed messages pause a throttled import. An unthrottled one
	// allows backlogUnthrottled.
	backlogMax         = 200
	backlogUnthrottled = 20_000
	// delayMax is how much slower than their fastest response the nodes may report the backlog before
	// a throttled import pauses. Live events wait as long, as they do during a garbage collection.
	delayMax = 10 * time.Millisecond
)

// Result is the outcome of a finished import.
type Result struct {
	// Resumed is how many events an interrupted import had already sent.
	Resumed int `json:"resumed"`
	// EndsEarly is the source's newest event, if the source ends too long before a cutoff to
	// extend that condition's history.
	EndsEarly time.Time `json:"endsEarly,omitzero"`
}

// checkpoint says how far an import has come. It applies only to the same events and cutoffs.
type checkpoint struct {
	Batch  string `json:"batch"`
	Parts  int    `json:"parts"`
	Events int    `json:"events"`
}

// sending sends one batch to an installation whose nodes are running.
type sending struct {
	*Config
	conn            *bus.Conn     // needs an operator's permissions
	checkpointEvery time.Duration // the least time between two records of progress

	client       *usher.Client
	done         checkpoint
	due, polled  time.Time
	checkpointed time.Time
	fastest      time.Duration // response to a check of the backlog
}

// run sends a planned batch, waits until the nodes have evaluated it, and updates the history record. It skips the
// messages that an interrupted run of the same batch has stored.
func (s *sending) run(ctx context.Context, b *Batch) (*Result, error) {
	cutoffs, err := b.cutoffs()
	if err != nil {
		return nil, err
	}
	revision := b.history.Rules().Revision()
	if _, err := node.AwaitRevision(ctx, s.conn.NATS(), revision); err != nil {
		return nil, fmt.Errorf("wait for revision %d: %w", revision, err)
	}
	s.checkpointed = time.Now()
	if s.client, err = usher.FromConn(s.conn.NATS()); err != nil {
		return nil, err
	}
	defer s.client.Close()
	if err := s.resume(ctx, fmt.Sprintf("%d-%x-%x", revision, hash(0, string(cutoffs), string(b.options.Similar)), b.survey.digest)); err != nil {
		return nil, err
	}
	if err := b.recordSummaries(ctx, s.conn, false); err != nil {
		return nil, fmt.Errorf("record the import: %w", err)
	}
	result := &Result{Resumed: s.done.Events}
	for s.done.Parts < parts {
		if err := b.messages(s.done.Parts, cutoffs, func(m message) error { return s.publish(ctx, m, b.Counts.Usable) }); err != nil {
			return nil, err
		}
		s.done.Parts++
		if err := s.checkpoint(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.awaitNodes(ctx); err != nil {
		return nil, err
	}
	if err := b.recordSummaries(ctx, s.conn, true); err != nil {
		return nil, fmt.Errorf("record the import: %w", err)
	}
	added, endsEarly := b.coverage()
	result.EndsEarly = endsEarly
	if err := b.history.RecordImport(ctx, s.conn, &history.Import{Command: s.Command, Received: b.received(), Absent: b.absent(), Covers: added}); err != nil {
		return nil, fmt.Errorf("the events are imported, but the history record is not updated: %w", err)
	}
	return result, s.conn.Records(recordKind).Put(ctx, progressKey, []byte("{}"))
}

func (s *sending) resume(ctx context.Context, batch string) error {
	data, err := s.conn.Records(recordKind).Find(ctx, progressKey)
	if json.Unmarshal(data, &s.done) != nil || s.done.Batch != batch {
		s.done = checkpoint{Batch: batch}
	}
	return err
}

func (s *sending) checkpoint(ctx context.Context) error {
	if s.done.Parts < parts && time.Since(s.checkpointed) < s.checkpointEvery {
		return nil
	}
	if err := s.client.Flush(ctx); err != nil {
		return err
	}
	s.checkpointed = time.Now()
	data, err := json.Marshal(s.done)
	if err != nil {
		return err
	}
	return s.conn.Records(recordKind).Put(ctx, progressKey, data)
}

func (s *sending) publish(ctx context.Context, m message, total int) error {
	if err := s.throttle(ctx, m.events); err != nil {
		return err
	}
	if err := s.client.PublishRawAsync(ctx, m.key, m.payload); err != nil {
		return err
	}
	s.done.Events += m.events
	s.progress(Sending, s.done.Events, total)
	return nil
}

// throttle waits for the rate limit, and while the nodes are behind.
func (s *sending) throttle(ctx context.Context, events int) error {
	if s.Rate > 0 {
		const burst = 10 * time.Millisecond // makes up for late timers
		if earliest := time.Now().Add(-burst); s.due.Before(earliest) {
			s.due = earliest
		}
		if err := retry.Sleep(ctx, time.Until(s.due)); err != nil {
			return err
		}
		s.due = s.due.Add(time.Duration(events) * time.Second / time.Duration(s.Rate))
	}
	for pauses := 0; time.Since(s.polled) >= pollEvery; pauses++ {
		asked := time.Now()
		status, err := node.Status(ctx, s.conn.NATS())
		if err != nil {
			return fmt.Errorf("check the nodes' backlog: %w", err)
		}
		backlog := status.Total.Lag + uint64(status.Total.Held)
		if !s.busy(backlog, time.Since(asked)) || pauses == pausesMax {
			s.polled = time.Now()
		} else if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// busy reports whether the import pauses for a backlog that the nodes reported in some time.
func (s *sending) busy(backlog uint64, took time.Duration) bool {
	if s.Rate == 0 {
		return backlog > backlogUnthrottled
	}
	if s.fastest == 0 || took < s.fastest {
		s.fastest = took
	}
	return backlog > backlogMax || took > s.fastest+delayMax
}

// awaitNodes waits until the nodes have read the logs up to their current ends, and then briefly for the
// transitions. Under live traffic, some are always in flight.
func (s *sending) awaitNodes(ctx context.Context) error {
	ends := map[int]uint64{}
	for patience := 20; ; {
		status, err := node.Status(ctx, s.conn.NATS())
		if err != nil {
			return fmt.Errorf("the events are stored, but the nodes' progress is unknown: %w", err)
		}
		read := true
		for i := range status.Partitions {
			p := &status.Partitions[i]
			if _, known := ends[p.Partition]; !known {
				stream, err := s.conn.StreamState(ctx, subject.LogStream(p.Partition))
				if err != nil {
					return err
				}
				ends[p.Partition] = stream.Last
			}
			read = read && p.Seq >= ends[p.Partition]
		}
		if read {
			patience--
			t := &status.Total
			settled := t.Lag == 0 && t.Held+t.Unacknowledged+t.Giving == 0
			if settled || patience == 0 {
				return nil
			}
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}
