package destination

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
)

// A backup has only a consumer's oldest pending sequence. If Ann's entry was being retried, the restored consumer also
// delivers Bob's later one, which he has had. Its outcome says so, and the trigger ignores it (rule 38d).

// earlierPagesMax bounds the pages that a term keeps. It checks its entries roughly in order, within its window.
const earlierPagesMax = pendingMax/pageEntries + 2

// earlierOutcomes reads what the terms before one have delivered. It reads the index at the term's first check, and
// each page once. Every new entry falls on that index's last page, and so costs no further read.
type earlierOutcomes struct {
	log *outcomeLog

	turn  chan struct{} // has a value while a caller uses the fields below
	index *outcomeIndex
	pages map[int][]logEntry // by their position in index
}

// newEarlierOutcomes returns nil without a log, as for a webhook.
func newEarlierOutcomes(log *outcomeLog) *earlierOutcomes {
	if log == nil {
		return nil
	}
	return &earlierOutcomes{log: log, turn: make(chan struct{}, 1), pages: make(map[int][]logEntry)}
}

// deliveredEarlier reports whether an earlier term has delivered an entry. After a no, it reads nothing more.
func (d *delivery) deliveredEarlier(ctx context.Context) (bool, error) {
	if d.earlier == nil {
		return false, nil
	}
	page, err := d.earlier.pageOf(ctx, d.seq)
	if err != nil {
		return false, err
	}
	i, found := slices.BinarySearchFunc(page, logEntry{seq: d.seq}, bySequence)
	if found && page[i].isDeliveryOf(d.At.UnixMilli(), d.stored.UnixMilli()) {
		return true, nil
	}
	d.earlier = nil
	return false, nil
}

// pageOf returns the page of a sequence. A missing or damaged one is empty, so that its entries are sent.
func (o *earlierOutcomes) pageOf(ctx context.Context, seq uint64) ([]logEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := o.loadIndex(ctx); err != nil {
		return nil, err
	}
	i := o.index.pageOf(seq)
	if page, read := o.pages[i]; read || i < 0 {
		return page, nil
	}
	page, _, err := o.log.readPage(ctx, o.index, i)
	if err != nil && !errors.Is(err, errPageDamaged) {
		return nil, err
	}
	if len(o.pages) == earlierPagesMax {
		oldest := slices.Min(slices.Collect(maps.Keys(o.pages)))
		delete(o.pages, oldest)
	}
	o.pages[i] = page
	return page, nil
}

// loadIndex reads the index once. A damaged one lists no page, because an error would stop the trigger for good.
func (o *earlierOutcomes) loadIndex(ctx context.Context) error {
	if o.index != nil {
		return nil
	}
	r, err := o.log.indexes.Get(ctx, o.log.name)
	if err != nil {
		return err
	}
	var index outcomeIndex
	if json.Unmarshal(r.Data, &index) != nil {
		index = outcomeIndex{}
	}
	o.index = &index
	return nil
}
