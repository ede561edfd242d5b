package bus

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// The erasure list is stored in the installation's bucket, which a backup copies after the
// checkpoints:
//
//	erasures.secrets               the secrets of the keyed hashes
//	erasures.<p>.<hash>.<seq>      one tombstone
//	erasures.<p>.edited            see [partition.ErasuresRead]

// secretSize is the length of a secret in bytes.
const secretSize = 32

var _ partition.StagedErasureBus = (*Bus)(nil)

func erasuresStream() string { return bucketStream(subject.BucketInstallation) }
func secretsSubject() string { return bucketSubject(subject.BucketInstallation, "erasures.secrets") }

func erasuresSubject(p int, rest string) string {
	return bucketSubject(subject.BucketInstallation, "erasures."+strconv.Itoa(p)+"."+rest)
}

// ReadErasures reads p's erasure list. It creates the installation's secret if there is none.
func (b *Bus) ReadErasures(p int, done func(partition.ErasuresRead)) {
	var in partition.ErasuresRead
	b.retryInBackground("read the erasure list", func(ctx context.Context) (err error) {
		if _, err := b.ensureSecrets(ctx); err != nil {
			return err
		}
		in, err = b.readErasures(ctx, p)
		return err
	}, func() { done(in) }, "partition", p)
}

// StoreTombstones adds to p's erasure list.
func (b *Bus) StoreTombstones(p int, s partition.StoreTombstones, done func(partition.TombstonesStored)) {
	b.retryInBackground("store an erasure",
		func(ctx context.Context) error { return b.storeTombstones(ctx, p, s.Tombstones) },
		func() { done(partition.TombstonesStored{Seq: s.Seq}) }, "partition", p)
}

// DeleteDropped deletes the messages of p's log that its erasure list drops. The server
// rewrites a file for each, so it pauses for as long as each deletion took.
func (b *Bus) DeleteDropped(p int, d partition.DeleteDropped, done func(partition.DroppedDeleted)) {
	b.retryInBackground("delete the messages of erased users", func(ctx context.Context) error {
		list, err := b.ErasureList(ctx, p)
		if err != nil {
			return err
		}
		legacy, err := b.legacyEnd(ctx, p)
		if err != nil {
			return err
		}
		cfg := jsclient.ConsumerConfig{StartSeq: d.From}
		found, err := b.client.Find(ctx, subject.LogStream(p), cfg, d.Below-1, func(m *nats.Msg, meta jsclient.Metadata) bool {
			msg := logMessage(m, meta, legacy)
			return list.Drops(&msg)
		})
		for i := 0; err == nil && i < len(found); i++ {
			begun := time.Now()
			if err = b.client.EraseMessage(ctx, subject.LogStream(p), found[i]); err == nil {
				err = retry.Sleep(ctx, time.Since(begun))
			}
		}
		return err
	}, func() { done(partition.DroppedDeleted{Below: d.Below}) }, "partition", p)
}

// ErasureList reads a partition's erasure list.
func (c *Conn) ErasureList(ctx context.Context, p int) (*partition.ErasureList, error) {
	in, err := c.readErasures(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("read the erasure list of partition %d: %w", p, err)
	}
	return partition.NewErasureList(in.Secrets, in.Tombstones), nil
}

func (c *Conn) readErasures(ctx context.Context, p int) (in partition.ErasuresRead, err error) {
	if in.Secrets, _, err = c.readSecrets(ctx); err != nil {
		return in, err
	}
	all := erasuresSubject(p, ">")
	last, err := c.client.Get(ctx, erasuresStream(), jsclient.Query{Last: all})
	if err != nil || last == nil {
		return in, err
	}
	// A tombstone that is stored again moves to the end, so the read goes on to there.
	cfg := jsclient.ConsumerConfig{Filters: []string{all}}
	err = c.client.Read(ctx, erasuresStream(), cfg, math.MaxUint64, func(m *nats.Msg, _ jsclient.Metadata) error {
		if m.Subject == erasuresSubject(p, "edited") {
			return json.Unmarshal(m.Data, &in.Edited)
		}
		var t partition.Tombstone
		err := json.Unmarshal(m.Data, &t)
		in.Tombstones = append(in.Tombstones, t)
		return err
	})
	return in, err
}

func (c *Conn) readSecrets(ctx context.Context) (secrets [][]byte, revision uint64, err error) {
	m, err := c.client.Get(ctx, erasuresStream(), jsclient.Query{Last: secretsSubject()})
	if err != nil || m == nil {
		return nil, 0, err
	}
	if err := json.Unmarshal(m.Data, &secrets); err != nil || len(secrets) == 0 {
		return nil, 0, fmt.Errorf("%s is damaged: restore a backup", secretsSubject())
	}
	return secrets, m.Seq, nil
}

// ensureSecrets returns the installation's secrets, and creates the first if there is none.
func (c *Conn) ensureSecrets(ctx context.Context) ([][]byte, error) {
	for {
		secrets, _, err := c.readSecrets(ctx)
		if err != nil || len(secrets) > 0 {
			return secrets, err
		}
		secret := make([]byte, secretSize)
		_, _ = rand.Read(secret) // does not fail
		if err := c.storeSecrets(ctx, [][]byte{secret}, 0); err != nil {
			return nil, err
		}
	}
}

// storeSecrets does nothing if the record has another revision by now.
func (c *Conn) storeSecrets(ctx context.Context, secrets [][]byte, revision uint64) error {
	data, _ := json.Marshal(secrets) // cannot fail: bytes
	return c.storeWithRetry(ctx, jsclient.Expecting(secretsSubject(), data, revision))
}

func (c *Conn) storeTombstones(ctx context.Context, p int, all []partition.Tombstone) error {
	for _, t := range all {
		data, _ := json.Marshal(t) // cannot fail: numbers and a string
		m := &nats.Msg{Subject: erasuresSubject(p, t.Hash+"."+strconv.FormatUint(t.Seq, 10)), Data: data}
		if err := c.storeWithRetry(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// erasuresOf reads the part of the erasure list that concerns one key, and returns the key's
// partition with it.
func (c *Conn) erasuresOf(ctx context.Context, key membership.UserKey, partitions int) (*partition.ErasureList, int, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, 0, err
	}
	p := subject.Partition(token, partitions)
	secrets, _, err := c.readSecrets(ctx)
	if err != nil {
		return nil, p, err
	}
	var found []partition.Tombstone
	for _, hash := range partition.NewErasureList(secrets, nil).Hashes(key) {
		for q := (jsclient.Query{Seq: 1, Next: erasuresSubject(p, hash+".*")}); ; {
			m, err := c.client.Get(ctx, erasuresStream(), q)
			if err != nil {
				return nil, p, err
			}
			if m == nil {
				break
			}
			var t partition.Tombstone
			if err := json.Unmarshal(m.Data, &t); err != nil {
				return nil, p, fmt.Errorf("%s: %w", m.Subject, err)
			}
			found, q.Seq = append(found, t), m.Seq+1
		}
	}
	return partition.NewErasureList(secrets, found), p, nil
}

// isErased reports whether the erasure list drops a message that did not reach its key's log, so that no
// owner has checked it.
func (c *Conn) isErased(ctx context.Context, msg *partition.Message, partitions int) (bool, error) {
	key, _ := rules.SenderOf(msg.Payload)
	if _, invalid := subject.Encode(string(key)); invalid != nil {
		return false, nil //nolint:nilerr // it names no user
	}
	list, _, err := c.erasuresOf(ctx, key, partitions)
	msg.Seq = math.MaxUint64
	return err == nil && list.Drops(msg), err
}

// LiftErasure ends the block on an erased key's trait updates, and reports whether there was
// one. It returns when the partition's owner has applied that.
func (b *Bus) LiftErasure(ctx context.Context, key membership.UserKey) (lifted bool, err error) {
	for {
		list, p, err := b.erasuresOf(ctx, key, b.inst.Partitions)
		if err != nil {
			return false, fmt.Errorf("read the erasure list: %w", err)
		}
		t, erased := list.Find(key, math.MaxUint64)
		if !erased || t.Open {
			return lifted, nil
		}
		if !lifted {
			tick := partition.AppendTick{Erasures: &partition.ErasureRecord{Lift: []string{t.Hash}}}
			if err := b.storeWithRetry(ctx, &nats.Msg{Subject: subject.Log(p, subject.KindTick), Data: partition.EncodeTick(tick)}); err != nil {
				return false, err
			}
			lifted = true
		}
		if err := retry.Sleep(ctx, jsclient.BackoffMin); err != nil {
			return false, err
		}
	}
}

// BlockedKeys is the set of erased users who accept no trait updates. A producer that stores keys calls
// Refresh after each write and removes those that are blocked by then; the erasure removes all others. It is
// not safe for concurrent use.
type BlockedKeys struct {
	conn     *Conn
	revision uint64
	lists    []*partition.ErasureList // by partition
}

// BlockedKeys returns a set that is empty until its first Refresh.
func (c *Conn) BlockedKeys() *BlockedKeys { return &BlockedKeys{conn: c} }

// Refresh reads the erasure list if it has changed.
func (b *BlockedKeys) Refresh(ctx context.Context) error {
	c := b.conn
	return c.retry(ctx, c.cfg.Patience, "read the erasure list", func() error {
		last, err := c.client.Get(ctx, erasuresStream(), jsclient.Query{Last: bucketSubject(subject.BucketInstallation, "erasures.*.*.*")})
		if err != nil || last == nil || last.Seq == b.revision {
			return err
		}
		inst, _, err := c.readInstallation(ctx)
		lists := make([]*partition.ErasureList, inst.Partitions)
		for p := 0; p < len(lists) && err == nil; p++ {
			lists[p], err = c.ErasureList(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("look for erased users: %w", err)
		}
		b.lists, b.revision = lists, last.Seq
		return nil
	})
}

// Has reports whether a key was blocked at the last Refresh.
func (b *BlockedKeys) Has(key membership.UserKey) bool {
	t, erased := b.listOf(key).Find(key, math.MaxUint64)
	return erased && !t.Open
}

// listOf returns the erasure list of a key's partition, or nil.
func (b *BlockedKeys) listOf(key membership.UserKey) *partition.ErasureList {
	if b == nil || len(b.lists) == 0 {
		return nil
	}
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil
	}
	return b.lists[subject.Partition(token, len(b.lists))]
}
