package bus

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/rules"
)

// Evaluation returns the installation's evaluation version, or 0 if nothing has been stored yet. The error
// wraps [ErrEvaluation] if it is newer than this build's.
func (d *Definitions) Evaluation(ctx context.Context) (int, error) {
	head, err := d.head(ctx)
	return min(head.evaluation, rules.EvaluationVersion), err // a higher one is a level
}

// CheckAge returns an error that wraps [ErrTooOld] if this build cannot upgrade the
// installation. It writes nothing, so it can run before [Conn.Install].
func (d *Definitions) CheckAge(ctx context.Context) error {
	// An installation that never had definitions shows its age only in its checkpoints.
	for _, record := range [][2]string{{subject.BucketDefinitions, headKey}, {subject.BucketCheckpoints, "*"}} {
		m, err := d.conn.getLast(ctx, record[0], record[1])
		if err != nil {
			return err
		}
		var stored struct{ Evaluation int }
		if m == nil || json.Unmarshal(m.Data, &stored) != nil {
			continue
		}
		if stored.Evaluation < rules.EvaluationOldest {
			return errTooOld()
		}
		break
	}
	return nil
}

func errTooOld() error {
	return fmt.Errorf("%w (this build upgrades from evaluation %d): %w", ErrTooOld, rules.EvaluationOldest, ErrEvaluation)
}

// TakeOver upgrades the installation to this build's evaluation version, and returns the previous one. From
// then on, builds of the previous version may neither run a partition nor change the definitions. The caller
// must ensure that none is running. It does not finalize: only a new installation gets the newest level.
func (d *Definitions) TakeOver(ctx context.Context) (before int, err error) {
	for {
		head, err := d.head(ctx)
		if err != nil || head.evaluation >= rules.EvaluationVersion {
			return min(head.evaluation, rules.EvaluationVersion), err
		}
		if (head.revision > 0 || head.evaluation > 0) && head.evaluation < rules.EvaluationOldest {
			return 0, errTooOld()
		}
		if err := d.conn.Restoration().convertPauses(ctx, head.evaluation); err != nil {
			return 0, fmt.Errorf("keep the restored triggers paused: %w", err)
		}
		m, err := d.manifest(ctx, head.revision)
		if err != nil {
			return 0, err
		}
		stored := logform.Takeover{Evaluation: head.evaluation}
		if stored.WholePending() {
			if head.wholeEnds, err = d.conn.currentLogEnds(ctx); err != nil {
				return 0, fmt.Errorf("record the ends of the logs: %w", err)
			}
		}
		if stored.Pending() {
			head.legacyEnds = head.wholeEnds
		}
		m.Evaluation = max(m.Evaluation, rules.EvaluationVersion)
		if moved, err := d.advance(ctx, head, m); err != nil || moved {
			return head.evaluation, err
		}
	}
}

// currentLogEnds returns where each log ends now.
func (c *Conn) currentLogEnds(ctx context.Context) ([]logform.End, error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return nil, err
	}
	ends := make([]logform.End, inst.Partitions)
	for p := range ends {
		name := subject.LogStream(p)
		stream, err := retried(ctx, c, "look up "+name, func() (jetstream.Stream, error) {
			stream, err := c.js.Stream(ctx, name)
			if err == nil && leaderless(stream.CachedInfo()) { // a replica may lag
				return nil, nats.ErrNoResponders
			}
			return stream, err
		})
		if err != nil {
			return nil, err
		}
		state := stream.CachedInfo().State
		latest := c.Now()
		if state.LastTime.After(latest) { // a server's clock was ahead
			latest = state.LastTime
		}
		ends[p] = logform.End{Seq: state.LastSeq, Time: latest.UnixNano()}
	}
	return ends, nil
}

// legacyEnd returns where the rules from before evaluation 20 end in p's log. A node opens its bus before it takes
// the installation over, so this is read at the first use.
func (b *Bus) legacyEnd(ctx context.Context, p int) (logform.End, error) {
	if err := b.loadTakeover(ctx, &b.takeover); err != nil {
		return logform.End{}, err
	}
	return b.takeover.End(p), nil
}

// loadTakeover makes one attempt to fill a cache.
func (c *Conn) loadTakeover(ctx context.Context, cache *logform.Cache) error {
	return cache.Load(func() ([]byte, error) {
		m, err := c.client.Get(ctx, bucketStream(subject.BucketDefinitions), jsclient.Query{Last: definitionSubject(headKey)})
		if err != nil || m == nil {
			return nil, err
		}
		return m.Data, nil
	})
}
