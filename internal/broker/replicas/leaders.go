package replicas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const apiStepDown = "$JS.API.STREAM.LEADER.STEPDOWN."

// LeaderMoves returns the changes of leader that even out each group, and then the total. No stream changes twice.
func (p *Placement) LeaderMoves(groups ...Group) []Move {
	var all []string
	for _, g := range groups {
		all = append(all, g.Streams...)
	}
	leaders := maps.Clone(p.leaders)
	for improved := true; improved; {
		improved = false
		for _, g := range groups {
			if move, found := p.betterLeader(leaders, g.Streams, all); found {
				leaders[move.Stream] = move.To
				improved = true
			}
		}
	}
	moves := []Move{}
	for _, stream := range all {
		if leaders[stream] != p.leaders[stream] {
			moves = append(moves, Move{Stream: stream, From: p.leaders[stream], To: leaders[stream]})
		}
	}
	return moves
}

// betterLeader finds a change that makes a group more even, or leaves it as even and improves the total.
// So a series of them ends.
func (p *Placement) betterLeader(leaders map[string]string, group, all []string) (Move, bool) {
	inGroup := countLeaders(leaders, group)
	inAll := countLeaders(leaders, all)
	for _, stream := range group {
		from := leaders[stream]
		for _, to := range p.holders[stream] {
			gap := inGroup[from] - inGroup[to]
			if gap > 1 || (gap == 1 && inAll[from]-inAll[to] > 1) {
				return Move{Stream: stream, From: from, To: to}, true
			}
		}
	}
	return Move{}, false
}

func countLeaders(leaders map[string]string, streams []string) map[string]int {
	counts := make(map[string]int)
	for _, stream := range streams {
		counts[leaders[stream]]++
	}
	return counts
}

// MoveLeader makes move.To the leader of a stream. NATS takes that server only as a preference, so MoveLeader
// repeats the request while another leads. Call [Mover.Await] before the first.
func (m *Mover) MoveLeader(ctx context.Context, move Move) error {
	body := map[string]any{"placement": map[string]string{"preferred": move.To}}
	var refusal error
	var requested time.Time
	for begun := time.Now(); ; {
		if time.Since(requested) > resendAfter {
			refusal = Request(ctx, m.JetStream.Conn(), apiStepDown+move.Stream, body, nil)
			requested = time.Now()
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return err
		}
		p, err := m.Await(ctx)
		if err != nil || p.leaders[move.Stream] == move.To {
			return err
		}
		if time.Since(begun) > stalledMax {
			return errors.Join(fmt.Errorf("NATS does not make %s the leader of %s", move.To, move.Stream), refusal)
		}
	}
}
