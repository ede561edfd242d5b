package bus

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// pendingErasure is the erasure of one key while it is in progress.
type pendingErasure struct {
	partition.Erase
	found bool // some of the key's data was stored
	done  func(partition.Erased)
}

// eraser batches the erasures of one partition, and counts their deletions.
type eraser struct {
	mu      sync.Mutex
	waiting []*pendingErasure
	busy    bool

	deleted atomic.Uint64 // messages, since the bus was opened
	left    atomic.Int64  // messages found and not yet deleted
}

func (b *Bus) eraser(p int) *eraser {
	x, _ := b.erasers.LoadOrStore(p, new(eraser))
	return x.(*eraser)
}

// ErasureProgress returns how many messages the erasures of a partition have deleted since
// the bus was opened, and how many more they have found so far.
func (b *Bus) ErasureProgress(p int) (deleted, left uint64) {
	x := b.eraser(p)
	return x.deleted.Load(), uint64(max(x.left.Load(), 0))
}

// Erase removes a key's data before a position from p's log, the rejected messages, the membership records,
// the snapshots and the state of syncs. It is idempotent, and leaves data at or after the position.
//
// Log messages, rejected messages and transitions are overwritten on disk. The snapshot and its earlier
// versions leave the disk a little later: see [Bus.Retain].
func (b *Bus) Erase(p int, e partition.Erase, done func(partition.Erased)) {
	b.EraseState(p, partition.EraseState{Erase: e}, func(state partition.Erased) {
		b.EraseLog(p, partition.EraseLog{Erasures: []partition.Erase{e}}, func(log partition.LogErased) {
			done(partition.Erased{Key: e.Key, Found: state.Found || len(log.Found) > 0})
		})
	})
}

// EraseLog is the part of [Bus.Erase] that searches streams. It searches each once for all erasures.
func (b *Bus) EraseLog(p int, e partition.EraseLog, done func(partition.LogErased)) {
	batch := make([]*pendingErasure, len(e.Erasures))
	for i := range batch {
		batch[i] = &pendingErasure{Erase: e.Erasures[i]}
	}
	b.retryInBackground("erase keys from a log", func(ctx context.Context) error { return b.eraseLog(ctx, p, batch, true) }, func() {
		var in partition.LogErased
		for _, e := range batch {
			if e.found {
				in.Found = append(in.Found, e.Key)
			}
		}
		done(in)
	}, "partition", p)
}

// EraseState is the part of [Bus.Erase] that removes the membership records and the snapshot.
func (b *Bus) EraseState(p int, e partition.EraseState, done func(partition.Erased)) {
	b.transitionCache.invalidate()
	x := b.eraser(p)
	x.mu.Lock()
	x.waiting = append(x.waiting, &pendingErasure{Erase: e.Erase, done: done})
	idle := !x.busy
	x.busy = true
	x.mu.Unlock()
	if idle {
		b.eraseWaiting(p, x)
	}
}

func (b *Bus) eraseWaiting(p int, x *eraser) {
	x.mu.Lock()
	batch := x.waiting
	x.waiting, x.busy = nil, len(batch) > 0
	x.mu.Unlock()
	if len(batch) == 0 {
		return
	}
	b.retryInBackground("erase a key", func(ctx context.Context) error { return b.eraseState(ctx, p, batch) }, func() {
		b.transitionCache.invalidate()
		for _, e := range batch {
			b.local.purged(p, e.Key)
			e.done(partition.Erased{Key: e.Key, Found: e.found})
		}
		b.eraseWaiting(p, x)
	}, "partition", p)
}

// erasureBatch holds the erasures of one batch, by key.
type erasureBatch map[membership.UserKey][]*pendingErasure

// covers reports whether an erasure of the key applies to a message, and marks that erasure as having found
// data.
func (es erasureBatch) covers(key membership.UserKey, before func(membership.Position) bool) (covered bool) {
	for _, e := range es[key] {
		if before(e.Before) {
			e.found, covered = true, true
		}
	}
	return covered
}

// erase carries out both stages for erasures that no checkpoint names. The state goes last, since it is what
// a later search for unfinished erasures would find.
func (b *Bus) erase(ctx context.Context, p int, batch []*pendingErasure) error {
	if err := b.eraseLog(ctx, p, batch, false); err != nil {
		return err
	}
	if err := b.eraseState(ctx, p, batch); err != nil {
		return err
	}
	return b.markErased(ctx, p) // again: a compaction may have begun before the state was deleted
}

func (b *Bus) eraseState(ctx context.Context, p int, batch []*pendingErasure) error {
	removers, err := b.removers(ctx)
	if err != nil {
		return err
	}
	for _, e := range batch {
		if err := b.eraseTransitions(ctx, p, e, removers); err != nil {
			return err
		}
		if err := b.eraseSnapshot(ctx, p, e); err != nil {
			return fmt.Errorf("erase the snapshot: %w", err)
		}
	}
	return nil
}

func (b *Bus) eraseLog(ctx context.Context, p int, batch []*pendingErasure, running bool) error {
	b.searches.Add(1)
	defer b.searches.Add(-1)
	if err := b.local.erase(ctx, p, batch); err != nil {
		return fmt.Errorf("erase from the local copy: %w", err)
	}
	byKey, latest := make(erasureBatch, len(batch)), uint64(0)
	for _, e := range batch {
		byKey[e.Key], latest = append(byKey[e.Key], e), max(latest, e.Before.Seq)
	}
	if err := b.eraseLogged(ctx, p, byKey, latest); err != nil {
		return err
	}
	if err := b.eraseRejected(ctx, p, byKey, latest); err != nil {
		return err
	}
	if err := b.eraseBackfills(ctx, p, byKey); err != nil {
		return fmt.Errorf("erase from the stored backfills: %w", err)
	}
	if err := b.eraseCopies(ctx, batch, running); err != nil {
		return fmt.Errorf("erase the copies for shared entities: %w", err)
	}
	if err := b.eraseSynced(ctx, batch); err != nil {
		return err
	}
	return b.markErased(ctx, p)
}

// coversRejected reports whether the batch erases a rejected message. One that arrived on another user's
// subject is stored under that user's partition.
func (es erasureBatch) coversRejected(p int, latest uint64, m *nats.Msg, meta jsclient.Metadata) (covered bool) {
	if m.Subject == subject.Rejected(p) {
		key, readable := ownerOf(m)
		if !readable {
			return rejectedSeq(m) < latest
		}
		if es[key] != nil {
			return es.covers(key, func(at membership.Position) bool { return rejectedSeq(m) < at.Seq })
		}
	}
	for _, key := range mentionedKeys(m) {
		covered = es.covers(key, func(at membership.Position) bool { return meta.Time/int64(time.Millisecond) <= at.At }) || covered
	}
	return covered
}

// eraseLogged deletes the batch's messages from p's log, and the unreadable ones before the latest erasure.
func (b *Bus) eraseLogged(ctx context.Context, p int, es erasureBatch, latest uint64) error {
	terms := []logfilter.Term{logfilter.Unreadable}
	for key := range es {
		terms = append(terms, logfilter.TermOf(string(key)))
	}
	found, err := b.searchLog(ctx, p, logSearch{terms: terms, match: func(m *nats.Msg, meta jsclient.Metadata) bool {
		key, readable := ownerOf(m)
		if !readable {
			return meta.Seq < latest
		}
		return es.covers(key, func(at membership.Position) bool { return meta.Seq < at.Seq })
	}})
	if err != nil {
		return fmt.Errorf("erase from %s: %w", subject.LogStream(p), err)
	}
	return b.eraseMessages(ctx, p, subject.LogStream(p), found)
}

func (b *Bus) eraseRejected(ctx context.Context, p int, es erasureBatch, latest uint64) error {
	found, err := b.client.FindAll(jsclient.InBackground(ctx), subject.StreamRejected, nil, func(m *nats.Msg, meta jsclient.Metadata) bool {
		return es.coversRejected(p, latest, m, meta)
	})
	if err != nil {
		return fmt.Errorf("erase from %s: %w", subject.StreamRejected, err)
	}
	return b.eraseMessages(ctx, p, subject.StreamRejected, found)
}

// erasePauseMax bounds the pause after erasing a message, which otherwise lasts as long as the erasure took.
const erasePauseMax = 100 * time.Millisecond

func (b *Bus) eraseMessages(ctx context.Context, p int, stream string, seqs []uint64) error {
	x := b.eraser(p)
	x.left.Add(int64(len(seqs)))
	for i, seq := range seqs {
		b.overwriting.Lock()
		began := time.Now()
		err := b.client.EraseMessage(ctx, stream, seq)
		time.Sleep(min(time.Since(began), erasePauseMax)) // the other streams need the disk too
		b.overwriting.Unlock()
		if err != nil {
			x.left.Add(int64(i - len(seqs)))
			return fmt.Errorf("erase from %s: %w", stream, err)
		}
		x.left.Add(-1)
		x.deleted.Add(1)
	}
	return nil
}

// eraseTransitions deletes the key's transitions before the erasure, after storing their removals.
func (b *Bus) eraseTransitions(ctx context.Context, p int, e *pendingErasure, removers []*jetstream.ConsumerInfo) error {
	token := mustToken(e.Key)
	published, err := b.transitionsOn(ctx, subject.UserTransitions(token))
	if err != nil {
		return fmt.Errorf("read the transitions: %w", err)
	}
	shadows, err := b.transitionsOn(ctx, subject.UserShadow(token))
	if err != nil {
		return fmt.Errorf("read the shadow transitions: %w", err)
	}
	if err := b.storeRemovals(ctx, e.Erase, published, removers); err != nil {
		return fmt.Errorf("store the removals: %w", err)
	}
	all := slices.Concat(published, shadows)
	if err := b.noteReplaced(ctx, all); err != nil {
		return fmt.Errorf("note the replaced transitions: %w", err)
	}
	var seqs []uint64
	for _, m := range all {
		if positionedBefore(m, e.Before) {
			seqs, e.found = append(seqs, m.Seq), true
		}
	}
	return b.eraseWithNotice(ctx, p, seqs)
}

// transitionsOn returns the transitions that match one user's filter, those of each subject in order. For a
// consumer with that filter, the server would search the whole stream, and store no transition meanwhile.
func (b *Bus) transitionsOn(ctx context.Context, filter string) (all []*jsclient.Message, err error) {
	subjects, err := b.client.Subjects(ctx, subject.StreamTransitions, filter)
	if err != nil {
		return nil, err
	}
	for _, subj := range subjects {
		history, err := leader.History(ctx, b.nc, subject.StreamTransitions, subj)
		if err != nil {
			return nil, err
		}
		for _, m := range history {
			all = append(all, (*jsclient.Message)(m))
		}
	}
	return all, nil
}

// eraseSnapshot purges the key's snapshot while the erasure covers it. It leaves a later snapshot, unless
// that is a rewritten copy of the same one. It first notifies the owned entities that the snapshot lists.
func (b *Bus) eraseSnapshot(ctx context.Context, p int, e *pendingErasure) error {
	stream, subj := b.inst.Snapshots().Stream(p), b.snapshotSubject(p, e.Key)
	for {
		data, seq, err := b.recordWait(ctx, stream, subj)
		if err != nil || seq == 0 || !e.Takes(data) {
			return err
		}
		e.found = true
		owned, _ := ownershipOf(data)
		if err := b.eraseOwned(ctx, owned, e.Before.At); err != nil {
			return err
		}
		if _, err := b.client.Purge(ctx, stream, subj+".>", seq+1); err != nil { // its parts
			return err
		}
		if _, err := b.client.Purge(ctx, stream, subj, seq+1); err != nil {
			return err
		}
	}
}

// rejectedSeq returns a rejected message's sequence in its log, or 0 if it never reached a log.
func rejectedSeq(m *nats.Msg) uint64 {
	_, seq, _ := strings.Cut(m.Header.Get(nats.MsgIdHdr), "-")
	n, _ := strconv.ParseUint(seq, 10, 64) // 0 if it is no number
	return n
}

// mentionedKeys returns the keys that a rejected message mentions: its sender, and those quoted in its
// detail, such as the key on whose subject it arrived.
func mentionedKeys(m *nats.Msg) []membership.UserKey {
	var keys []membership.UserKey
	if owner, _ := rules.SenderOf(m.Data); owner != "" {
		keys = append(keys, owner)
	}
	for detail := m.Header.Get(subject.HeaderDetail); strings.Contains(detail, `"`); {
		detail = detail[strings.IndexByte(detail, '"'):]
		quoted, err := strconv.QuotedPrefix(detail)
		if text, invalid := strconv.Unquote(quoted); err == nil && invalid == nil {
			keys = append(keys, membership.UserKey(text))
		}
		detail = detail[max(1, len(quoted)):]
	}
	return keys
}

// positionedBefore reports whether a transition precedes a position. A message without a position was not
// written by Usher, and counts as earlier.
func positionedBefore(m *jsclient.Message, before membership.Position) bool {
	header, _ := m.Header() // nil if it is invalid
	pos, err := membership.ParsePosition(header.Get(subject.HeaderPosition))
	return err != nil || pos.Compare(before) < 0
}

// ownerOf returns the key that a message belongs to, or "" for a partition's own message, such as a rule
// change. Every erasure deletes unreadable messages: they were rejected and count for no user, their subject
// no longer has the key, and they may hold anyone's data.
func ownerOf(m *nats.Msg) (key membership.UserKey, readable bool) {
	switch _, kind, ok := subject.ParseLog(m.Subject); {
	case !ok || kind == subject.KindEvents || kind == subject.KindTraits:
	case kind == subject.KindTransfers:
		return partition.GivenTo(m.Data), true
	default:
		return "", true
	}
	// The current rules also find the key of an older message that was rejected for its form.
	key, err := rules.KeyOf(m.Data, logform.EncodingOf(m.Data))
	return key, err == nil
}
