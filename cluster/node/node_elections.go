package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/notice"
)

// electionReadMax bounds one request for the leader. One that is sent during an election gets no response.
const electionReadMax = 2 * time.Second

// announceElections tells the gateways of each new leader of the transitions, until ctx ends (rule 41e). It polls,
// because deploy/nats lets neither gateways nor nodes subscribe to the servers' advisories.
func announceElections(ctx context.Context, nc *nats.Conn) {
	var announced time.Time
	for range retry.Ticks(ctx, streamCheckEvery) {
		if nc.ConnectedClusterName() != "" {
			announced = announceElection(ctx, nc, announced)
		}
	}
}

// announceElection announces the last election unless that has been done, and returns the last announced one. It
// leaves a failure to the next call.
func announceElection(ctx context.Context, nc *nats.Conn, announced time.Time) time.Time {
	ctx, cancel := context.WithTimeout(ctx, electionReadMax)
	defer cancel()
	js, _ := jetstream.New(nc) // only an option can fail
	stream, err := js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return announced
	}
	group := stream.CachedInfo().Cluster
	if group == nil || group.LeaderSince == nil || group.LeaderSince.Equal(announced) {
		return announced
	}
	data, _ := json.Marshal(notice.Elected{At: *group.LeaderSince}) // it was decoded from JSON
	if nc.Publish(notice.SubjectElected, data) != nil {
		return announced
	}
	return *group.LeaderSince
}
