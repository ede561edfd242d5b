package replicas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	apiEvacuate = "$JS.API.STREAM.PEER.EVACUATE."

	pollInterval = 200 * time.Millisecond
	// requestTimeout exceeds the 4 s for which a listing waits for a stream without a leader.
	requestTimeout = 10 * time.Second
	// resendAfter is how long a requested move may take to begin.
	resendAfter = 2 * time.Second
	// stalledMax is how long a stream may lack a leader, or NATS may refuse a move.
	stalledMax = time.Minute
	// requestsMin is how often a move is requested at least. One wait for a lagging replica can exceed stalledMax.
	requestsMin = 3

	// A replica reports every second. NATS calls it current until long after it has stopped.
	silentAfter = 3 * time.Second
	downAfter   = 20 * time.Second
)

var (
	// ErrServerDown means that a server is stopped, or that the others do not hear from it.
	ErrServerDown = errors.New("a server is down or cut off")
	// ErrNotPermitted means that the credentials are not the nodes'.
	ErrNotPermitted = errors.New("these credentials may not move streams")
)

// Mover moves one replica at a time.
//
// NATS makes a move by itself once it has accepted the request: it adds the new replica, waits until that has
// caught up, and then removes the old one. So a client that stops leaves nothing to undo, and the next one waits
// for that move as for any other.
type Mover struct {
	JetStream jetstream.JetStream
	// Streams must all be healthy before a move, not only the one that moves.
	Streams []string
	// Servers names servers that may hold no stream yet.
	Servers []string
	// Waiting, if not nil, is called repeatedly with what a wait is for.
	Waiting func(reason string)
}

// CheckPermission returns [ErrNotPermitted] if the connection may not move streams. A denied request would only time out.
func (m *Mover) CheckPermission(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	evacuate := &nats.Msg{Subject: apiEvacuate + m.Streams[0]} // it names no server, and so moves nothing
	err := natslink.Probe(ctx, m.JetStream.Conn(), evacuate)
	if errors.Is(err, nats.ErrPermissionViolation) {
		return ErrNotPermitted
	}
	return err
}

// Placement returns the placement once every stream has a leader and none is moving.
func (m *Mover) Placement(ctx context.Context) (*Placement, error) {
	return m.poll(ctx, func(streams []*jetstream.StreamInfo) (string, error) { return m.moving(streams), nil })
}

// Await is Placement, but also waits until every replica has been seen current, and has reported since the call.
// Under load, they are rarely all current at one instant. It waits as long as a copy takes, but not for a server
// that is down.
func (m *Mover) Await(ctx context.Context) (*Placement, error) {
	begun := time.Now()
	seenCurrent := make(map[string]bool)
	return m.poll(ctx, func(streams []*jetstream.StreamInfo) (string, error) {
		return m.pending(streams, seenCurrent, min(time.Since(begun), silentAfter)), m.findDown(streams)
	})
}

// AwaitLeaders waits until every stream has a leader, and so a majority of its replicas.
func (m *Mover) AwaitLeaders(ctx context.Context) error {
	_, err := m.poll(ctx, func([]*jetstream.StreamInfo) (string, error) { return "", nil })
	return err
}

// AwaitRepair waits until NATS has replaced the replicas of a removed server, and the new ones are current.
func (m *Mover) AwaitRepair(ctx context.Context, removed string) error {
	lost := func(r *jetstream.PeerInfo) bool { return r.Name == removed || IsDown(r) }
	_, err := m.poll(ctx, func(streams []*jetstream.StreamInfo) (string, error) {
		for _, name := range m.Streams {
			info := find(streams, name)
			followers := info.Cluster.Replicas
			if len(followers)+1 < info.Config.Replicas || slices.ContainsFunc(followers, lost) {
				return name + " lacks a replica, which needs a running server with room for it", nil
			}
		}
		return "", nil
	})
	if err == nil {
		_, err = m.Await(ctx)
	}
	return err
}

// IsDown reports whether a group's leader has lost a follower.
func IsDown(follower *jetstream.PeerInfo) bool {
	return follower.Offline || follower.Active > downAfter
}

// IsUp reports whether a follower is current, and has just reported. One that has just stopped is neither up nor down.
func IsUp(follower *jetstream.PeerInfo) bool {
	return follower.Current && !follower.Offline && follower.Active <= silentAfter
}

// poll lists the streams until check gives no reason to wait. Check is called only if all of them have a leader.
func (m *Mover) poll(ctx context.Context, check func([]*jetstream.StreamInfo) (reason string, err error)) (*Placement, error) {
	for answered := time.Now(); ; {
		streams, err := m.list(ctx)
		var reason string
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil:
			answered = time.Now()
			if reason, err = check(streams); err != nil {
				return nil, err
			}
		case time.Since(answered) > stalledMax:
			return nil, err
		default:
			reason = err.Error()
		}
		if reason == "" {
			return NewPlacement(streams, m.Servers...), nil
		}
		if m.Waiting != nil {
			m.Waiting(reason)
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// list returns the account's streams in the cluster of the mover's, or an error unless each of the mover's has a leader.
func (m *Mover) list(ctx context.Context) (streams []*jetstream.StreamInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list := m.JetStream.ListStreams(ctx)
	for info := range list.Info() {
		streams = append(streams, info)
	}
	if err := list.Err(); err != nil {
		return nil, fmt.Errorf("list the streams: %w", err)
	}
	for _, name := range m.Streams {
		if !hasLeader(find(streams, name)) {
			return nil, fmt.Errorf("%s has no leader or does not respond", name)
		}
	}
	return sameCluster(streams, find(streams, m.Streams[0])), nil
}

// sameCluster drops the streams of a supercluster's other clusters. NATS moves no replica there, so their servers
// would seem empty for ever.
func sameCluster(streams []*jetstream.StreamInfo, as *jetstream.StreamInfo) []*jetstream.StreamInfo {
	return slices.DeleteFunc(streams, func(info *jetstream.StreamInfo) bool {
		return info.Cluster != nil && info.Cluster.Name != as.Cluster.Name
	})
}

func find(streams []*jetstream.StreamInfo, name string) *jetstream.StreamInfo {
	i := slices.IndexFunc(streams, func(info *jetstream.StreamInfo) bool { return info.Config.Name == name })
	if i < 0 {
		return nil
	}
	return streams[i]
}

func (m *Mover) findDown(streams []*jetstream.StreamInfo) error {
	for _, name := range m.Streams {
		info := find(streams, name)
		for _, replica := range info.Cluster.Replicas {
			// A server that gets a stream back seems silent since it last held it, until its first report.
			if replica.Offline || (IsDown(replica) && !isMoving(info)) {
				return fmt.Errorf("%w: %s, which has a replica of %s", ErrServerDown, replica.Name, name)
			}
		}
	}
	return nil
}

// pending updates seenCurrent, and describes a stream that is moving or has not been seen current, if there is one.
// A replica counts only if it has reported within the given time.
func (m *Mover) pending(streams []*jetstream.StreamInfo, seenCurrent map[string]bool, within time.Duration) (reason string) {
	if moving := m.moving(streams); moving != "" {
		clear(seenCurrent)
		return moving
	}
	for _, name := range m.Streams {
		followers := find(streams, name).Cluster.Replicas
		behind := slices.IndexFunc(followers, func(r *jetstream.PeerInfo) bool { return !r.Current || r.Active > within })
		if behind < 0 {
			seenCurrent[name] = true
		}
		if !seenCurrent[name] {
			reason = fmt.Sprintf("the replica of %s on %s is behind or silent", name, followers[behind].Name)
		}
	}
	return reason
}

// moving describes a stream that is moving, if there is one.
func (m *Mover) moving(streams []*jetstream.StreamInfo) string {
	for _, name := range m.Streams {
		info := find(streams, name)
		if !isMoving(info) {
			continue
		}
		if desired := info.Cluster.Desired; desired != nil && desired.Status != nil {
			return strings.TrimSpace(fmt.Sprintf("%s is moving: %s %s", name, desired.Status.Description, desired.Status.Err))
		}
		return name + " is moving"
	}
	return ""
}

// Move makes a move, and returns as Await does. Call Await before the first.
//
// It judges by the placement rather than by the response. A request or its response can be lost in an election,
// and NATS refuses a move that it is already making, for any client. So Move repeats the request for as long
// as the stream is healthy and still on that server.
func (m *Mover) Move(ctx context.Context, move Move) (*Placement, error) {
	waiter := *m
	waiter.Streams = append(slices.Clone(m.Streams), move.Stream)
	var refusal error
	var requested time.Time
	requests := 0
	for begun := time.Now(); ; {
		if time.Since(requested) > resendAfter {
			refusal = Request(ctx, m.JetStream.Conn(), apiEvacuate+move.Stream, map[string]string{"peer": move.From}, nil)
			requested = time.Now()
			requests++
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
		p, err := waiter.Await(ctx)
		if err != nil || !slices.Contains(p.holders[move.Stream], move.From) {
			return p, err
		}
		if time.Since(begun) > stalledMax && requests >= requestsMin {
			return nil, errors.Join(fmt.Errorf("NATS does not move %s off %s: has another server joined the cluster, with room for it?", move.Stream, move.From), refusal)
		}
	}
}

// Request calls the JetStream or system API, and returns its refusal as an error. result may be nil.
func Request(ctx context.Context, nc *nats.Conn, subject string, request, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	reply, err := nc.RequestWithContext(ctx, subject, body)
	if err != nil {
		return err
	}
	var response struct {
		Error *jetstream.APIError `json:"error"`
	}
	if err := json.Unmarshal(reply.Data, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return response.Error
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(reply.Data, result)
}
