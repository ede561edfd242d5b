package bus

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Erasures is an installation's erasure list in portable form. It holds no user id, but
// its secrets let the holder test whether a given id is on it.
type Erasures struct {
	Format     int       `json:"usherErasures"`
	Partitions int       `json:"partitions"`
	Secrets    [][]byte  `json:"secrets"`
	Erased     []Erasure `json:"erased"`
}

// Erasure is one erased user in [Erasures].
type Erasure struct {
	Partition int       `json:"partition"`
	Hash      string    `json:"hash"`
	Time      time.Time `json:"time"`
	Open      bool      `json:"open,omitempty"` // trait updates are accepted again
}

const (
	erasuresFormat = 1
	// secretsMax bounds the secrets of an imported list: each costs a hash for every event.
	secretsMax = 16
	hashDigits = 32
)

// ErrErasures is returned for an erasure list that is invalid.
var ErrErasures = errors.New("invalid erasure list")

// Check returns an error that wraps [ErrErasures] if the list cannot be imported.
func (e *Erasures) Check() error {
	switch {
	case e.Format != erasuresFormat:
		return fmt.Errorf("%w: usherErasures is %d, want %d", ErrErasures, e.Format, erasuresFormat)
	case e.Partitions < 1 || e.Partitions > subject.PartitionsMax:
		return fmt.Errorf("%w: %d partitions, want 1 to %d", ErrErasures, e.Partitions, subject.PartitionsMax)
	case e.Erased == nil:
		return fmt.Errorf("%w: the field erased is missing", ErrErasures)
	case len(e.Secrets) > secretsMax, len(e.Secrets) == 0 && len(e.Erased) > 0:
		return fmt.Errorf("%w: %d secrets, want 1 to %d", ErrErasures, len(e.Secrets), secretsMax)
	case slices.ContainsFunc(e.Secrets, func(s []byte) bool { return len(s) != secretSize }):
		return fmt.Errorf("%w: a secret is not %d bytes long", ErrErasures, secretSize)
	}
	for i, x := range e.Erased {
		_, err := hex.DecodeString(x.Hash)
		switch {
		case err != nil || len(x.Hash) != hashDigits || x.Hash != strings.ToLower(x.Hash):
			return fmt.Errorf("%w: entry %d: the hash is not %d lower-case hexadecimal digits", ErrErasures, i+1, hashDigits)
		case x.Partition < 0 || x.Partition >= e.Partitions:
			return fmt.Errorf("%w: entry %d: partition %d of %d", ErrErasures, i+1, x.Partition, e.Partitions)
		case x.Time.UnixMilli() <= 0:
			return fmt.Errorf("%w: entry %d has no time", ErrErasures, i+1)
		}
	}
	return nil
}

// ExportErasures reads the erasure list. The error wraps [ErrNotInstalled] if there is no
// installation.
func (c *Conn) ExportErasures(ctx context.Context) (*Erasures, error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return nil, err
	}
	return c.exportErasures(ctx, inst.Partitions)
}

func (c *Conn) exportErasures(ctx context.Context, partitions int) (out *Erasures, err error) {
	out = &Erasures{Format: erasuresFormat, Partitions: partitions, Erased: []Erasure{}}
	for p := range partitions {
		list, err := c.ErasureList(ctx, p)
		if err != nil {
			return nil, err
		}
		for _, t := range list.Latest() {
			out.Erased = append(out.Erased, Erasure{Partition: p, Hash: t.Hash, Time: time.UnixMilli(t.Time).UTC(), Open: t.Open})
		}
	}
	if out.Secrets, _, err = c.readSecrets(ctx); err != nil {
		return nil, fmt.Errorf("read the erasure list: %w", err)
	}
	return out, nil
}

// ImportErasures adds a list to the installation's own, erases the listed users that are stored here, and
// returns their number. It keeps a user who came back after an erasure that the installation already knows
// of.
//
// No node may run meanwhile. Only a node's credentials permit it. It is idempotent: after a
// failure, call it again.
func (c *Conn) ImportErasures(ctx context.Context, from *Erasures) (erased int, err error) {
	return c.importErasures(ctx, from, false)
}

// importErasures is [Conn.ImportErasures]. During a restore, the logs accept no messages.
func (c *Conn) importErasures(ctx context.Context, from *Erasures, restoring bool) (erased int, err error) {
	if err := from.Check(); err != nil || len(from.Erased) == 0 {
		return 0, err
	}
	b, err := c.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer b.Close()
	b.restoring = restoring
	if err := b.requestOrphanSearch(ctx); err != nil {
		return 0, fmt.Errorf("schedule the search for the entities of erased users: %w", err)
	}
	if err := c.discardMigrationCopy(ctx, &b.inst); err != nil {
		return 0, err
	}
	if err := b.addSecrets(ctx, from.Secrets); err != nil {
		return 0, fmt.Errorf("store the secrets of the erasure list: %w", err)
	}
	outside, err := b.keysOutsideLogs(ctx, partition.NewErasureList(from.Secrets, from.tombstones(0, 1)))
	if err != nil {
		return 0, fmt.Errorf("look for erased users: %w", err)
	}
	for p := range b.inst.Partitions {
		n, err := b.importInto(ctx, p, from, outside)
		erased += n
		if err != nil {
			return erased, fmt.Errorf("import the erasure list of partition %d: %w", p, err)
		}
	}
	return erased, nil
}

// tombstones returns the entries that may belong to partition p of the given count. A key's partitions under
// two counts are equal modulo their greatest common divisor.
func (e *Erasures) tombstones(p, partitions int) []partition.Tombstone {
	gcd := partitions
	for rest := e.Partitions; rest > 0; {
		gcd, rest = rest, gcd%rest
	}
	latest := make(map[string]partition.Tombstone)
	for _, x := range e.Erased {
		t := partition.Tombstone{Hash: x.Hash, Time: x.Time.UnixMilli(), LogTime: x.Time.UnixMilli(), Open: x.Open}
		if x.Partition%gcd == p%gcd && supersedes(t, latest[t.Hash]) {
			latest[t.Hash] = t
		}
	}
	return slices.Collect(maps.Values(latest))
}

// supersedes reports whether a tombstone is of a later erasure, or ends the block of the same.
func supersedes(t, old partition.Tombstone) bool {
	if t.Time != old.Time {
		return t.Time > old.Time
	}
	return t.Open && !old.Open
}

func (c *Conn) addSecrets(ctx context.Context, more [][]byte) error {
	for {
		have, revision, err := c.readSecrets(ctx)
		all := have
		for _, secret := range more {
			if !slices.ContainsFunc(all, func(s []byte) bool { return bytes.Equal(s, secret) }) {
				all = append(all, secret)
			}
		}
		if err != nil || len(all) == len(have) {
			return err
		}
		if err := c.storeSecrets(ctx, all, revision); err != nil {
			return err
		}
	}
}

// keySet collects the keys that are on a list.
type keySet struct {
	list *partition.ErasureList
	keys map[membership.UserKey]partition.Tombstone
}

func (s *keySet) note(key membership.UserKey) {
	if t, listed := s.list.Find(key, math.MaxUint64); listed {
		s.keys[membership.UserKey(strings.Clone(string(key)))] = t
	}
}

// keysOutsideLogs finds the listed keys that have a snapshot, a transition, a rejected message or an entry in a sync's state.
func (b *Bus) keysOutsideLogs(ctx context.Context, list *partition.ErasureList) (*keySet, error) {
	found := &keySet{list, make(map[membership.UserKey]partition.Tombstone)}
	lastToken := func(m *nats.Msg) string { return m.Subject[strings.LastIndexByte(m.Subject, '.')+1:] }
	sources := map[string]func(*nats.Msg) []membership.UserKey{
		subject.StreamRejected: mentionedKeys,
		subject.StreamTransitions: func(m *nats.Msg) []membership.UserKey {
			key, _ := subject.Decode(subject.Token(lastToken(m))) // empty if it is no key
			return []membership.UserKey{membership.UserKey(key)}
		},
	}
	for _, stream := range stateStreams(&b.inst) {
		sources[stream] = func(m *nats.Msg) []membership.UserKey {
			if stream == subject.StreamSyncState {
				return syncedKeys(m.Data)
			}
			key, _ := subject.FromBucketKey(lastToken(m)) // empty if it is no key
			return []membership.UserKey{membership.UserKey(key)}
		}
	}
	for stream, keysOf := range sources {
		_, err := b.client.FindAll(ctx, stream, nil, func(m *nats.Msg, _ jsclient.Metadata) bool {
			for _, key := range keysOf(m) {
				found.note(key)
			}
			return false
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", stream, err)
		}
	}
	return found, nil
}

// importInto erases before it stores tombstones, so that a second attempt finds the users that the first one
// missed.
func (b *Bus) importInto(ctx context.Context, p int, from *Erasures, outside *keySet) (int, error) {
	imported := from.tombstones(p, b.inst.Partitions)
	if len(imported) == 0 {
		return 0, nil
	}
	own, err := b.ErasureList(ctx, p)
	if err != nil {
		return 0, err
	}
	log, err := b.client.StreamState(ctx, subject.LogStream(p))
	if err != nil {
		return 0, err
	}
	batch, err := b.listedIn(ctx, p, log.Last, outside, own)
	if err == nil && len(batch) > 0 {
		err = b.eraseStopped(ctx, p, log.Last, batch)
	}
	if err != nil {
		return 0, err
	}
	imported = slices.DeleteFunc(imported, func(t partition.Tombstone) bool {
		have, _ := own.ByHash(t.Hash, log.Last+1)
		return !supersedes(t, have)
	})
	for i := range imported {
		imported[i].Seq = log.Last + 1
	}
	return len(batch), b.storeTombstones(ctx, p, imported)
}

// listedIn returns the erasures that an import calls for in p, whose log ends at last.
func (b *Bus) listedIn(ctx context.Context, p int, last uint64, outside *keySet, own *partition.ErasureList) ([]*pendingErasure, error) {
	found := &keySet{outside.list, maps.Clone(outside.keys)}
	_, err := b.client.Find(ctx, subject.LogStream(p), jsclient.ConsumerConfig{}, last, func(m *nats.Msg, _ jsclient.Metadata) bool {
		if key, readable := ownerOf(m); readable && key != "" {
			found.note(key)
		}
		return false
	})
	var batch []*pendingErasure
	for key, t := range found.keys { // the order does not matter
		have, known := own.Find(key, math.MaxUint64)
		returned := known && have.Open && have.Time >= t.Time
		if !returned && partition.Routed(key, p, b.inst.Partitions) == nil {
			batch = append(batch, &pendingErasure{Erase: partition.Erase{Key: key, Before: membership.Position{At: membership.Never, Seq: last + 1}}})
		}
	}
	return batch, err
}

// eraseStopped erases keys while no node runs. Their messages may be at or after the checkpoint, so it first
// records for the next owner that the gap is not data loss.
func (b *Bus) eraseStopped(ctx context.Context, p int, last uint64, batch []*pendingErasure) error {
	if err := b.storeWithRetry(ctx, &nats.Msg{Subject: erasuresSubject(p, "edited"), Data: strconv.AppendUint(nil, last, 10)}); err != nil {
		return err
	}
	c, err := b.Checkpoint(ctx, p)
	if err != nil {
		return err
	}
	if c != nil && slices.ContainsFunc(batch, func(e *pendingErasure) bool { return e.Key == c.Transition.Register.Key }) {
		c.Transition = partition.StoredTransition{}
		data, err := encodeCheckpoint(c)
		if err == nil {
			err = b.storeWithRetry(ctx, &nats.Msg{Subject: checkpointSubject(p), Data: data})
		}
		if err != nil {
			return err
		}
	}
	return b.erase(ctx, p, batch)
}
