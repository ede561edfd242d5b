package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The placeholder ids are part of each revision, so that partitions change the list at a position in their
// logs. Gateways may not read revisions. They read a copy of the newest list from the write keys' bucket,
// which notifies them of every change.

// placeholdersKey names that copy. The hash of a write key has no dot.
const placeholdersKey = "settings.placeholders"

// placeholdersRefresh is how often a follower polls the copy, because it misses notifications while it is
// disconnected.
const placeholdersRefresh = 10 * time.Second

type placeholdersRecord struct {
	Revision uint64   `json:"revision"`
	IDs      []string `json:"ids,omitzero"` // as [Manifest.PlaceholderIDs]
	// Entities lets a gateway report the events that a node will reject for their reserved key.
	Entities membership.Scopes `json:"entities,omitempty"`
	// Consents lets a gateway pass on the withdrawals in the calls that it drops.
	Consents []string `json:"consents,omitempty"`
	// Withdrawn has the withdrawing values of the consents that name some.
	Withdrawn map[string][]any `json:"withdrawn,omitempty"`
}

// Placeholders returns the revision's placeholder ids.
func (m *Manifest) Placeholders() membership.Placeholders {
	p, _ := placeholdersOf(m.PlaceholderIDs) // checked when the manifest was read
	return p
}

func placeholdersOf(ids []string) (membership.Placeholders, error) {
	if ids == nil {
		return membership.Placeholders{}, nil
	}
	return membership.NewPlaceholders(ids...)
}

func sameIDs(a, b []string) bool { return (a == nil) == (b == nil) && slices.Equal(a, b) }

// Placeholders returns the placeholder ids of the newest revision.
func (d *Definitions) Placeholders(ctx context.Context) (membership.Placeholders, error) {
	m, err := d.Manifest(ctx)
	return m.Placeholders(), err
}

// EditPlaceholders stores a revision with the list that edit makes of the current one,
// unless it is the same, and passes it on to the gateways. Edit is called again if another
// revision came first.
func (d *Definitions) EditPlaceholders(ctx context.Context, edit func(membership.Placeholders) (membership.Placeholders, error)) (Change, error) {
	change, err := d.change(ctx, ApplyOptions{}, func(set *definitionSet) error {
		p, err := placeholdersOf(set.placeholders)
		if err == nil {
			p, err = edit(p)
		}
		set.placeholders = nil
		if !p.IsDefault() {
			set.placeholders = p.IDs()
		}
		return err
	})
	if err != nil {
		return change, err
	}
	m, err := d.manifest(ctx, change.Revision)
	if err == nil {
		err = d.copyPlaceholders(ctx, &m, change.Placeholders)
	}
	if err != nil {
		return change, fmt.Errorf("revision %d is stored, but gateways get its list only once a node has read it: %w", change.Revision, err)
	}
	return change, nil
}

// copyPlaceholders brings the gateways' copy up to a revision, unless it is of a later
// one. An equal list is rewritten only if the revision has just changed it, so that a
// slower writer of an earlier revision cannot overwrite it.
func (d *Definitions) copyPlaceholders(ctx context.Context, m *Manifest, changed bool) error {
	withdrawn, err := d.withdrawingValues(ctx, m)
	if err != nil {
		return err
	}
	next := &placeholdersRecord{m.Revision, m.PlaceholderIDs, m.Scopes(), m.namesOf(audience.KindConsent), withdrawn}
	return d.conn.retry(ctx, d.conn.cfg.Patience, "store the placeholder ids for gateways", func() error {
		return updateJSON(ctx, d.conn, subject.BucketKeys, placeholdersKey, func(have placeholdersRecord) (*placeholdersRecord, error) {
			same := sameIDs(have.IDs, next.IDs) && slices.Equal(have.Entities, next.Entities) && slices.Equal(have.Consents, next.Consents) &&
				maps.EqualFunc(have.Withdrawn, next.Withdrawn, slices.Equal)
			needless := same && !changed
			if have.Revision >= m.Revision || needless {
				return nil, nil
			}
			return next, nil
		})
	})
}

// withdrawingValues returns [placeholdersRecord.Withdrawn] for a revision.
func (d *Definitions) withdrawingValues(ctx context.Context, m *Manifest) (map[string][]any, error) {
	withdrawn := make(map[string][]any)
	if len(m.namesOf(audience.KindConsent)) == 0 {
		return withdrawn, nil
	}
	defs, err := d.load(ctx, m.Audiences) // all, because it replaces the connection's cache
	if err != nil {
		return nil, err
	}
	for _, def := range defs {
		if values := def.ConsentValues.Withdrawn; values != nil {
			withdrawn[def.Consent()] = values
		}
	}
	return withdrawn, nil
}

// repairPlaceholders copies a revision's list for the gateways, in case its author
// stopped before doing so.
func (b *Bus) repairPlaceholders(revision uint64) {
	b.start(func() {
		m, err := b.sets.manifest(b.ctx, revision)
		if err == nil {
			err = b.sets.defs.copyPlaceholders(b.ctx, &m, false)
		}
		if err != nil && b.ctx.Err() == nil {
			b.log.Warn("gateways may have outdated placeholder ids", "revision", revision, "err", err)
		}
	})
}

// ReadPlaceholders reads the installation's placeholder ids with one request, which needs
// a gateway's or an operator's permissions. Without them, it waits until ctx ends.
func ReadPlaceholders(ctx context.Context, nc *nats.Conn) (membership.Placeholders, error) {
	var r placeholdersRecord
	m, err := leader.Get(ctx, nc, bucketStream(subject.BucketKeys), leader.Query{Last: bucketSubject(subject.BucketKeys, placeholdersKey)})
	if err == nil && m != nil && len(m.Data) > 0 {
		err = json.Unmarshal(m.Data, &r)
	}
	if err != nil {
		return membership.Placeholders{}, err
	}
	return placeholdersOf(r.IDs)
}

// PlaceholderFollower holds the installation's placeholder ids for a gateway. It is safe
// for concurrent use.
type PlaceholderFollower struct {
	conn    *Conn
	current atomic.Pointer[membership.Placeholders]
	record  atomic.Pointer[placeholdersRecord]
	stop    func()
}

// FollowPlaceholders reads the placeholder ids and keeps them up to date until Close. It
// needs only a gateway's permissions. While they cannot be read it keeps the last list,
// at first the default.
func (c *Conn) FollowPlaceholders() (*PlaceholderFollower, error) {
	f := &PlaceholderFollower{conn: c}
	f.current.Store(new(membership.Placeholders))
	f.record.Store(new(placeholdersRecord))
	changed, done := make(chan struct{}, 1), make(chan struct{})
	unwatch, err := c.WriteKeys().Watch(func(name string) {
		if name == placeholdersKey {
			notify(changed)
		}
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.stop = func() {
		unwatch()
		cancel()
		<-done
	}
	f.read(ctx)
	go func() {
		defer close(done)
		refresh := time.NewTicker(placeholdersRefresh)
		defer refresh.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-refresh.C:
			}
			f.read(ctx)
		}
	}()
	return f, nil
}

func (f *PlaceholderFollower) read(ctx context.Context) {
	r, _, err := readJSON[placeholdersRecord](ctx, f.conn, subject.BucketKeys, placeholdersKey)
	var p membership.Placeholders
	if err == nil {
		p, err = placeholdersOf(r.IDs)
	}
	if err != nil {
		f.conn.log.Debug("cannot read the placeholder ids", "err", err)
		return
	}
	f.current.Store(&p)
	f.record.Store(&r)
}

// Scopes returns the names of the entities that were read last.
func (f *PlaceholderFollower) Scopes() membership.Scopes { return f.record.Load().Entities }

// Consents returns the names of the consent traits that were read last.
func (f *PlaceholderFollower) Consents() []string { return f.record.Load().Consents }

// Withdrawn returns the withdrawing values of those among [PlaceholderFollower.Consents] that name some. The caller
// must not change them.
func (f *PlaceholderFollower) Withdrawn() map[string][]any { return f.record.Load().Withdrawn }

// Placeholders returns the list that was read last.
func (f *PlaceholderFollower) Placeholders() membership.Placeholders { return *f.current.Load() }

// Close stops following.
func (f *PlaceholderFollower) Close() { f.stop() }
