package spread

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/control"
)

const (
	// settleMax bounds a wait for an election, or for the servers to notice a change.
	settleMax      = time.Minute
	settleInterval = 500 * time.Millisecond
)

// remover is one call of Remove.
type remover struct {
	*spreader
	system *nats.Conn
	server string
	// unheard is the last result of [members.timeUnheard].
	unheard map[string]time.Time
}

// Remove takes a server out of the cluster, and returns the state in which it found it. conn has the nodes'
// credentials and system the system account's, both for the remaining servers. Of the callbacks, it uses Moved
// and Waiting.
//
// It first moves the replicas off a server that is up, so that no stream ever lacks one. Each step begins with the
// cluster's state, so a second call completes an interrupted one.
func Remove(ctx context.Context, conn *bus.Conn, system *nats.Conn, server string, cfg Config) (ServerState, error) {
	r := &remover{spreader: &spreader{cfg: cfg}, system: system, server: server}
	state, err := r.check(ctx, conn)
	if err != nil || cfg.DryRun {
		return state, err
	}
	if state == NotMember {
		return state, r.mover.AwaitRepair(ctx, server)
	}
	item := control.Item{Kind: "server", Name: server, Change: control.Removed}
	entry := &control.Entry{Action: "cluster.remove", Items: []control.Item{item}}
	return state, control.New(conn, cfg.Control).Audited(ctx, cfg.Actor, entry, func() error {
		if state == Up {
			if err := r.evacuate(ctx); err != nil {
				return err
			}
		}
		if err := r.settle(ctx, func() error { return r.requestRemoval(ctx) }); err != nil {
			return err
		}
		return r.mover.AwaitRepair(ctx, server)
	})
}

// check changes nothing. It waits for the elections that a server's recent failure has caused.
func (r *remover) check(ctx context.Context, conn *bus.Conn) (ServerState, error) {
	var all members
	var held serverReport
	var inst bus.Installation
	err := r.settle(ctx, func() (err error) {
		if all, held, err = r.survey(ctx); err != nil {
			return err
		}
		inst, err = conn.Installation(ctx)
		return err
	})
	if err != nil {
		return NotMember, err
	}
	state := all.state(r.server)
	if state != NotMember {
		if err := all.checkRemoval(r.server, inst.Replicas, &held); err != nil {
			return state, err
		}
	}
	if r.spreader, err = newSpreader(ctx, conn.NATS(), &inst, r.cfg); err != nil {
		return state, err
	}
	if err := r.mover.CheckPermission(ctx); err != nil {
		return state, err
	}
	return state, r.mover.AwaitLeaders(ctx)
}

// survey returns the members, and the server's report if it is up.
func (r *remover) survey(ctx context.Context) (all members, held serverReport, err error) {
	all, err = readMembers(ctx, r.system)
	r.unheard = all.timeUnheard(r.unheard, time.Now()) // a failed report has no followers, and so restarts the times
	if err == nil {
		err = all.checkKnown()
	}
	if err == nil && all.state(r.server) == Up {
		held, err = readStreamsOn(ctx, r.system, r.server)
	}
	return all, held, err
}

// evacuate moves all streams of the nodes' account, including those that Usher did not create.
func (r *remover) evacuate(ctx context.Context) error {
	p, err := r.mover.Await(ctx)
	if err != nil {
		return err
	}
	for _, stream := range p.StreamsOn(r.server) {
		move := replicas.Move{Stream: stream, From: r.server}
		next, err := r.mover.Move(ctx, move)
		if err != nil {
			return err
		}
		move.To = p.Destination(move, next)
		p = next
		if r.cfg.Moved != nil {
			r.cfg.Moved(move)
		}
	}
	return r.settle(ctx, func() error { return r.checkEmpty(ctx) })
}

// checkEmpty asks the server itself, because a placement lacks the streams that are new or have no leader.
func (r *remover) checkEmpty(ctx context.Context) error {
	held, err := readStreamsOn(ctx, r.system, r.server)
	for _, account := range held.Accounts {
		if len(account.Streams) > 0 {
			return fmt.Errorf("%s still holds %s", r.server, account.Streams[0].Name)
		}
	}
	return err
}

// requestRemoval succeeds only if the server is no member, because a response can be lost in an election.
func (r *remover) requestRemoval(ctx context.Context) error {
	all, err := readMembers(ctx, r.system)
	if err != nil || all.state(r.server) == NotMember {
		return err
	}
	if all.Leader == r.server { // a handover is faster than the election after its removal
		err = replicas.Request(ctx, r.system, apiMetaStepDown, struct{}{}, nil)
	} else {
		err = replicas.Request(ctx, r.system, apiRemoveServer, map[string]string{"peer_id": peerID(r.server)}, nil)
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", r.server, err)
	}
	return fmt.Errorf("%s is still a member of the cluster", r.server)
}

// settle repeats a step until it succeeds, for at most settleMax.
func (r *remover) settle(ctx context.Context, step func() error) error {
	for begun := time.Now(); ; {
		err := step()
		if err == nil || time.Since(begun) > settleMax {
			return err
		}
		if r.cfg.Waiting != nil {
			r.cfg.Waiting(err.Error())
		}
		if err := retry.Sleep(ctx, settleInterval); err != nil {
			return err
		}
	}
}
