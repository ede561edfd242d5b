package traitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// change is one person's update.
type change struct {
	key     string
	payload []byte      // nil if there is nothing to send
	pending cellDigests // to remember while it is in flight
	settled sent        // to remember once it is stored
}

// batchMax bounds the changes that are under way, and batchBytes their size.
const (
	batchMax   = 8192
	batchBytes = 8 << 20
)

// comparison walks over the people beside the ledger.
type comparison struct {
	*reading
	ledger *ledger
	shape  shape
	to     Publisher

	seed  uint64
	whole bool     // every row of every table could be read
	names []string // of all traits that anyone may have from this sync
	dirty bool     // the ledger has changed
	next  *rewriting
	batch []change
	bytes int
}

func (c *comparison) run(ctx context.Context) error {
	rows, err := c.rows.sorted()
	if err != nil {
		return err
	}
	c.whole = c.result.Bad == 0
	c.options.Progress.Whole.Store(max(c.shape.Rows[""], 1))
	c.seed = c.shape.seed()
	c.names = slices.Concat(c.shape.Names, c.shape.Gone)
	old, err := c.ledger.sent()
	if err != nil {
		return err
	}
	defer old.close()
	if c.next, err = c.ledger.rewrite(); err != nil {
		return err
	}
	defer c.next.discard()
	if err := c.people(ctx, newPeople(rows, c.listNames()), old); err != nil {
		return err
	}
	if err := c.send(ctx); err != nil || !c.dirty || c.options.Preview != nil {
		return err
	}
	// What the journal says is in the new file, too.
	return errors.Join(c.next.commit(), c.ledger.journal.Truncate(0))
}

func (c *comparison) people(ctx context.Context, people *people, old *entries) error {
	gone := func(key []byte, s sent) error { return c.gone(ctx, key, s) }
	for ctx.Err() == nil {
		p, err := people.next()
		if errors.Is(err, io.EOF) {
			return old.rest(gone)
		}
		if err != nil {
			return err
		}
		if p.rows == 0 {
			c.result.Orphans++
			continue
		}
		if err := old.upTo(p.key, gone); err != nil {
			return err
		}
		var before *sent
		if old.at(p.key) {
			before = &old.sent
		}
		if err := c.person(ctx, p, before); err != nil {
			return err
		}
		if before != nil {
			old.advance()
		}
		c.result.People++
		c.options.Progress.Compared.Store(c.result.People)
	}
	return ctx.Err()
}

// person sends the cells that changed. Before is nil for a person who was never sent.
func (c *comparison) person(ctx context.Context, p *person, before *sent) error {
	now := p.hash(c.seed)
	same := before != nil && now == before.hash
	if same && len(before.cells) > 0 && !c.options.Again {
		c.result.Unchanged++
		return c.next.add(p.key, *before)
	}
	names := c.names
	if before == nil {
		names = nil
	}
	cells, err := c.usableCells(p, names)
	if err != nil {
		c.bad(fmt.Errorf("%s: %w", p.key, err))
		if before == nil {
			return nil
		}
		return c.next.add(p.key, *before)
	}
	c.dirty = true
	one := c.update(p.key, cells, before)
	one.settled.hash = now
	if one.payload == nil || same && !c.options.Again {
		c.result.Unchanged++
		return c.next.add(p.key, one.settled)
	}
	return c.change(ctx, one)
}

// update builds the message that brings a person from the ledger's entry to the cells.
func (c *comparison) update(key []byte, cells []cell, before *sent) change {
	one := change{key: string(key)}
	which, was := changedCells, cellDigests(nil)
	if before == nil {
		which = allCells
	} else if was = before.cells; c.options.Again {
		which = ownedCells
	}
	var send []cell
	send, one.pending, one.settled.cells = diff(cells, was, which)
	var at time.Time
	if before != nil && len(was) == 0 {
		// The first ledger format does not say which cells changed. Dated at its last
		// run, the whole row replaces what it sent and leaves anything newer.
		send, at, one.pending = cells, c.shape.LegacyRun, nil
	}
	if len(send) > 0 {
		one.payload = message(key, send, at)
	}
	return one
}

// usableCells returns a person's cells, or the reason why the person cannot be sent.
func (r *reading) usableCells(p *person, names []string) ([]cell, error) {
	if p.rows > 1 {
		return nil, fmt.Errorf("%d rows of %s have this key: put a table with several rows per user under lists", p.rows, r.People)
	}
	cells, err := p.cells(r.listNames(), names)
	if err == nil {
		_, err = rules.DecodeTraits(message(p.key, cells, time.Time{}), membership.JSON) // as the log will
	}
	return cells, err
}

// gone is told of every key in the ledger that has no row any more.
func (c *comparison) gone(ctx context.Context, key []byte, before sent) error {
	if !c.Unset || !c.whole { // a row that cannot be read may be this one
		return c.next.add(key, before)
	}
	cells := make([]cell, len(c.names))
	for i, name := range c.names {
		cells[i].name = name
	}
	c.dirty = true
	one := c.update(key, cells, &before)
	one.settled = sent{hash: unset}
	return c.change(ctx, one)
}

func (c *comparison) change(ctx context.Context, one change) error {
	if c.options.Preview != nil {
		c.count(one)
		if one.payload == nil {
			return nil
		}
		return c.options.Preview(one.payload)
	}
	if err := c.next.add([]byte(one.key), one.settled); err != nil {
		return err
	}
	c.batch = append(c.batch, one)
	c.bytes += len(one.payload)
	if len(c.batch) < batchMax && c.bytes < batchBytes {
		return nil
	}
	return c.send(ctx)
}

// send publishes the batch, and returns once the log has stored it.
func (c *comparison) send(ctx context.Context) error {
	if len(c.batch) == 0 {
		return ctx.Err()
	}
	if err := c.ledger.doubt(c.batch); err != nil {
		return err
	}
	for _, one := range c.batch {
		if one.payload == nil {
			continue
		}
		if err := c.to.UpdateTraitsRawAsync(ctx, usher.UserKey(one.key), one.payload); err != nil {
			return fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	if err := c.to.Flush(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	if err := c.ledger.settle(c.batch); err != nil {
		return err
	}
	for _, one := range c.batch {
		c.count(one)
	}
	c.options.Progress.Sent.Add(int64(len(c.batch)))
	c.batch, c.bytes = c.batch[:0], 0
	return nil
}

func (c *comparison) count(one change) {
	if one.settled.hash == unset {
		c.result.Removed++
	} else {
		c.result.Updated++
	}
}
