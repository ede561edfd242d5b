// Package spread moves an installation's streams until each server of the cluster has an even share of them,
// or until one has none and can be removed.
package spread

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/control"
)

// reachTimeout bounds each step of checking that a server is up.
const reachTimeout = 10 * time.Second

// ErrUnreplicated means that each stream is on one server only.
var ErrUnreplicated = errors.New("the installation has one replica of each stream")

// Config configures [Run]. Each callback may be nil.
type Config struct {
	DryRun bool
	// Control and Actor are for the audit log.
	Control control.Config
	Actor   control.Actor
	// Planned is called before the first move, with the result of a dry run.
	Planned func(Result)
	// Moved is called after each move.
	Moved func(replicas.Move)
	// MovedLeader is called after each change of a stream's leader.
	MovedLeader func(replicas.Move)
	// Waiting is called repeatedly with what a wait is for.
	Waiting func(reason string)
}

// Result is what [Run] did or, in a dry run, expects.
type Result struct {
	DryRun  bool            `json:"dryRun"`
	Servers []Server        `json:"servers"`
	Moves   []replicas.Move `json:"moves"`
	// Leaders are the changes of leader, which follow the moves.
	Leaders []replicas.Move `json:"leaders"`
}

// Server is a server's shares before and after the moves.
type Server struct {
	Name   string `json:"name"`
	Before Shares `json:"before"`
	After  Shares `json:"after"`
}

// Shares is the percentage of each kind of stream that a server holds.
type Shares struct {
	Snapshots float64 `json:"snapshots"`
	Logs      float64 `json:"logs"`
	Others    float64 `json:"others"`
}

// spreader is one call of Run.
type spreader struct {
	cfg                     Config
	nc                      *nats.Conn
	mover                   replicas.Mover
	snapshots, logs, others replicas.Group
}

// Run spreads the snapshot shards, then the logs, then the installation's other streams, and then their leaders.
// With an error, the result has the moves that were completed.
//
// The nodes' credentials cannot list the servers. So it knows those that hold a stream, and those that the
// connection's URLs name, which must all be up.
func Run(ctx context.Context, conn *bus.Conn, cfg Config) (Result, error) {
	inst, err := conn.Installation(ctx)
	if err != nil {
		return Result{}, err
	}
	if nc := conn.NATS(); nc.ConnectedClusterName() == "" {
		all := Shares{Snapshots: 100, Logs: 100, Others: 100}
		only := Server{Name: nc.ConnectedServerName(), Before: all, After: all}
		return Result{DryRun: cfg.DryRun, Servers: []Server{only}, Moves: []replicas.Move{}, Leaders: []replicas.Move{}}, nil
	}
	if inst.Replicas == 1 {
		return Result{}, ErrUnreplicated
	}
	s, err := newSpreader(ctx, conn.NATS(), &inst, cfg)
	if err != nil {
		return Result{}, err
	}
	before, err := s.mover.Await(ctx)
	if err != nil {
		return Result{}, err
	}
	// A prediction can fail only by staying uneven, which its shares show.
	predict := func(p *replicas.Placement, m replicas.Move) (*replicas.Placement, error) { return p.Predict(m), nil }
	plan, predicted, _ := s.balance(before, nil, predict)
	plan.Leaders = predicted.LeaderMoves(s.snapshots, s.logs, s.others)
	plan.DryRun = cfg.DryRun
	if cfg.DryRun || len(plan.Moves)+len(plan.Leaders) == 0 {
		return plan, nil
	}
	if err := s.mover.CheckPermission(ctx); err != nil {
		return Result{}, err
	}
	if cfg.Planned != nil {
		cfg.Planned(plan)
	}
	return s.moveAudited(ctx, conn, before)
}

func newSpreader(ctx context.Context, nc *nats.Conn, inst *bus.Installation, cfg Config) (*spreader, error) {
	s := &spreader{cfg: cfg, nc: nc, snapshots: replicas.Shards(inst.Snapshots(), inst.Partitions), logs: replicas.Logs(inst.Partitions)}
	servers, err := reachServers(ctx, s.nc)
	if err != nil {
		return nil, err
	}
	grouped := slices.Concat(s.snapshots.Streams, s.logs.Streams)
	all := append(inst.Streams(), "KV_"+subject.BucketMembers, "KV_"+subject.BucketPartitions)
	s.others = replicas.Others(slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(grouped, name) }))
	js, err := jetstream.New(s.nc)
	s.mover = replicas.Mover{JetStream: js, Streams: all, Servers: servers, Waiting: cfg.Waiting}
	return s, err
}

// reachServers connects to each URL of a connection, and returns the servers' names. It connects to all before it
// asks any for the cluster's leader, so that it does not blame one server for the election that another caused.
func reachServers(ctx context.Context, original *nats.Conn) (names []string, err error) {
	options := original.Opts
	options.AllowReconnect = false
	options.Timeout = reachTimeout
	options.DisconnectedErrCB = nil // it belongs to the original connection
	var conns []*nats.Conn
	defer func() {
		for _, nc := range conns {
			nc.Close()
		}
	}()
	for _, url := range original.Opts.Servers {
		options.Servers = []string{url}
		nc, err := options.Connect()
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", replicas.ErrServerDown, withoutCredentials(url), err)
		}
		conns = append(conns, nc)
		names = append(names, nc.ConnectedServerName())
	}
	for i, nc := range conns {
		asking, cancel := context.WithTimeout(ctx, reachTimeout)
		err := natslink.ReachLeader(asking, nc)
		cancel()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s cannot %w", replicas.ErrServerDown, names[i], err)
		}
	}
	return names, nil
}

func withoutCredentials(url string) string { return url[strings.LastIndex(url, "@")+1:] }

// moveAudited makes the moves under one audit record.
func (s *spreader) moveAudited(ctx context.Context, conn *bus.Conn, before *replicas.Placement) (result Result, err error) {
	entry := &control.Entry{Action: "cluster.spread"}
	moved := func(m replicas.Move) {
		entry.Items = append(entry.Items, control.Item{Kind: "stream", Name: m.Stream, Change: control.Changed})
		if s.cfg.Moved != nil {
			s.cfg.Moved(m)
		}
	}
	move := func(_ *replicas.Placement, m replicas.Move) (*replicas.Placement, error) {
		if _, err := reachServers(ctx, s.nc); err != nil {
			return nil, err
		}
		return s.mover.Move(ctx, m)
	}
	err = control.New(conn, s.cfg.Control).Audited(ctx, s.cfg.Actor, entry, func() (err error) {
		var after *replicas.Placement
		result, after, err = s.balance(before, moved, move)
		if err != nil && !errors.Is(err, replicas.ErrUneven) {
			return err
		}
		return errors.Join(err, s.moveLeaders(ctx, after, &result, entry))
	})
	return result, err
}

// moveLeaders adds each change that it has made to the result and the audit entry.
func (s *spreader) moveLeaders(ctx context.Context, p *replicas.Placement, result *Result, entry *control.Entry) error {
	for _, m := range p.LeaderMoves(s.snapshots, s.logs, s.others) {
		if err := s.mover.MoveLeader(ctx, m); err != nil {
			return err
		}
		result.Leaders = append(result.Leaders, m)
		entry.Items = append(entry.Items, control.Item{Kind: "leader", Name: m.Stream, Change: control.Changed})
		if s.cfg.MovedLeader != nil {
			s.cfg.MovedLeader(m)
		}
	}
	return nil
}

// moveFunc makes or predicts a move, and returns the next placement.
type moveFunc func(*replicas.Placement, replicas.Move) (*replicas.Placement, error)

// balance spreads each group in turn. One that stays uneven does not stop the others, whose moves change NATS's
// choices for the next run.
func (s *spreader) balance(before *replicas.Placement, moved func(replicas.Move), move moveFunc) (Result, *replicas.Placement, error) {
	result := Result{Moves: []replicas.Move{}, Leaders: []replicas.Move{}}
	record := func(p *replicas.Placement, m replicas.Move) (*replicas.Placement, error) {
		next, err := move(p, m)
		if err != nil {
			return nil, err
		}
		m.To = p.Destination(m, next)
		result.Moves = append(result.Moves, m)
		if moved != nil {
			moved(m)
		}
		return next, nil
	}
	after := before
	var failure error
	for _, group := range []replicas.Group{s.snapshots, s.logs, s.others} {
		var err error
		after, err = after.Balance(group, record)
		if err == nil {
			continue
		}
		failure = err
		if !errors.Is(err, replicas.ErrUneven) {
			break
		}
	}
	for _, name := range after.Servers() {
		result.Servers = append(result.Servers, Server{Name: name, Before: s.shares(before, name), After: s.shares(after, name)})
	}
	return result, after, failure
}

func (s *spreader) shares(p *replicas.Placement, server string) Shares {
	share := func(g replicas.Group) float64 { return math.Round(100*p.Share(g, server)) / 100 }
	return Shares{Snapshots: share(s.snapshots), Logs: share(s.logs), Others: share(s.others)}
}
