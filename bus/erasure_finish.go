package bus

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/rules/membership"
)

// A server does not record that a limit per subject removed a message. When it rebuilds a
// stream after a crash, it applies the recorded deletions first and the limit second. So the
// snapshots and transitions that an erased user's deleted ones had replaced are back.
//
// A compaction removes the replaced snapshots for good. So only the shards that await one are searched after
// a start, and all shards once a day. The search of all transitions can take minutes, so an erasure also
// notes where replaced transitions would return, and those places are checked first. Between the daily searches,
// the other transitions are read only if the server may have crashed.

const (
	// searchedKey is the installation's record of when all shards were last searched. A space and the ID of the
	// last server without restored transitions may follow.
	searchedKey = "searched"
	// replacedPrefix and a sequence name the installation's record of an erased user's replaced transition.
	replacedPrefix = "replaced."
	// replacedKept is how long such a record is kept. After that, only the search finds the transition.
	replacedKept = 30 * 24 * time.Hour
)

// leftovers are the erasures whose data was found, by key.
type leftovers map[membership.UserKey]partition.Erase

// finishedErasures says when finishErasures last succeeded.
type finishedErasures struct {
	searched   time.Time // all shards
	reconnects uint64
}

// finishErasuresIfDue finishes erasures at the start, after a reconnection, and daily: the
// crash of another server of a cluster goes unnoticed.
func (b *Bus) finishErasuresIfDue(ctx context.Context, stoppedServer string, last *finishedErasures) error {
	now := finishedErasures{reconnects: b.nc.Stats().Reconnects}
	recent := func(t time.Time) bool { return b.Now().Sub(t).Abs() < ownerPauseMax }
	if now.reconnects == last.reconnects && recent(last.searched) {
		return nil
	}
	record := bucketSubject(subject.BucketInstallation, searchedKey)
	data, seq, err := b.recordWait(ctx, bucketStream(subject.BucketInstallation), record)
	if err != nil {
		return err
	}
	server := b.nc.ConnectedServerId() // new at each of its starts
	searchedAt, searchedOn, _ := strings.Cut(string(data), " ")
	intact := searchedOn != "" && (searchedOn == server || searchedOn == stoppedServer)
	all := now.searched.UnmarshalText([]byte(searchedAt)) != nil || !recent(now.searched)
	if all {
		now.searched = b.Now().UTC()
	}
	erased := b.BlockedKeys()
	if err = erased.Refresh(ctx); err == nil && len(erased.lists) > 0 {
		var users int
		if users, err = b.finishErasures(ctx, erased, all, all || !intact); users > 0 {
			b.log.Warn("deleted data of erased users that a crash had left or restored", "users", users)
		}
		if err == nil && all {
			_, err = b.eraseOrphans(ctx)
		}
		if err == nil { // a refusal leaves a newer request for a search
			_, err = b.client.Appends.Store(ctx, jsclient.Expecting(record, []byte(now.searched.Format(time.RFC3339)+" "+server), seq))
		}
	}
	if err == nil {
		*last = now
	}
	return err
}

// finishErasures deletes the snapshots and transitions that are older than an erasure of their
// user, and returns how many users had some. It leaves an erasure that is under way to its owner.
func (b *Bus) finishErasures(ctx context.Context, erased *BlockedKeys, allShards, allTransitions bool) (users int, err error) {
	checkpoints := make([]*partition.Checkpoint, b.inst.Partitions)
	for p := range checkpoints {
		if checkpoints[p], err = b.Checkpoint(ctx, p); err != nil {
			return 0, err
		}
	}
	if err := b.eraseReplaced(ctx, erased, checkpoints); err != nil {
		return 0, fmt.Errorf("look for the replaced transitions of erased users: %w", err)
	}
	found := make(leftovers)
	if allTransitions {
		if err := b.findErasedTransitions(ctx, erased, found); err != nil {
			return 0, fmt.Errorf("look for the transitions of erased users: %w", err)
		}
	}
	if err := b.findErasedSnapshots(ctx, erased, found, allShards); err != nil {
		return 0, fmt.Errorf("look for the snapshots of erased users: %w", err)
	}
	batches := make([][]*pendingErasure, len(checkpoints))
	for key, e := range found { // the order does not matter
		p := subject.Partition(mustToken(key), len(batches))
		if c := checkpoints[p]; c != nil && c.Passed(e) {
			batches[p] = append(batches[p], &pendingErasure{Erase: e})
		}
	}
	for p, batch := range batches {
		if len(batch) == 0 {
			continue
		}
		err := b.erase(ctx, p, batch)
		b.transitionCache.invalidate()
		if err != nil {
			return users, err
		}
		users += len(batch)
	}
	return users, nil
}

// noteReplaced records, for each full membership record, the last transition that the stream's limit may have removed.
// The transitions of a subject must be adjacent and in order.
func (b *Bus) noteReplaced(ctx context.Context, transitions []*jsclient.Message) error {
	for i := 0; i+gap.Kept <= len(transitions); i++ {
		first := i == 0 || transitions[i].Subject != transitions[i-1].Subject
		if !first || transitions[i].Subject != transitions[i+gap.Kept-1].Subject {
			continue
		}
		seq := (*leader.Message)(transitions[i]).Predecessor()
		if seq == 0 {
			continue
		}
		text := strconv.FormatUint(seq, 10)
		if err := b.storeWithRetry(ctx, &nats.Msg{Subject: bucketSubject(subject.BucketInstallation, replacedPrefix+text), Data: []byte(text)}); err != nil {
			return err
		}
	}
	return nil
}

// eraseReplaced deletes the transitions of erased users whose noted transition has returned, and the expired notes.
func (b *Bus) eraseReplaced(ctx context.Context, erased *BlockedKeys, checkpoints []*partition.Checkpoint) error {
	users := 0
	err := b.eachRecord(ctx, subject.BucketInstallation, replacedPrefix+"*", func(note *jsclient.Message) error {
		if b.Now().Sub(note.Time) > replacedKept {
			_, err := b.client.Purge(ctx, bucketStream(subject.BucketInstallation), note.Subject, note.Seq+1)
			return err
		}
		seq, _ := strconv.ParseUint(string(note.Data), 10, 64) // a note is only a hint: the erasure list decides
		m, err := b.client.Get(ctx, subject.StreamTransitions, jsclient.Query{Seq: max(seq, 1)})
		if err != nil || m == nil {
			return err
		}
		header, _ := m.Header() // nil if it is invalid
		e, ok := erased.erasureOf(m.Subject, header)
		if !ok {
			return nil
		}
		p := subject.Partition(mustToken(e.Key), len(checkpoints))
		if c := checkpoints[p]; c == nil || !c.Passed(e) {
			return nil
		}
		removers, err := b.removers(ctx)
		if err != nil {
			return err
		}
		defer b.transitionCache.invalidate()
		if err := b.eraseTransitions(ctx, p, &pendingErasure{Erase: e}, removers); err != nil {
			return err
		}
		users++
		return b.markErased(ctx, p)
	})
	if users > 0 {
		b.log.Warn("deleted transitions of erased users that a crash had restored", "users", users)
	}
	return err
}

// erasureOf returns the erasure that covers a transition, if there is one.
func (b *BlockedKeys) erasureOf(subj string, header nats.Header) (partition.Erase, bool) {
	name, unnamed := subject.Decode(subject.Token(subj[strings.LastIndexByte(subj, '.')+1:]))
	at, unplaced := membership.ParsePosition(header.Get(subject.HeaderPosition))
	if unnamed != nil || unplaced != nil {
		return partition.Erase{}, false
	}
	key := membership.UserKey(strings.Clone(name))
	return b.listOf(key).ErasedSince(key, at, math.MaxUint64)
}

func (b *Bus) findErasedTransitions(ctx context.Context, erased *BlockedKeys, found leftovers) error {
	state, err := b.client.StreamState(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	headers := jsclient.ConsumerConfig{Headers: true}
	_, err = b.client.Find(ctx, subject.StreamTransitions, headers, state.Last, func(m *nats.Msg, _ jsclient.Metadata) bool {
		if e, ok := erased.erasureOf(m.Subject, m.Header); ok {
			found[e.Key] = e
		}
		return false
	})
	return err
}

// findErasedSnapshots also takes a key out of found if its later snapshot still refers to
// transitions from before the erasure. An earlier release let that state live on, and its
// owner would publish the missing transitions again.
func (b *Bus) findErasedSnapshots(ctx context.Context, erased *BlockedKeys, found leftovers, allShards bool) error {
	layout := b.inst.Snapshots()
	for key, e := range found { // the order does not matter
		p := subject.Partition(mustToken(key), b.inst.Partitions)
		data, _, err := b.recordWait(ctx, layout.Stream(p), b.snapshotSubject(p, key))
		if err != nil {
			return err
		}
		s, unusable := partition.DecodeSnapshot(data)
		if _, covered := erased.listOf(key).Covers(key, data); !covered && unusable == nil && slices.ContainsFunc(s.Registers, func(r partition.Register) bool {
			return r.Kind != membership.NoTransition && r.Position.Compare(e.Before) < 0
		}) {
			delete(found, key)
		}
	}
	marks, err := b.erasureMarks(ctx)
	if err != nil {
		return err
	}
	for shard, stream := range layout.Streams() {
		if !allShards && !b.isMarked(marks, shard) {
			continue
		}
		state, err := b.client.StreamState(ctx, stream)
		if err != nil {
			return err
		}
		r := shardReader{conn: b.Conn, layout: layout, shard: shard, follow: true, visit: func(key membership.UserKey, data []byte) error {
			if e, ok := erased.listOf(key).Covers(key, data); ok {
				found[key] = e
			}
			return nil
		}}
		if err := r.read(ctx, state.Last); err != nil {
			return err
		}
	}
	return nil
}
