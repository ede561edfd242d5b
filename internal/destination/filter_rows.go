package destination

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
)

// A stored trigger waits while the rows on which its message depends are missing or stale (rule 38c).
//
// Take "never bought Acme", whose model has no load yet. Its condition matches no order, so Ann, who did buy Acme,
// enters. The first load lists the column brand in revision 8, and the backfill of that revision makes her exit.
// Her entry must wait not only until revision 8 is stored, but until it is active in her partition. So the gate judges
// the revision that the barrier reports for her, and not the newest one. That also costs no request for each message.

// rowsRecheck is how long the entries of an audience wait without asking a node, once one of them has had to wait.
const rowsRecheck = 500 * time.Millisecond

// rowGate holds back one trigger's entries. It is safe for concurrent use.
type rowGate struct {
	needs   triggerNeeds
	rulesAt func(ctx context.Context, revision uint64) (*modelRules, error)
	syncs   func(context.Context) (map[string]control.ModelSync, error)
	now     func() time.Time // by the servers' clock

	readsSyncs atomic.Bool // an entry has depended on current rows
	closed     sync.Map    // the time.Time until which entries wait, by their audience
}

// pass is a barrier that also returns errBehind while an audience's entries wait for rows. Otherwise it returns the
// revision that the recipient's partition must have reached, which is 0 if the trigger reads no model.
func (g *rowGate) pass(ctx context.Context, key usher.AudienceKey, barrier func() (uint64, error)) (uint64, error) {
	if until, isClosed := g.closed.Load(key); isClosed && time.Now().Before(until.(time.Time)) {
		return 0, errBehind
	}
	// A run succeeds only once its load is live. So if the sync is fresh before the barrier, the user has its rows.
	var syncs map[string]control.ModelSync
	hasSyncs := g.readsSyncs.Load()
	if hasSyncs {
		var err error
		if syncs, err = g.syncs(ctx); err != nil {
			return 0, err
		}
	}
	revision, err := barrier()
	if err != nil {
		return 0, err
	}
	active, err := g.rulesAt(ctx, revision)
	if err != nil {
		return 0, err
	}
	needs := active.needsOf(key, g.needs)
	if !hasSyncs && needsCurrentRows(needs) {
		g.readsSyncs.Store(true)
		return 0, errBehind
	}
	if awaitedRows(needs, syncs, g.now()) != nil {
		g.closed.Store(key, time.Now().Add(rowsRecheck))
		return 0, errBehind
	}
	var loaded uint64
	for i := range needs {
		loaded = max(loaded, needs[i].version)
	}
	return loaded, nil
}

// caughtUp passes the barrier and the gate for an entry. It returns the revision that must be active where the entry's
// recipient is read.
func (f *filter) caughtUp(ctx context.Context, entry *record) (uint64, error) {
	barrier := func() (uint64, error) {
		return f.barrier(ctx, CaughtUpRequest{
			Key:       entry.Key,
			Anonymous: entry.UserID == "" || entry.Scope != "",
			Revision:  f.rule.Revision, // rule 33
		})
	}
	if f.rows == nil {
		_, err := barrier()
		return f.rule.Revision, err
	}
	loaded, err := f.rows.pass(ctx, entry.Audience, barrier)
	return max(f.rule.Revision, loaded), err
}
