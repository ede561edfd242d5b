package traitsync

import (
	"context"
	"errors"
	"io"
)

// comparison merge-joins the sorted source with the ledger, and sends the differences.
type comparison struct {
	differ
	ledger *ledger
	to     Publisher

	next  *ledgerWriter
	batch []change
	bytes int
}

func (c *comparison) run(ctx context.Context) error {
	users, err := c.sortedUsers()
	if err != nil {
		return err
	}
	c.options.Progress.Whole.Store(max(c.shape.Rows[""], 1))
	old, err := c.ledger.openReader()
	if err != nil {
		return err
	}
	defer old.close()
	if c.next, err = c.ledger.rewrite(); err != nil {
		return err
	}
	defer c.next.discard()
	if err := c.compareAll(ctx, users, old); err != nil {
		return err
	}
	if err := c.send(ctx); err != nil || !c.dirty || c.options.Preview != nil {
		return err
	}
	return c.next.replace(old)
}

func (c *comparison) compareAll(ctx context.Context, users *userIterator, old *ledgerReader) error {
	gone := func(key []byte, s ledgerEntry) error { return c.gone(ctx, key, s) }
	for ctx.Err() == nil {
		p, err := users.next()
		if errors.Is(err, io.EOF) {
			return old.upTo(nil, gone)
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
		var before *ledgerEntry
		if old.at(p.key) {
			before = &old.entry
		}
		if err := c.compareUser(ctx, p, before); err != nil {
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

func (c *comparison) keep(key []byte, s ledgerEntry) error { return c.next.add(key, s) }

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
	if err := c.ledger.markInDoubt(c.batch); err != nil {
		return err
	}
	if err := publish(ctx, c.to, c.batch); err != nil {
		return err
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
