package bus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// copyEraser lets the erasures of all partitions share the search for their senders' copies, which may be in any log.
type copyEraser struct {
	searching sync.Mutex
	pending   sync.Map // a set of partition.Erase
}

// eraseCopies deletes the copies that erased users have sent to shared entities.
func (b *Bus) eraseCopies(ctx context.Context, batch []*pendingErasure, running bool) error {
	m, defs, err := b.sets.defs.Current(ctx)
	if err != nil || !slices.ContainsFunc(defs, func(d *audience.Definition) bool { return d.Entity != nil && !d.Entity.Owned }) {
		return err
	}
	for _, e := range batch {
		if m.Scopes().Of(e.Key) == "" {
			b.copies.pending.Store(e.Erase, true)
		}
	}
	b.copies.searching.Lock()
	defer b.copies.searching.Unlock()
	byActor := make(map[string]partition.Erase)
	for pending := range b.copies.pending.Range {
		e := pending.(partition.Erase)
		if actor := rules.Actor(e.Key); e.Before.At >= byActor[actor].Before.At {
			byActor[actor] = e
		}
	}
	for p := 0; p < b.inst.Partitions && len(byActor) > 0; p++ {
		if err := b.eraseCopiesIn(ctx, p, byActor, running); err != nil {
			return err
		}
	}
	for _, e := range byActor {
		if running { // otherwise some copies may remain
			b.copies.pending.Delete(e)
		}
	}
	return nil
}

// eraseCopiesIn deletes only below the checkpoint, because an owner would take any other message for lost. While nodes
// are running, it waits for that.
func (b *Bus) eraseCopiesIn(ctx context.Context, p int, byActor map[string]partition.Erase, running bool) error {
	decoder, _ := rules.Compile(0, nil) // cannot fail: no definitions
	var terms []logfilter.Term
	for actor := range byActor {
		terms = append(terms, logfilter.TermOf(actor))
	}
	transfers := subject.Log(p, subject.KindTransfers)
	found, err := b.searchLog(ctx, p, logSearch{terms: terms, kind: subject.KindTransfers, match: func(m *nats.Msg, _ jsclient.Metadata) bool {
		if m.Subject != transfers {
			return false
		}
		e, erased := byActor[string(logfilter.ActorIn(m.Data))]
		if !erased {
			return false
		}
		envelope, err := partition.DecodeTransfer(m.Data)
		if err != nil {
			return false
		}
		t, err := decoder.DecodeRecorded(envelope.Payload, 0, 0)
		return err == nil && t.Kind == rules.CopyTransfer && t.Sender.Key() == "" && envelope.Position.Compare(e.Before) < 0
	}})
	if err != nil || len(found) == 0 {
		return err
	}
	passed, err := b.awaitCheckpoint(ctx, p, slices.Max(found), running)
	if err != nil {
		return err
	}
	return b.eraseMessages(ctx, p, subject.LogStream(p), slices.DeleteFunc(found, func(seq uint64) bool { return seq >= passed }))
}

// awaitCheckpoint returns the sequence of p's checkpoint. With wait, that is above seq.
func (b *Bus) awaitCheckpoint(ctx context.Context, p int, seq uint64, wait bool) (passed uint64, err error) {
	for ticked := false; err == nil; ticked = true {
		var c *partition.Checkpoint
		if c, err = b.Checkpoint(ctx, p); c != nil {
			passed = c.Seq
		}
		switch {
		case err != nil || passed > seq || !wait:
			return passed, err
		case ticked:
			err = retry.Sleep(ctx, time.Second/4)
		default: // the log may end at seq
			err = b.storeWithRetry(ctx, &nats.Msg{Subject: subject.Log(p, subject.KindTick), Data: partition.EncodeTick(partition.AppendTick{})})
		}
	}
	return passed, err
}
