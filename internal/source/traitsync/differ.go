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
	reloaded []byte      // an imported update that precedes payload, or nil
	imported bool        // some of its values fire no trigger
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
	needsNoUpdate := same && !d.options.Again
	superseded := d.partial && p.rank == unranked && before != nil && before.cells.of(supersededCell) != neverSet
	entryIsCurrent := needsNoUpdate && len(before.cells) > 0 // the first ledger format has no cells
	if superseded || entryIsCurrent {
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
	if one.payload == nil || needsNoUpdate {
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
	} else {
		was = before.cells
		if d.options.Again {
			which = ownedCells
		}
	}
	var send []cell
	send, one.pending, one.settled.cells = diff(cells, was, which)
	at := d.dated
	if before != nil && len(was) == 0 {
		// The first ledger format does not say which cells changed. So the whole row is sent, dated at that
		// format's last run: it replaces that run's values, and leaves newer ones.
		send = cells
		at = d.shape.LegacyRun
		one.pending = nil
	}
	if len(send) == 0 {
		return one
	}
	encode := func(part []cell, imported bool, marks []byte) []byte {
		if cells[0].name == ownerCell && part[0].name != ownerCell { // the entity may have expired
			part = slices.Concat(cells[:1], part)
		}
		return message(key, part, at, imported, marks)
	}
	imported, live := d.split(send, before)
	if len(live) > 0 {
		one.payload = encode(live, false, d.marks(live, was, deleted))
	}
	switch {
	case len(live) == 0, len(one.payload) > usher.MessageMax: // if the marks do not fit, the whole update is marked
		one.imported, one.payload = true, encode(send, true, nil)
	case len(imported) > 0:
		one.imported, one.reloaded = true, encode(imported, true, nil)
	}
	return one
}

// marks returns the members of an update that say how old its cells are. "initial" names those that are sent for the
// first time, or again, so that a key's first traits count as changes.
//
// The marks also keep a cell from undoing a later opt-out. An initial cell may not have changed in the source, and a
// deleted row is nobody's decision. Any other cell changed at some time since the last run. A sync may not read the
// definitions, so any scalar of a user may be a consent.
func (d *differ) marks(send []cell, before cellDigests, deleted bool) (marks []byte) {
	changedAfter := d.shape.LastRun.UnixMilli()
	if d.shape.Edited.Repairs {
		changedAfter = 1
	}
	var initial []string
	for _, c := range send {
		composite := bytes.HasPrefix(c.value, []byte("[")) || bytes.HasPrefix(c.value, []byte("{"))
		switch {
		case c.name == ownerCell:
		case before.of(c.name) < digestMin:
			initial = append(initial, c.name)
		case composite || d.Entity != "":
		case deleted || d.shape.LastRun.IsZero():
			initial = append(initial, c.name)
		case marks == nil:
			marks = fmt.Appendf(nil, `,"changedAfter":%d`, changedAfter)
		}
	}
	if len(initial) > 0 {
		names, _ := json.Marshal(initial) // text always encodes
		marks = fmt.Appendf(marks, `,"initial":%s`, names)
	}
	return marks
}

// split separates the cells that follow from an operator's action from those of a new or changed row.
func (d *differ) split(send []cell, before *ledgerEntry) (imported, live []cell) {
	isNewRow := before == nil || before.hash == hashInDoubt
	if d.options.Again || d.shape.Edited.All || (d.shape.NewRows && isNewRow) {
		return send, nil
	}
	if before == nil {
		return nil, send
	}
	for _, c := range send {
		if d.shape.importsCell(c.name, before.cells) {
			imported = append(imported, c)
		} else {
			live = append(live, c)
		}
	}
	return imported, live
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
	if isTooLarge(err) {
		err = r.withListAdvice(p, err)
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

// publish returns once the log has stored a batch. The reloaded cells are stored first, so that a trigger reads them.
func publish(ctx context.Context, to Publisher, batch []change) error {
	if slices.ContainsFunc(batch, func(one change) bool { return one.reloaded != nil }) {
		if err := publishEach(ctx, to, batch, func(one change) []byte { return one.reloaded }); err != nil {
			return err
		}
	}
	return publishEach(ctx, to, batch, func(one change) []byte { return one.payload })
}

func publishEach(ctx context.Context, to Publisher, batch []change, part func(change) []byte) error {
	for _, one := range batch {
		if part(one) == nil {
			continue
		}
		if err := to.UpdateTraitsRawAsync(ctx, usher.UserKey(one.key), part(one)); err != nil {
			return fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	if err := to.Flush(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	return nil
}
