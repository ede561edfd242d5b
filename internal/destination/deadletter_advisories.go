package destination

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// When a pending transition is erased or displaced, the server stores the same kind of advisory as for a dead letter.
// Active nodes delete those within a second. The periodic sweep finds the others, such as a paused destination's.

const advisoriesPollEvery = 500 * time.Millisecond

// isFalseDeadLetter reports whether the server, and no client, has terminated an advisory's delivery.
func isFalseDeadLetter(advisory []byte) bool {
	var letter deadLetter
	if json.Unmarshal(advisory, &letter) != nil {
		return false
	}
	return letter.Reason == "Unacknowledged message was deleted" || letter.Reason == "Message deleted by stream limits"
}

// deleteFalseDeadLetters reads at most limit advisories after a sequence, and returns the last one that it has read.
func deleteFalseDeadLetters(ctx context.Context, parked jetstream.Stream, after uint64, limit int) (uint64, error) {
	for range limit {
		m, err := parked.GetMsg(ctx, after+1, jetstream.WithGetMsgSubject(">"))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			break
		}
		if err != nil {
			return after, err
		}
		after = m.Sequence
		if isFalseDeadLetter(m.Data) {
			_ = parked.DeleteMsg(ctx, m.Sequence) // another node may have been faster
		}
	}
	return after, nil
}

// watchAdvisories deletes new false dead letters until ctx ends. It polls, because nodes may not subscribe to
// advisories, but only while this node runs a destination that is not idle.
func (s *Service) watchAdvisories(ctx context.Context) {
	parked, err := s.js.Stream(ctx, subject.StreamParked)
	for err != nil {
		if retry.Sleep(ctx, restartWaitMax) != nil {
			return
		}
		parked, err = s.js.Stream(ctx, subject.StreamParked)
	}
	s.pollAdvisories(ctx, parked)
}

// pollAdvisories reads the advisories that follow those in the stream's cached state.
func (s *Service) pollAdvisories(ctx context.Context, parked jetstream.Stream) {
	read := parked.CachedInfo().State.LastSeq
	for retry.Sleep(ctx, advisoriesPollEvery) == nil {
		if s.host.active() {
			read, _ = deleteFalseDeadLetters(ctx, parked, read, math.MaxInt) // after a failure, the next poll continues
		}
	}
}
