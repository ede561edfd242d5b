package destination

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// When a pending transition is erased or displaced, the server stores the same kind of advisory as for a dead letter.
// Nodes delete those as they appear. Their periodic sweep finds the ones from a time when no node was listening.

// advisoryStoredAfter is the time that the stream is given to store an advisory that a node has heard.
const advisoryStoredAfter = 50 * time.Millisecond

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

// watchAdvisories deletes new false dead letters until ctx ends.
func (s *Service) watchAdvisories(ctx context.Context) {
	parked, err := s.js.Stream(ctx, subject.StreamParked)
	for n := 1; err != nil; n++ {
		if retry.Sleep(ctx, backoff(time.Second, sweepEvery, n)) != nil {
			return
		}
		parked, err = s.js.Stream(ctx, subject.StreamParked)
	}
	heard := make(chan struct{}, 1)
	sub, err := s.conn.NATS().Subscribe(subject.ParkedBy("*")[0], func(m *nats.Msg) {
		if isFalseDeadLetter(m.Data) {
			notify(heard)
		}
	})
	if err != nil {
		s.log.Warn("erased transitions may count as dead letters until the next sweep", "err", err)
		return
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only on a closed connection
	read := parked.CachedInfo().State.LastSeq
	for {
		select {
		case <-ctx.Done():
			return
		case <-heard:
		}
		if retry.Sleep(ctx, advisoryStoredAfter) == nil {
			read, _ = deleteFalseDeadLetters(ctx, parked, read, math.MaxInt) // the sweep makes up for a failure
		}
	}
}
