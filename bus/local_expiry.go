package bus

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// Consumers do not see purges, so the marker of the local copies also lists each partition's last [expiry]. A file
// has applied those that precede its token.
//
// A file that never read a purged snapshot may hold an earlier one, in which the user has not expired. So a token
// ends with its file's cursor, and a purge begins only when no token is behind it.

var errNoCopies = errors.New("no node has a copy")

// noCursor is the cursor of a token that has none.
const noCursor = math.MaxUint64

func cursorOf(token string) uint64 {
	_, text, _ := strings.Cut(token, "@")
	cursor, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return noCursor
	}
	return cursor
}

func newToken(cursor uint64) string { return fmt.Sprintf("%s@%d", rand.Text(), cursor) }

// copyDelayMax is the time in which a running node's copy reads a message.
const copyDelayMax = followEvery + 3*lagCheckEvery

// awaitCopies waits until all copies of p's shard have read a message, and discards those that are overdue.
func (b *Bus) awaitCopies(ctx context.Context, p int, seq uint64, stored time.Time) error {
	layout := b.inst.Snapshots()
	behind := func(token string) bool { return cursorOf(token) < seq }
	for attempts := 1; ; attempts++ {
		tokens, _, err := b.recordWait(ctx, layout.Stream(p), copyMarker(layout, p))
		if err != nil || !slices.ContainsFunc(strings.Fields(string(tokens)), behind) {
			return err
		}
		if b.Now().Sub(stored).Abs() > copyDelayMax {
			return b.replaceTokens(ctx, p, behind)
		}
		if own := b.ownCopy.Load(); own != nil && attempts == 1 {
			own.bus.start(func() { _ = own.partitions[p].shard.catchUp(own.bus.ctx, nil) }) // a failure only prolongs the wait
		}
		if err := retry.Sleep(ctx, jsclient.Backoff(attempts)); err != nil {
			return err
		}
	}
}

// expiry describes a finished purge of a partition's expired users.
type expiry struct {
	p      int
	seq    uint64 // the shard was cleaned up to this sequence
	silent int64  // for users who had been inactive since this ingestion time
}

const expiryToken = "expired:%d:%d:%d"

// parseExpiry returns a token's expiry if it is one of partition p.
func parseExpiry(token string, p int) (x expiry, ok bool) {
	_, err := fmt.Sscanf(token, expiryToken, &x.p, &x.seq, &x.silent)
	return x, err == nil && x.p == p
}

// expired reports whether a snapshot's user had been inactive for long enough.
func (x expiry) expired(snapshot []byte) bool {
	return partition.Forgettable(snapshot, &partition.Checkpoint{LogTime: x.silent}, 0)
}

// covers reports whether the purge has removed a snapshot.
func (x expiry) covers(r recordfile.Record) bool { return r.Seq <= x.seq && x.expired(r.Data) }

// announceExpiries makes all nodes remove the purged users of a shard's partitions from their copies.
func (b *Bus) announceExpiries(ctx context.Context, shard int, all []expiry) error {
	var tokens []string
	for _, x := range all {
		tokens = append(tokens, fmt.Sprintf(expiryToken, x.p, x.seq, x.silent))
	}
	earlier := func(token string) bool {
		return slices.ContainsFunc(all, func(x expiry) bool {
			_, ok := parseExpiry(token, x.p)
			return ok
		})
	}
	return b.replaceTokens(ctx, shard, earlier, tokens...)
}

// replaceTokens removes and adds tokens in the marker of p's shard, unless that is empty.
func (b *Bus) replaceTokens(ctx context.Context, p int, remove func(string) bool, add ...string) error {
	layout := b.inst.Snapshots()
	_, err := b.changeMarker(ctx, layout.Stream(p), copyMarker(layout, p), func(tokens []string) ([]string, error) {
		if len(tokens) == 0 {
			return nil, errNoCopies
		}
		return append(slices.DeleteFunc(tokens, remove), add...), nil
	})
	if errors.Is(err, errNoCopies) {
		return nil
	}
	return err
}
