package bus

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
)

// tieredAccount responds as a server does for an account whose limits are in tiers.
type tieredAccount struct {
	jetstream.JetStream
	tiers map[string]jetstream.Tier
}

func (a tieredAccount) AccountInfo(context.Context) (*jetstream.AccountInfo, error) {
	return &jetstream.AccountInfo{Tiers: a.tiers}, nil
}

func TestDoctorReadsTheLimitsOfTiers(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	tier := func(stored uint64) jetstream.Tier {
		return jetstream.Tier{Store: stored * gb, Limits: jetstream.AccountLimits{MaxStore: 10 * gb, MaxStreams: 50}}
	}
	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Partitions: 1})
	check(t, err)
	t.Cleanup(func() { check(t, server.Shutdown()) })
	conn, err := Connect(t.Context(), Config{InProcess: server.InProcess()})
	check(t, err)
	t.Cleanup(conn.Close)
	_, err = conn.Install(t.Context(), Installation{Partitions: 1})
	check(t, err)
	e := &examination{cfg: conn.cfg, nc: conn.nc, network: newNetwork()}
	e.js = tieredAccount{JetStream: conn.js, tiers: map[string]jetstream.Tier{"R1": tier(9), "R3": tier(30)}}
	if !e.jetStream(t.Context()) || !e.installation(t.Context()) {
		t.Fatalf("got %+v, want an installation", e.findings)
	}
	var got []string
	for _, f := range e.findings {
		if strings.HasPrefix(f.About, "account") {
			got = append(got, string(f.Severity)+" "+f.About+": "+f.Found)
		}
	}
	want := []string{
		"ok account, tier R1: 0 streams, 9.0 GB stored; limits: storage 10.0 GB, streams 50, consumers none",
		"ok account, tier R3: 0 streams, 30.0 GB stored; limits: storage 30.0 GB, streams 50, consumers none",
		"warning account: 9.0 GB of 10.0 GB used or reserved, 90 %", // R3 is full, but has none of its streams
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
