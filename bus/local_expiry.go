package bus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
)

// Consumers do not see purges, so the marker of the local copies also lists each partition's last [expiry]. A file
// has applied those that precede its token.
//
// A file that never read a purged snapshot may hold an earlier one, in which the user has not expired. So a token
// ends with its file's cursor, and a purge first removes the tokens that are behind it.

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

// copiedUpTo returns the sequence up to which all copies have read p's shard.
func (b *Bus) copiedUpTo(ctx context.Context, p int) (uint64, error) {
	layout, least := b.inst.Snapshots(), uint64(noCursor)
	tokens, _, err := b.recordWait(ctx, layout.Stream(p), copyMarker(layout, p))
	for token := range strings.FieldsSeq(string(tokens)) {
		least = min(least, cursorOf(token))
	}
	return least, err
}

// discardCopiesBefore discards the copies of p's shard that have not read a sequence.
func (b *Bus) discardCopiesBefore(ctx context.Context, p int, seq uint64) error {
	return b.replaceTokens(ctx, p, func(token string) bool { return cursorOf(token) < seq })
}

// expiry describes a finished purge of a partition's expired users.
type expiry struct {
	p      int
	seq    uint64 // the stream was searched up to this sequence
	silent int64  // for users who had been inactive since this ingestion time
}

const expiryToken = "expired:%d:%d:%d"

// parseExpiry returns a token's expiry if it is one of partition p.
func parseExpiry(token string, p int) (x expiry, ok bool) {
	_, err := fmt.Sscanf(token, expiryToken, &x.p, &x.seq, &x.silent)
	return x, err == nil && x.p == p
}

// covers reports whether the purge has removed a snapshot.
func (x expiry) covers(r recordfile.Record) bool {
	return r.Seq <= x.seq && partition.Forgettable(r.Data, &partition.Checkpoint{LogTime: x.silent}, 0)
}

// announceExpiry makes all nodes remove the purged users from their copies.
func (b *Bus) announceExpiry(ctx context.Context, x expiry) error {
	return b.replaceTokens(ctx, x.p, func(token string) bool {
		_, earlier := parseExpiry(token, x.p)
		return earlier
	}, fmt.Sprintf(expiryToken, x.p, x.seq, x.silent))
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
