package bus

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
)

// preparedKey begins the records, one for each partition, of the revision that its owner
// has asked for, among the definitions.
const preparedKey = "prepared."

const (
	// togetherEvery is how often it is looked for others that have asked.
	togetherEvery = 50 * time.Millisecond
	// togetherMax is for how long a partition without an owner can hold up a change. What
	// was read of the logs for it is good for longer.
	togetherMax = 10 * time.Minute
)

// together is which revision all partitions have asked for, as seen last.
type together struct {
	mu    sync.Mutex
	at    time.Time
	least uint64
}

// awaitAll says that a partition's owner has asked for a revision, and waits until all
// have.
func (b *Bus) awaitAll(p int, revision uint64) error {
	if err := b.sets.defs.overwrite(b.ctx, preparedKey+strconv.Itoa(p), []byte(strconv.FormatUint(revision, 10))); err != nil {
		return err
	}
	look := time.NewTicker(togetherEvery)
	defer look.Stop()
	for began := time.Now(); time.Since(began) < togetherMax; {
		all, err := b.together.asked(b, revision)
		if all || err != nil {
			return err
		}
		select {
		case <-look.C:
		case <-b.ctx.Done():
			return b.ctx.Err()
		}
	}
	b.log.Warn("activating a definition change although a partition is not ready", "partition", p, "revision", revision)
	return nil
}

// asked reports whether all partitions have asked for a revision. Those that wait look once
// for all of them.
func (t *together) asked(b *Bus, revision uint64) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.least < revision && time.Since(t.at) >= togetherEvery/2 {
		least, err := b.leastAsked(b.ctx)
		if err != nil {
			return false, err
		}
		t.at, t.least = time.Now(), least
	}
	return t.least >= revision, nil
}

func (b *Bus) leastAsked(ctx context.Context) (least uint64, err error) {
	n := 0
	err = b.eachRecord(ctx, subject.BucketDefinitions, preparedKey+"*", func(m *storedMessage) error {
		revision, err := strconv.ParseUint(string(m.Data), 10, 64)
		if err != nil {
			return fmt.Errorf("%s: %w", m.Subject, err)
		}
		if n == 0 || revision < least {
			least = revision
		}
		n++
		return nil
	})
	if n < b.inst.Partitions {
		return 0, err
	}
	return least, err
}

// appendTogether appends a revision when the owners of all partitions have asked for it.
func (b *Bus) appendTogether(p int, r partition.AppendRules, done func(partition.RulesAppended)) {
	b.start(func() {
		if err := b.awaitAll(p, r.Revision); err != nil {
			if b.again(1, err, "wait for the other partitions", "partition", p, "revision", r.Revision) {
				done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Doubt})
			}
			return
		}
		r.Together = false
		b.AppendRules(p, r, done)
	})
}
