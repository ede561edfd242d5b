package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// ownershipOf returns the owned keys or the owner in a stored snapshot. An undecodable one has neither.
func ownershipOf(snapshot []byte) ([]rules.OwnedKey, rules.Owner) {
	state, err := partition.DecodeSnapshotState(snapshot)
	if err != nil {
		return nil, rules.Owner{}
	}
	owned, owner, err := session.DecodeOwnership(state)
	if err != nil {
		return nil, rules.Owner{}
	}
	return owned, owner
}

// eraseOwned tells the entities on a user's list that the user was erased at an instant. Their partitions erase
// those that the user owns. A restore cannot tell them: it erases those that are on the erasure list themselves,
// and leaves any others to the search at the next start.
func (b *Bus) eraseOwned(ctx context.Context, owned []rules.OwnedKey, at int64) error {
	if b.restoring {
		return nil
	}
	if at == membership.Never { // an imported erasure
		at = time.Now().UnixMilli()
	}
	return removeEach(ctx, partition.OwnedErasures(owned, at, b.inst.Partitions), func(ctx context.Context, t partition.AppendTransfer) error {
		err := b.storeWithRetry(ctx, &nats.Msg{Subject: subject.Log(t.To, subject.KindTransfers), Data: partition.EncodeTransfer(&t.Transfer)})
		if err != nil {
			return fmt.Errorf("erase an owned entity in partition %d: %w", t.To, err)
		}
		return nil
	})
}

// orphans collects the entities that hold the ids of an erased owner although no list named them: they outlived
// their entry, or a restore or a crash brought them back.
type orphans struct {
	erased *BlockedKeys
	found  map[rules.OwnedKey]int64 // when the owner was erased
}

// note adds an entity if its owner was erased after the claim, or has not returned.
func (o *orphans) note(entity membership.UserKey, owner rules.Owner) {
	key := owner.Key()
	if key == "" || key == entity {
		return
	}
	if t, listed := o.erased.listOf(key).Find(key, math.MaxUint64); listed && (owner.At <= t.LogTime || !t.Open) {
		o.found[rules.OwnedKey{Key: membership.UserKey(strings.Clone(string(entity))), Writer: session.WriterHash(key)}] = t.LogTime
	}
}

// noteTransition notes an entity by its transition, which outlives an expired entity.
func (o *orphans) noteTransition(m *nats.Msg) {
	var t struct{ Key, Scope, UserID, AnonymousID, Position string }
	removal := strings.HasPrefix(m.Subject, strings.TrimSuffix(subject.RemovalsAll, ">"))
	if removal || !strings.Contains(m.Subject, ":") || json.Unmarshal(m.Data, &t) != nil || t.Scope == "" {
		return
	}
	if at, err := membership.ParsePosition(t.Position); err == nil {
		o.note(membership.UserKey(t.Key), rules.Owner{UserID: t.UserID, AnonymousID: t.AnonymousID, At: at.At})
	}
}

// requestOrphanSearch makes the daily search due at the next start, if an entity is declared.
func (b *Bus) requestOrphanSearch(ctx context.Context) error {
	manifest, err := b.sets.defs.Manifest(ctx)
	if err != nil || len(manifest.Scopes()) == 0 {
		return err
	}
	return b.storeWithRetry(ctx, &nats.Msg{Subject: bucketSubject(subject.BucketInstallation, searchedKey), Data: time.Time{}.AppendFormat(nil, time.RFC3339)})
}

// EraseUnlisted notifies the entities of erased owners that no list names, once all are stored, and returns their keys.
func (b *Bus) EraseUnlisted(ctx context.Context) ([]membership.UserKey, error) {
	var saved errgroup.Group
	for p := range b.inst.Partitions {
		saved.Go(func() error {
			log, err := b.client.StreamState(ctx, subject.LogStream(p))
			if err == nil {
				_, err = b.awaitCheckpoint(ctx, p, log.Last, true)
			}
			return err
		})
	}
	if err := saved.Wait(); err != nil {
		return nil, err
	}
	return b.eraseOrphans(ctx)
}

// eraseOrphans searches all snapshots and transitions for the entities of erased owners. It notifies them, and returns
// their keys.
func (b *Bus) eraseOrphans(ctx context.Context) (keys []membership.UserKey, err error) {
	ctx = jsclient.InBackground(ctx)
	manifest, err := b.sets.defs.Manifest(ctx)
	scopes := manifest.Scopes()
	if err != nil || len(scopes) == 0 {
		return nil, err
	}
	o := &orphans{b.BlockedKeys(), make(map[rules.OwnedKey]int64)}
	if err := o.erased.Refresh(ctx); err != nil {
		return nil, err
	}
	_, ends, err := b.CountSnapshots(ctx)
	if err != nil {
		return nil, err
	}
	err = b.FollowSnapshots(ctx, ends, func(key membership.UserKey, data []byte) error {
		if scopes.Of(key) != "" {
			_, owner := ownershipOf(data)
			o.note(key, owner)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	// With several filters, the server would walk all subjects of a file for each message.
	_, err = b.client.FindAll(ctx, subject.StreamTransitions, nil, func(m *nats.Msg, _ jsclient.Metadata) bool {
		o.noteTransition(m)
		return false
	})
	for entry, at := range o.found { // the order does not matter
		if err == nil {
			err = b.eraseOwned(ctx, []rules.OwnedKey{entry}, at)
			keys = append(keys, entry.Key)
		}
	}
	return keys, err
}
