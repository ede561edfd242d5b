package bus

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// migrationKey is the lease's record in the installation's bucket. Its value is the progress.
	migrationKey         = "migration"
	migrationLeaseExpiry = 3 * time.Second
	leaseRenewals        = 12 // within the expiry
)

// migrationLease lets one node migrate while the others wait, and logs the progress on all of
// them. The holder rewrites the record, and a node takes over when it has seen no change for
// the expiry. Two holders at once waste work but do no harm.
type migrationLease struct {
	conn     *Conn
	expiry   time.Duration
	progress atomic.Pointer[func() string] // of this node; nil before it has any

	revision uint64    // last seen
	since    time.Time // when it was first seen
	logged   time.Time
}

// try calls do under the lease, unless another node holds it.
func (l *migrationLease) try(ctx context.Context, do func() error) (ran bool, err error) {
	subj := bucketSubject(subject.BucketInstallation, migrationKey)
	held, err := l.conn.client.Get(ctx, bucketStream(subject.BucketInstallation), jsclient.Query{Last: subj})
	if err != nil {
		return false, fmt.Errorf("read the migration's lease: %w", err)
	}
	revision := uint64(0)
	if held != nil {
		revision = held.Seq
		if revision != l.revision {
			l.revision, l.since = revision, time.Now()
		}
		if time.Since(l.since) < l.expiry {
			l.log("waiting for the lease of the snapshot migration", string(held.Data))
			return false, nil
		}
	}
	r, err := l.conn.client.Appends.Store(ctx, jsclient.Expecting(subj, []byte(l.describe()), revision))
	if err != nil {
		return false, fmt.Errorf("take the migration's lease: %w", err)
	}
	if r.Refused() {
		return false, nil
	}
	holding, release := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer release()
	renewing.Go(func() {
		l.logged = time.Time{}
		for retry.Sleep(holding, l.expiry/leaseRenewals) == nil {
			progress := l.describe()
			l.log("migrating the snapshots to shards", progress)
			_, _ = l.conn.client.Appends.Store(holding, &nats.Msg{Subject: subj, Data: []byte(progress)}) // at worst another node takes over
		}
	})
	return true, do()
}

func (l *migrationLease) describe() string {
	if progress := l.progress.Load(); progress != nil {
		return (*progress)()
	}
	return "creating the shards"
}

// report describes the progress as a count from now on.
func (l *migrationLease) report(verb string, done *atomic.Uint64, total uint64) {
	progress := func() string { return fmt.Sprintf("%s %d of %d records", verb, min(done.Load(), total), total) }
	l.progress.Store(&progress)
}

func (l *migrationLease) log(what, progress string) {
	if time.Since(l.logged) >= l.expiry {
		l.logged = time.Now()
		l.conn.log.Info("upgrade in progress", "step", what, "progress", progress)
	}
}

// remove deletes the record. One that stays has no effect on a sharded installation.
func (l *migrationLease) remove(ctx context.Context) {
	_, _ = l.conn.client.Purge(ctx, bucketStream(subject.BucketInstallation), bucketSubject(subject.BucketInstallation, migrationKey), 0)
}
