package traitsync

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/rules/membership"
)

// pagesAtOnce is how many pages of a state a run holds in memory.
const pagesAtOnce = 256

// pageSet is a set of page numbers.
type pageSet [math.MaxUint16 + 1]bool

// pagedComparison compares users with a state in JetStream. An incremental run reads only the pages of its
// rows, and every run writes only the pages that change.
type pagedComparison struct {
	differ
	store *pageStore
	to    Publisher

	stored *pageSet // the pages that exist; nil if unknown
	loaded map[uint16]*bus.SyncPage
	people *userIterator
	next   *userRows // nil after the last
	batch  []change
	bytes  int
}

func newPagedComparison(in *reading, store *pageStore, to Publisher) *pagedComparison {
	c := &pagedComparison{store: store, to: to}
	c.differ = newDiffer(in, &store.head.Shape, c)
	return c
}

func (c *pagedComparison) run(ctx context.Context) (err error) {
	if !c.partial {
		numbers, err := c.store.state.Pages(ctx)
		if err != nil {
			return err
		}
		c.stored = new(pageSet)
		for _, n := range numbers {
			c.stored[n], c.pages[n] = true, c.pages[n] || c.Unset
		}
	}
	var wanted []uint16
	for n := range c.pages {
		if c.pages[n] {
			wanted = append(wanted, uint16(n))
		}
	}
	if c.people, err = c.sortedUsers(); err == nil {
		err = c.advance()
	}
	for numbers := range slices.Chunk(wanted, pagesAtOnce) {
		if err != nil {
			break
		}
		err = c.compare(ctx, numbers)
	}
	return err
}

func (c *pagedComparison) advance() (err error) {
	if c.next, err = c.people.next(); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// compare loads some pages, and sends the changes of their users.
func (c *pagedComparison) compare(ctx context.Context, numbers []uint16) error {
	if err := c.store.saveHead(ctx); err != nil {
		return err
	}
	c.dated = c.store.head.Dated
	pages, err := parallel.Map(len(numbers), pagesAtOnce, func(i int) (bus.SyncPage, error) {
		if c.stored == nil || c.stored[numbers[i]] {
			return c.store.state.Page(ctx, numbers[i])
		}
		return bus.SyncPage{Number: numbers[i], Entries: make(map[string][]byte)}, nil
	})
	c.loaded = make(map[uint16]*bus.SyncPage, len(pages))
	for i := 0; i < len(pages) && err == nil; i++ {
		c.loaded[pages[i].Number] = &pages[i]
		err = c.comparePage(ctx, &pages[i])
	}
	if err != nil {
		return err
	}
	return c.send(ctx)
}

func (c *pagedComparison) comparePage(ctx context.Context, page *bus.SyncPage) error {
	var unseen map[string][]byte
	if c.Unset && !c.partial {
		unseen = maps.Clone(page.Entries)
	}
	for c.next != nil && bus.SyncPageOf(c.next.key) == page.Number {
		if c.next.rows > 0 {
			delete(unseen, string(c.next.key))
		}
		if err := c.compareNext(ctx, page); err != nil {
			return err
		}
		if err := c.advance(); err != nil {
			return err
		}
	}
	for key, entry := range unseen {
		before, err := decodePageEntry(entry)
		if err == nil {
			err = c.gone(ctx, []byte(key), before)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (c *pagedComparison) compareNext(ctx context.Context, page *bus.SyncPage) error {
	if c.next.rows == 0 {
		c.result.Orphans++
		return nil
	}
	c.result.People++
	entry, known := page.Entries[string(c.next.key)]
	if !known {
		return c.compareUser(ctx, c.next, nil)
	}
	before, err := decodePageEntry(entry)
	if err != nil {
		return err
	}
	return c.compareUser(ctx, c.next, &before)
}

func (c *pagedComparison) keep(key []byte, s ledgerEntry) error {
	entry, known := c.loaded[bus.SyncPageOf(key)].Entries[string(key)]
	if before, err := decodePageEntry(entry); known && (err != nil || before.hash != s.hash || !bytes.Equal(before.cells, s.cells)) {
		c.batch = append(c.batch, change{key: string(key), pending: s.cells, settled: s})
	}
	return nil
}

func (c *pagedComparison) change(ctx context.Context, one change) error {
	c.batch = append(c.batch, one)
	c.bytes += len(one.reloaded) + len(one.payload)
	if len(c.batch) < batchMax && c.bytes < batchBytes {
		return nil
	}
	return c.send(ctx)
}

// send marks the batch as in doubt, publishes it, and records it as sent.
func (c *pagedComparison) send(ctx context.Context) error {
	if len(c.batch) == 0 {
		return nil
	}
	if err := c.store.blocked.Refresh(ctx); err != nil {
		return err
	}
	if err := c.store.write(ctx, c.loaded, c.batch, func(one *change) ledgerEntry { return ledgerEntry{hashInDoubt, one.pending} }); err != nil {
		return err
	}
	// An erasure that began before this refresh may have missed the entries just written.
	if err := c.store.blocked.Refresh(ctx); err != nil {
		return err
	}
	for i := range c.batch {
		if one := &c.batch[i]; one.payload != nil && c.store.blocked.Has(membership.UserKey(one.key)) {
			one.reloaded = nil
			one.payload = nil
			one.settled = ledgerEntry{hash: hashUnset}
			c.result.Unchanged++
		}
	}
	if err := publish(ctx, c.to, c.batch); err != nil {
		return err
	}
	if err := c.store.write(ctx, c.loaded, c.batch, func(one *change) ledgerEntry { return one.settled }); err != nil {
		return err
	}
	for _, one := range c.batch {
		if one.payload != nil {
			c.count(one)
		}
	}
	c.batch, c.bytes = c.batch[:0], 0
	return nil
}
