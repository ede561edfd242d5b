package traitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// offeredCell precedes the name of a cell that was sent only for its withdrawal. The ledger records it beside the
	// value that the user has, so that it is sent once: a repeated withdrawal would undo a renewal.
	offeredCell = "\x00offered "
	// offeredValueMax bounds the values that are sent so. Consents and addresses are shorter.
	offeredValueMax = 1 << 10
)

// withdrawals returns an update of the changed short cells of a row that is bad because it is too large. A node takes
// only its withdrawals of consent. It returns false for any other fault, or if no such cell has changed.
func (d *differ) withdrawals(p *userRows, before *ledgerEntry, fault error) (one change, ok bool) {
	was := cellDigests{cellsFormat}
	if before != nil && len(before.cells) > 0 {
		was = before.cells
	}
	cells, err := rowCells(p.row)
	if err != nil || d.Entity != "" || !isTooLarge(fault) {
		return one, false
	}
	for _, name := range d.names {
		listed := slices.ContainsFunc(cells, func(c cell) bool { return c.name == name })
		if !listed && !slices.Contains(d.listNames(), name) {
			cells = append(cells, cell{name: name})
		}
	}
	one = change{key: string(p.key), bad: true, pending: was, settled: ledgerEntry{hash: hashInDoubt, cells: was}}
	var send []cell
	known := cellDigests{cellsFormat} // the last value that was sent of each cell, in either way
	room := usher.MessageMax / 2      // the rest is for the key and the marks
	for _, c := range cells {
		last := was.of(offeredCell + c.name)
		if last == neverSet {
			last = was.of(c.name)
		}
		if c.value == nil && last != neverSet { // an unset consent may end a grant
			c.digest = cleared
		}
		size := len(c.name) + len(c.value) + len(`"":null,`)
		if len(c.value) > offeredValueMax || c.digest == last || size > room {
			continue
		}
		room -= size
		send, known = append(send, c), known.with(c.name, last)
		one.settled.cells = one.settled.cells.without(offeredCell+c.name).with(offeredCell+c.name, c.digest)
	}
	if len(send) == 0 {
		return one, false
	}
	marks := append(d.marks(send, known, false), `,"tooLarge":true`...)
	imported, _ := d.split(send, before)
	one.payload = message(p.key, send, d.dated, len(imported) > 0, marks)
	return one, len(one.payload) <= usher.MessageMax
}

// ErrOnlyWithdrawals ends a run whose rows were all bad, some only by their size.
var ErrOnlyWithdrawals = fmt.Errorf("%w: no user has a usable row; only the withdrawals of consent in rows that are too large were sent", ErrBadRows)

func isTooLarge(err error) bool {
	rejection, rejected := errors.AsType[*membership.Rejection](err)
	return errors.Is(err, usher.ErrTooLarge) || (rejected && rejection.Reason == membership.ReasonTooLarge)
}

// without returns a copy that lacks a cell.
func (c cellDigests) without(name string) cellDigests {
	unwanted := digestOf(xxhash.Sum64String(name))
	rest := cellDigests{cellsFormat}
	for pair := range slices.Chunk(c[1:], 2*digestBytes) {
		if readDigest(pair) != unwanted {
			rest = append(rest, pair...)
		}
	}
	return rest
}

// checkingSizes calls send, and then reports the rows that nodes have rejected because their users' traits are full.
// Without a node that can tell, those stay unreported: a sync does not need one.
func (r *reading) checkingSizes(ctx context.Context, to Publisher, send func(context.Context) error) error {
	if r.onlyWithdrawals {
		return cmp.Or(send(ctx), ErrOnlyWithdrawals)
	}
	client, connected := to.(interface{ Conn() *nats.Conn })
	if !connected || r.options.Preview != nil {
		return send(ctx)
	}
	if natsconf.Require(ctx, client.Conn(), "the check of sizes") != nil { // the first release's files deny the request
		return send(ctx)
	}
	start := syncs.AskRefused(ctx, client.Conn(), syncs.RefusedRequest{})
	if err := send(ctx); err != nil || start == nil || r.result.Updated == 0 {
		return err
	}
	refused := syncs.AskRefused(ctx, client.Conn(), syncs.RefusedRequest{After: &start.Last})
	if refused == nil || len(refused.Users) == 0 {
		return nil
	}
	return r.reportRefused(refused.Users)
}

func (r *reading) reportRefused(hashes []uint64) error {
	slices.Sort(hashes)
	users, err := r.sortedUsers()
	if err != nil {
		return err
	}
	for {
		p, err := users.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, refused := slices.BinarySearch(hashes, syncs.UserHash(p.key)); refused && p.rows > 0 {
			r.bad(fmt.Errorf("%s: too_large: with those from other sources, the traits would exceed 32 KB, "+
				"so only the row's withdrawals of consent count: make room, and run the sync with --full", p.key))
		}
	}
}
