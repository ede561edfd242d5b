package backlog

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/indexbudget"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// KeepEvery is the interval of [Keeper.Keep]. A round misses one of three replicas for a fifth of the files, so
// several rounds must fit into the two minutes for which the server keeps an index.
const KeepEvery = 20 * time.Second

const (
	// repeatsMax bounds the rounds that follow a slow one at once.
	repeatsMax = 3
	// A round is slow if over slowPercent of its files took coldRead. On a busy machine, a few always do.
	slowPercent = 2
	coldRead    = 5 * time.Millisecond
	// keptFilesMax bounds a round's requests if deletions have left many files nearly empty.
	keptFilesMax = 16_384
	// releasedAfter is when an unused index has left the live heap: it expires, and then awaits a collection.
	releasedAfter = 4 * time.Minute
	// rangeLength is how many sequences are checked for deletions together, about filesPerSkip files.
	rangeLength = 1 << 19
	// recheckAfter is how long such a check is valid. It reads a file, so not every round repeats it.
	recheckAfter = time.Hour
)

// Keeper keeps the indexes of the stream's files loaded on all replicas, so that the transition of a returning member
// reads no file. It is not safe for concurrent use.
type Keeper struct {
	store store
	pacer pacer
	room  func() int64

	// covered is how many transitions the last round has covered.
	covered uint64
	// held is the most transitions that a round has covered since heldSince. The live heap may still have their indexes.
	held      uint64
	heldSince time.Time
	// firsts has, by the start of a range, the sequence before which that range has no messages.
	firsts  map[uint64]uint64
	checked time.Time // when firsts was empty
}

// NewKeeper returns a keeper that needs the connection for itself: while a server reads a file for a direct get, it
// reads nothing else from that client. Room returns by how many bytes the server's live heap may grow. If that is
// negative, the keeper gives up as much of the oldest indexes.
func NewKeeper(nc *nats.Conn, room func() int64) *Keeper {
	return &Keeper{store: newStore(nc), room: room}
}

// WorthKeeping reports whether the stream has more files than the server can index without a noticeable delay.
func WorthKeeping(state *jetstream.StreamState) bool { return !layoutOf(state).isShort(0) }

// Keep touches all files if their indexes fit a budget in bytes, and otherwise the newest.
func (k *Keeper) Keep(ctx context.Context, stream *jetstream.StreamInfo, budget int64) error {
	if budget <= 0 || !WorthKeeping(&stream.State) {
		return nil
	}
	if !k.pacer.start(ctx, k.store) {
		return nats.ErrPermissionViolation
	}
	if time.Since(k.checked) > recheckAfter {
		k.firsts, k.checked = map[uint64]uint64{}, time.Now()
	}
	for range 1 + repeatsMax {
		r := &round{layout: layoutOf(&stream.State), stored: stream.State.Msgs, budget: budget, began: time.Now()}
		if err := k.run(ctx, r); err != nil {
			return err
		}
		k.covered = r.covered
		if r.covered >= k.held || time.Since(k.heldSince) > releasedAfter {
			k.held, k.heldSince = r.covered, time.Now()
		}
		// A replica that had no index suggests that another, which the round has missed, has none either.
		missedReplicas := stream.Config.Replicas > 1 && 100*r.slow > slowPercent*r.files
		if !missedReplicas {
			break
		}
	}
	return nil
}

// round is one pass over the files, newest first.
type round struct {
	layout
	stored uint64 // the stream's messages
	budget int64
	began  time.Time

	files, slow int
	covered     uint64 // the touched files have at most this many messages
}

func (k *Keeper) run(ctx context.Context, r *round) error {
	// For the stream's first sequence, the server answers without the file's index.
	for end := r.last + 1; end > r.first+1; {
		start := (end - 1) / rangeLength * rangeLength
		first, err := k.firstFrom(ctx, r, start)
		if err != nil {
			return err
		}
		first = max(first, r.first+1)
		for end > first {
			length := min(r.perFile, end-first)
			covered := min(r.covered+length, r.stored)
			if !k.mayCover(r, covered) {
				return nil
			}
			end -= length
			if err := k.touch(ctx, r, end, length); err != nil {
				return err
			}
			r.covered = covered
		}
		end = start
	}
	return nil
}

// mayCover reports whether a round may go on to a file with which it covers this many transitions.
func (k *Keeper) mayCover(r *round, transitions uint64) bool {
	// After a longer round, the newest indexes would expire. The next one passes quickly over those, and gets further.
	if time.Since(r.began) >= renewAfter || r.files >= keptFilesMax {
		return false
	}
	if transitions > uint64(r.budget/indexbudget.PerTransition) {
		return false
	}
	room := k.room()
	if room >= 0 {
		return true
	}
	// Only the excess is given up. Without any index there would be room again, and all would be rebuilt every few minutes.
	excess := uint64(-room / indexbudget.PerTransition)
	return transitions <= k.covered && transitions+excess <= k.held
}

// touch sends the queries for the sequences of about one file. They vary, so that no round misses the same small file.
func (k *Keeper) touch(ctx context.Context, r *round, from, length uint64) error {
	offset := rand.Uint64N(length)
	_, err := k.pacer.together(ctx, touchesPerFile, func(i uint64) (*leader.Message, error) {
		return nil, k.store.askReplica(ctx, indexQuery(from+(i*length+offset)/touchesPerFile))
	})
	r.files++
	if k.pacer.took >= coldRead {
		r.slow++
	}
	return err
}

// firstFrom skips the deleted messages at the start of a range. The result may lie after the range.
func (k *Keeper) firstFrom(ctx context.Context, r *round, start uint64) (uint64, error) {
	deleted := r.last + 1 - r.first - r.stored
	if deleted < rangeLength {
		return start, nil
	}
	if first, known := k.firsts[start]; known {
		return first, nil
	}
	if err := k.pacer.wait(ctx); err != nil {
		return 0, err
	}
	defer k.pacer.finished(time.Now())
	first, err := r.skipDeleted(ctx, k.store, start)
	if err == nil {
		k.firsts[start] = first
	}
	return first, err
}
