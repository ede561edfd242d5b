package spread

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/replicas"
)

// Subjects of the system account.
const (
	apiReport       = "$SYS.REQ.SERVER.PING.JSZ"
	apiRemoveServer = "$JS.API.SERVER.REMOVE"
	apiMetaStepDown = "$JS.API.META.LEADER.STEPDOWN"
)

// nodesAccount is the nodes' account in deploy/nats.
const nodesAccount = "USHER"

// ErrTooFewServers means that a removal would leave a replica without a server.
var ErrTooFewServers = errors.New("too few servers would remain")

// serverReport is a server's response on apiReport.
type serverReport struct {
	Members  members `json:"meta_cluster"`
	Accounts []struct {
		Name    string `json:"name"`
		Streams []struct {
			Name   string `json:"name"`
			Config struct {
				Replicas int `json:"num_replicas"`
			} `json:"config"`
		} `json:"stream_detail"`
	} `json:"account_details"`
}

// members are the servers that may hold streams, as their leader sees them.
type members struct {
	Leader    string     `json:"leader"`
	Followers []follower `json:"replicas"`
}

type follower struct {
	jetstream.PeerInfo
	ID string `json:"peer"`
}

// peerID returns the id that NATS derives from a server's name. A leader knows nothing else of a server that has
// been down since the leader's start.
func peerID(server string) string {
	const base62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	digest := sha256.Sum256([]byte(server))
	var id []byte
	for _, b := range digest[:8] {
		id = append(id, base62[int(b)%len(base62)])
	}
	return string(id)
}

func readReport(ctx context.Context, system *nats.Conn, options map[string]any) (serverReport, error) {
	var response struct {
		Data serverReport `json:"data"`
	}
	err := replicas.Request(ctx, system, apiReport, options, &response)
	return response.Data, err
}

func readMembers(ctx context.Context, system *nats.Conn) (members, error) {
	report, err := readReport(ctx, system, map[string]any{"leader_only": true})
	if err != nil {
		return members{}, fmt.Errorf("the servers' leader does not respond: %w", err)
	}
	if report.Members.Leader == "" {
		return members{}, errors.New("the servers have no leader")
	}
	return report.Members, nil
}

func readStreamsOn(ctx context.Context, system *nats.Conn, server string) (serverReport, error) {
	options := map[string]any{"server_name": server, "exact_match": true, "streams": true, "config": true}
	report, err := readReport(ctx, system, options)
	if err != nil {
		return report, fmt.Errorf("%s does not respond: %w", server, err)
	}
	return report, nil
}

// ServerState is what the cluster knows of a server.
type ServerState int

// The states of a server.
const (
	NotMember ServerState = iota
	Up
	Down
)

func (m *members) state(server string) ServerState {
	if m.Leader == server {
		return Up
	}
	for _, f := range m.Followers {
		if f.ID != peerID(server) {
			continue
		}
		if replicas.IsDown(&f.PeerInfo) {
			return Down
		}
		return Up
	}
	return NotMember
}

// timeUnheard sets Active for the followers that the leader has never heard from, as when it was elected after their
// crash. NATS would take up to four minutes to call them offline. The argument and the result say, by id, since when
// every report has shown them so.
func (m *members) timeUnheard(before map[string]time.Time, now time.Time) map[string]time.Time {
	since := make(map[string]time.Time)
	for i, f := range m.Followers {
		if !f.Current && f.Active == 0 {
			since[f.ID] = cmp.Or(before[f.ID], now)
			m.Followers[i].Active = now.Sub(since[f.ID])
		}
	}
	return since
}

// checkKnown returns an error while a server is neither up nor down.
func (m *members) checkKnown() error {
	for _, f := range m.Followers {
		if !replicas.IsUp(&f.PeerInfo) && !replicas.IsDown(&f.PeerInfo) {
			return fmt.Errorf("%s is behind or silent", f.Name)
		}
	}
	return nil
}

// checkRemoval returns the reason why a server may not leave. held is its report, if it is up.
func (m *members) checkRemoval(server string, replicaCount int, held *serverReport) error {
	for _, f := range m.Followers {
		if f.ID != peerID(server) && replicas.IsDown(&f.PeerInfo) {
			return fmt.Errorf("%w: %s", replicas.ErrServerDown, f.Name)
		}
	}
	remaining := len(m.Followers)
	if remaining < replicaCount {
		return fmt.Errorf("%w: %d, for %d replicas of each stream", ErrTooFewServers, remaining, replicaCount)
	}
	if replicaCount == 1 && m.state(server) == Down {
		return fmt.Errorf("%w, so those on %s would be lost: start it first", ErrUnreplicated, server)
	}
	for _, account := range held.Accounts {
		for _, s := range account.Streams {
			if account.Name != nodesAccount {
				return fmt.Errorf("%s holds the stream %s of the account %s: move that first", server, s.Name, account.Name)
			}
			if remaining < s.Config.Replicas {
				return fmt.Errorf("%w: %d, for %d replicas of %s", ErrTooFewServers, remaining, s.Config.Replicas, s.Name)
			}
		}
	}
	return nil
}
