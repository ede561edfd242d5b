package bus

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/notice"
)

// eraseWithNotice deletes transitions, and tells the subscribers that keep members in memory. It does so before,
// because the retry of an interrupted erasure no longer finds what was deleted, and again afterwards, for a
// subscriber that has started meanwhile.
func (b *Bus) eraseWithNotice(ctx context.Context, p int, seqs []uint64) error {
	b.publishErased(seqs)
	defer b.publishErased(seqs)
	return b.eraseMessages(ctx, p, subject.StreamTransitions, seqs)
}

// publishErased only logs a failure, which must not hold up an erasure.
func (b *Bus) publishErased(seqs []uint64) {
	for part := range slices.Chunk(seqs, notice.SequencesMax) {
		data, _ := json.Marshal(notice.Erased{Sequences: part}) // numbers cannot fail
		if err := b.nc.Publish(notice.SubjectErased, data); err != nil {
			b.log.Warn("could not notify subscribers of an erasure", "err", err)
			return
		}
	}
}
