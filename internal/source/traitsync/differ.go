package traitsync

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// change is one user's update.
type change struct {
	key      string
	payload  []byte      // nil if there is nothing to send
	imported bool        // it fires no trigger
	bad      bool        // only its withdrawals count
	pending  cellDigests // recorded while the update is in flight
	settled  ledgerEntry // recorded once the update is stored
}

// batchMax bounds the changes in flight, and batchBytes their size.
const (
	batchMax   = 8192
	batchBytes = 8 << 20
)

// recorder applies a differ's decisions to a state store.
type recorder interface {
	// keep receives the entry of a user who needs no update.
	keep(key []byte, s ledgerEntry) error
	change(ctx context.Context, one change) error
}

// differ decides each user's update, independently of where the state is stored.
type differ struct {
	*reading
	shape *shape
	out   recorder

	seed  uint64
	whole bool      // every row of every table could be read
	names []string  // of all traits that this sync may have set
	dated time.Time // the timestamp of updates; zero for none
	dirty bool      // the state has changed
	// reloading is set until a run has finished since an edit that may give unchanged rows other values.
	reloading bool
}

func newDiffer(r *reading, s *shape, out recorder) differ {
	return differ{reading: r, shape: s, out: out, seed: s.seed(), whole: r.result.Bad == 0, names: slices.Concat(s.Names, s.Gone)}
}

// supersededCell is recorded among a user's cells while their newest row replaces one without a cursor value.
// Every incremental run reads that older row, also once the newest is below the overlap.
const supersededCell = "\x00superseded"

// ownerCell precedes an entity's cells, and is sent as its owner.
const ownerCell = "\x00owner"

// compareUser sends the cells that changed. Before is nil for a user who was never sent.
func (d *differ) compareUser(ctx context.Context, p *userRows, before *ledgerEntry) error {
	now := p.hash(d.seed)
	same := before != nil && now == before.hash
	superseded := d.partial && p.rank == unranked && before != nil && before.cells.of(supersededCell) != neverSet
	if superseded || same && len(before.cells) > 0 && !d.options.Again {
		d.result.Unchanged++
		return d.out.keep(p.key, *before)
	}
	names := d.names
	if before == nil {
		names = nil
	}
	cells, err := d.usableCells(p, names)
	if err != nil {
		d.bad(fmt.Errorf("%s: %w", p.key, err))
		if one, ok := d.withdrawals(p, before, err); ok {
			d.dirty = true
			return d.out.change(ctx, one)
		}
		if before == nil {
			return nil
		}
		return d.out.keep(p.key, *before)
	}
	d.dirty = true
	one := d.update(p.key, cells, before, false)
	one.settled.hash = now
	if p.supersedesUnranked() {
		one.pending, one.settled.cells = one.pending.with(supersededCell, digestMin), one.settled.cells.with(supersededCell, digestMin)
	}
	if one.payload == nil || same && !d.options.Again {
		d.result.Unchanged++
		return d.out.keep(p.key, one.settled)
	}
	return d.out.change(ctx, one)
}

// update builds the message that changes a user's traits from the ledger's entry to the cells. deleted says that
// they have no row any more.
func (d *differ) update(key []byte, cells []cell, before *ledgerEntry, deleted bool) change {
	one := change{key: string(key)}
	which, was := changedCells, cellDigests(nil)
	if before == nil {
		which = allCells
	} else if was = before.cells; d.options.Again {
		which = ownedCells
	}
	var send []cell
	send, one.pending, one.settled.cells = diff(cells, was, which)
	at := d.dated
	if before != nil && len(was) == 0 {
		// The first ledger format does not say which cells changed. So the whole row is sent, dated at that
		// format's last run: it replaces that run's values, and leaves newer ones.
		send, at, one.pending = cells, d.shape.LegacyRun, nil
	}
	if len(send) > 0 {
		one.imported = d.imports(send, before)
		if cells[0].name == ownerCell && send[0].name != ownerCell { // the entity may have expired
			send = slices.Insert(send, 0, cells[0])
		}
		var marks []byte
		if !one.imported && d.Entity == "" {
			marks = d.consentMarks(send, was, deleted)
		}
		one.payload = message(key, send, at, one.imported, marks)
		if len(one.payload) > usher.MessageMax { // the names do not fit, so the whole update is marked
			one.imported = true
			one.payload = message(key, send, at, true, nil)
		}
	}
	return one
}

// consentMarks returns the members of an update that keep its cells from undoing a later opt-out. A cell that is sent for
// the first time, or again, may not have changed in the source, and a deleted row is nobody's decision. Any other
// cell changed at some time since the last run. A sync may not read the definitions, so any scalar may be a consent.
func (d *differ) consentMarks(send []cell, before cellDigests, deleted bool) (marks []byte) {
	var initial []string
	for _, c := range send {
		switch composite := bytes.HasPrefix(c.value, []byte("[")) || bytes.HasPrefix(c.value, []byte("{")); {
		case composite:
		case deleted || before.of(c.name) < digestMin || d.shape.LastRun.IsZero():
			initial = append(initial, c.name)
		case marks == nil:
			marks = fmt.Appendf(nil, `,"changedAfter":%d`, d.shape.LastRun.UnixMilli())
		}
	}
	if len(initial) > 0 {
		names, _ := json.Marshal(initial) // text always encodes
		marks = fmt.Appendf(marks, `,"initial":%s`, names)
	}
	return marks
}

// imports reports whether an update follows from an operator's action, rather than from a changed row.
func (d *differ) imports(send []cell, before *ledgerEntry) bool {
	isNewRow := before == nil || before.hash == hashInDoubt
	if d.options.Again || d.reloading || (d.shape.NewRows && isNewRow) {
		return true
	}
	return before != nil && slices.ContainsFunc(send, func(c cell) bool {
		was := before.cells.of(c.name)
		return (was == neverSet || was == inDoubt) && slices.Contains(d.shape.NewNames, c.name) || slices.Contains(d.shape.Gone, c.name)
	})
}

// usableCells returns a user's cells, or the reason why they cannot be sent.
func (r *reading) usableCells(p *userRows, names []string) ([]cell, error) {
	if c := r.People.Cursor; p.rows > 1 && c != nil {
		return nil, fmt.Errorf("%d different rows of %s have this key and the same %s, so none is the newest: use a cursor that grows with every change", p.rows, r.People, c.Column)
	}
	if p.rows > 1 {
		return nil, fmt.Errorf("%d rows of %s have this key: put a table with several rows per user under lists; "+
			"a stored sync with a cursor takes the newest row", p.rows, r.People)
	}
	cells, err := p.cells(r.listNames(), names)
	if i := slices.IndexFunc(cells, func(c cell) bool { return c.name == r.Owner }); i >= 0 && r.Owner != "" && cells[i].value != nil {
		r.owners.Inspect(r.Owner, bytes.Trim(cells[i].value, `"`))
		cells = slices.Insert(cells, 0, cell{ownerCell, cells[i].value, cells[i].digest})
	}
	if err == nil {
		_, err = rules.DecodeTraits(message(p.key, cells, time.Time{}, true, nil), membership.JSON) // as a node will
	}
	return cells, err
}

// gone handles a key of the ledger that no longer has a row.
func (d *differ) gone(ctx context.Context, key []byte, before ledgerEntry) error {
	if !d.Unset || !d.whole || d.onlyWithdrawals { // an unreadable row may be this user's
		return d.out.keep(key, before)
	}
	cells := make([]cell, len(d.names))
	for i, name := range d.names {
		cells[i].name = name
	}
	d.dirty = true
	one := d.update(key, cells, &before, true)
	one.settled = ledgerEntry{hash: hashUnset}
	return d.out.change(ctx, one)
}

func (d *differ) count(one change) {
	if one.bad {
		return
	}
	if one.settled.hash == hashUnset {
		d.result.Removed++
	} else {
		d.result.Updated++
	}
	if one.imported {
		d.result.Imported++
	}
}

// publish returns once the log has stored a batch.
func publish(ctx context.Context, to Publisher, batch []change) error {
	for _, one := range batch {
		if one.payload == nil {
			continue
		}
		if err := to.UpdateTraitsRawAsync(ctx, usher.UserKey(one.key), one.payload); err != nil {
			return fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	if err := to.Flush(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	return nil
}
