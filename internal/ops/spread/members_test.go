package spread

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

// fourServers are led by n1. It does not know the name of the one that is down.
func fourServers(down string) *members {
	m := &members{Leader: "n1"}
	for _, name := range []string{"n2", "n3", "n4"} {
		info := jetstream.PeerInfo{Name: name, Current: true}
		if name == down {
			info = jetstream.PeerInfo{Name: "unknown", Offline: true}
		}
		m.Followers = append(m.Followers, follower{PeerInfo: info, ID: peerID(name)})
	}
	return m
}

func TestRemovalIsRefusedWithItsReason(t *testing.T) {
	t.Parallel()
	holds := func(account string, replicas int) string {
		const report = `{"account_details": [{"name": %q, "stream_detail": [{"name": "S", "config": {"num_replicas": %d}}]}]}`
		return fmt.Sprintf(report, account, replicas)
	}
	for name, tt := range map[string]struct {
		down, held string
		replicas   int
		want       string
	}{
		"up":                          {replicas: 3, held: holds("USHER", 3)},
		"down":                        {replicas: 3, down: "n4"},
		"up, with the only replica":   {replicas: 1},
		"down, with the only replica": {replicas: 1, down: "n4", want: "would be lost"},
		"another is down":             {replicas: 3, down: "n2", want: "is down"},
		"too many replicas":           {replicas: 4, want: "too few servers"},
		"one stream has too many":     {replicas: 3, held: holds("USHER", 4), want: "4 replicas of S"},
		"another account's stream":    {replicas: 3, held: holds("SHOP", 1), want: "account SHOP"},
	} {
		var held serverReport
		testutil.Must(t, json.Unmarshal([]byte(cmp.Or(tt.held, "{}")), &held))
		got := fmt.Sprint(fourServers(tt.down).checkRemoval("n4", tt.replicas, &held))
		if want := cmp.Or(tt.want, "<nil>"); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestServerStates(t *testing.T) {
	t.Parallel()
	m := fourServers("n4")
	for server, want := range map[string]ServerState{"n1": Up, "n2": Up, "n4": Down, "n5": NotMember} {
		if got := m.state(server); got != want {
			t.Errorf("%s: got state %d, want %d", server, got, want)
		}
	}
	testutil.Must(t, m.checkKnown())
	m.Followers[0].Active = 5 * time.Second
	if m.checkKnown() == nil {
		t.Error("a server that is briefly silent: got no error, want a reason to wait")
	}
}

func TestServerThatNewLeaderHasNeverHeardGoesDown(t *testing.T) {
	t.Parallel()
	never := &jetstream.PeerInfo{Name: "n4"}
	lagging := &jetstream.PeerInfo{Name: "n4", Active: time.Millisecond}
	for name, tt := range map[string]struct {
		reports []*jetstream.PeerInfo // of n4, every 15 s; nil for a failed one
		down    bool
	}{
		"briefly unheard":     {reports: []*jetstream.PeerInfo{never, never}},
		"always unheard":      {reports: []*jetstream.PeerInfo{never, never, never}, down: true},
		"heard in between":    {reports: []*jetstream.PeerInfo{never, lagging, never, never}},
		"no leader meanwhile": {reports: []*jetstream.PeerInfo{never, nil, never, never}},
		"always lagging":      {reports: []*jetstream.PeerInfo{lagging, lagging, lagging}},
	} {
		var m *members
		var unheard map[string]time.Time
		for i, report := range tt.reports {
			m = &members{}
			if report != nil {
				m = fourServers("")
				m.Followers[2].PeerInfo = *report
			}
			unheard = m.timeUnheard(unheard, time.Unix(int64(15*i), 0))
		}
		if down, known := m.state("n4") == Down, m.checkKnown() == nil; down != tt.down || known != tt.down {
			t.Errorf("%s: got down %t and known %t, want %t for both", name, down, known, tt.down)
		}
		if got := m.state("n2"); got != Up {
			t.Errorf("%s: a current server: got state %d, want %d", name, got, Up)
		}
	}
}
