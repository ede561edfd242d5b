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
	err = c.join(old, func(key []byte, before *ledgerEntry, p *userRows) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case p == nil:
			return c.gone(ctx, key, *before)
		case p.rows == 0:
			c.result.Orphans++
			return nil
		}
		if err := c.compareUser(ctx, p, before); err != nil {
			return err
		}
		c.result.People++
		c.options.Progress.Compared.Store(c.result.People)
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.send(ctx); err != nil || !c.dirty || c.options.Preview != nil {
		return err
	}
	return c.next.replace(old)
}

// join pairs a ledger's entries with the users that were read, in key order. Either may be nil. A user
// without a row in the main table is not paired.
func (r *reading) join(entries *ledgerReader, each func(key []byte, s *ledgerEntry, p *userRows) error) error {
	users, err := r.sortedUsers()
	if err != nil {
		return err
	}
	absent := func(key []byte, s ledgerEntry) error { return each(key, &s, nil) }
	for {
		p, err := users.next()
		if errors.Is(err, io.EOF) {
			return entries.upTo(nil, absent)
		}
		if err == nil {
			err = entries.upTo(p.key, absent)
		}
		if err == nil && p.rows > 0 && entries.at(p.key) {
			err = each(p.key, &entries.entry, p)
			entries.advance()
		} else if err == nil {
			err = each(p.key, nil, p)
		}
		if err != nil {
			return err
		}
	}
}

func (c *comparison) keep(key []byte, s ledgerEntry) error { return c.next.add(key, s) }

func (c *comparison) change(ctx context.Context, one change) error {
	if c.options.Preview != nil {
		c.count(one)
		if one.payload == nil {
			return nil
		}
		if one.reloaded != nil {
			if err := c.options.Preview(one.reloaded); err != nil {
				return err
			}
		}
		return c.options.Preview(one.payload)
	}
	if err := c.next.add([]byte(one.key), one.settled); err != nil {
		return err
	}
	c.batch = append(c.batch, one)
	c.bytes += len(one.reloaded) + len(one.payload)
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
