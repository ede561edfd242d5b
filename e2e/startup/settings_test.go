package startup

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/internal/testutil"
)

const buyers = "{audience: buyers, when: {event: Bought}}"

func TestRetentionIsInheritedAndItsChangeAudited(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{Retention: bus.Retention{Keep: 20 * day, ForgetExits: 200 * day}})
	s.start(node.Config{})
	s.wantRetention(20*day, 200*day)
	n := s.start(node.Config{Retention: bus.Retention{Keep: day}})
	s.wantRetention(day, 200*day)
	page, err := n.Control().Audit(t.Context(), &control.AuditQuery{Limit: 10})
	testutil.Must(t, err)
	var got []string
	for i := range page.Records {
		got = append(got, page.Records[i].Detail)
	}
	if want := []string{"blank visitors: 3d, before 22d", "--retention 24h0m0s, before 480h0m0s"}; !slices.Equal(got, want) {
		t.Errorf("audit log: got %q, want %q", got, want)
	}
}

func TestUpgradeKeepsTheLongestRetention(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	n := s.start(node.Config{Retention: bus.Retention{Keep: 10 * day}})
	n.Apply(buyers)
	n.Stop()
	upgrade := func(started ...time.Duration) {
		testutil.Must(t, s.conn.Records("settings").Purge(t.Context(), "retention"))
		testutil.Must(t, s.conn.Records("history").Purge(t.Context(), "log"))
		for _, keep := range started {
			testutil.Must(t, history.NoteRetention(t.Context(), s.conn, keep))
		}
		s.start(node.Config{}).Stop()
	}
	upgrade() // the first release states it only in the logs
	s.wantRetention(10*day, 90*day)
	upgrade(50*day, 20*day, 3*day) // anonymous visitors expire too early for 50 days
	s.wantRetention(20*day, 90*day)
}

func TestUpgradeKeepsExitsUntilTheirRetentionIsGiven(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{Retention: bus.Retention{Keep: 20 * day}}).Stop()
	s.downgrade()
	s.wantRefusal(node.Config{Retention: bus.Retention{ForgetExits: 10 * day}}, "480h")
	for _, step := range []struct{ give, want time.Duration }{{0, bus.ForgetExitsUnknown}, {0, bus.ForgetExitsUnknown}, {200 * day, 200 * day}} {
		n := s.start(node.Config{Retention: bus.Retention{ForgetExits: step.give}})
		s.wantRetention(20*day, step.want)
		findings := fmt.Sprint(doctor.ExamineProduct(t.Context(), s.conn, n.Destinations()))
		if want := step.give == 0; strings.Contains(findings, "--forget-exits") != want {
			t.Errorf("doctor: got %s, want a warning about exits: %t", findings, want)
		}
		n.Stop()
	}
}

func TestPurgeRespectsLongerStoredRetention(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	n := s.start(node.Config{})
	n.Apply(buyers)
	for _, name := range []string{"Bought", "Left"} {
		_, err := s.js.Publish(t.Context(), "events.ann", fmt.Appendf(nil, `{"type":"track","userId":"ann","event":%q}`, name))
		testutil.Must(t, err)
	}
	n.Apply("{audience: buyers, when: {event: Never}}") // ann exits
	n.Stop()
	b, err := s.conn.Open(t.Context())
	testutil.Must(t, err)
	inst, err := s.conn.Installation(t.Context())
	testutil.Must(t, err)
	for p := range inst.Partitions { // an exit is not deleted before every shard is cleaned past it
		_, err := b.ForgetKeys(t.Context(), p, inst.ForgetKeys)
		testutil.Must(t, err)
	}
	var passes atomic.Int64
	short := bus.Retention{Keep: 1, OwnerPause: 1, ForgetExits: 3, Every: 10 * time.Millisecond, Owns: func(p int) bool {
		passes.Add(int64(p))
		return true
	}}
	done := make(chan error)
	go func() { done <- b.Retain(t.Context(), short) }()
	testutil.Eventually(t, func() error {
		if got := passes.Load(); got < 6 {
			return fmt.Errorf("got %d passes over partition 1, want 6", got)
		}
		return nil
	})
	b.Close()
	testutil.Must(t, <-done)
	if got, err := s.conn.Transitions(t.Context()); err != nil || got.Messages != 2 {
		t.Errorf("transitions: got %+v, %v; want the entry and the exit", got, err)
	}
}

func TestRunningNodeRepairsTransitions(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	s.start(node.Config{Installation: bus.Installation{StorageBytesMax: 1 << 30}})
	want := s.streams(false)
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	older := stream.CachedInfo().Config
	older.Subjects, older.Discard = older.Subjects[:2], 0
	_, err = s.js.UpdateStream(t.Context(), older)
	testutil.Must(t, err)
	testutil.Eventually(t, func() error {
		if got := s.streams(false); got != want {
			return fmt.Errorf("streams: got\n%swant\n%s", got, want)
		}
		return nil
	})
}

func TestRunningNodeRevertsOlderBuildsSettings(t *testing.T) {
	t.Parallel()
	for name, storage := range map[string]int64{"unlimited": 0, "limited": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, account(""))
			want := s.start(node.Config{Installation: bus.Installation{StorageBytesMax: storage}}).Installation()
			streams := s.streams(false)
			log, err := s.js.Stream(t.Context(), subject.LogStream(0))
			testutil.Must(t, err)
			config := log.CachedInfo().Config
			config.MaxBytes = 1 << 20
			_, err = s.js.UpdateStream(t.Context(), config)
			testutil.Must(t, err)
			older := want
			older.Replicas, older.StorageBytesMax = 3, 256<<20
			record, err := json.Marshal(older)
			testutil.Must(t, err)
			s.put(subject.BucketInstallation, "installation", string(record))
			testutil.Eventually(t, func() error {
				got, err := s.conn.Installation(t.Context())
				if now := s.streams(false); err == nil && (!reflect.DeepEqual(got, want) || now != streams) {
					return fmt.Errorf("got %+v\n%swant %+v\n%s", got, now, want, streams)
				}
				return err
			})
		})
	}
}

func TestRepairAdoptsThisBuildsSettings(t *testing.T) {
	t.Parallel()
	s := newSite(t, account(""))
	known, err := s.conn.Install(t.Context(), bus.Installation{})
	testutil.Must(t, err)
	want, err := s.conn.Install(t.Context(), bus.Installation{StorageBytesMax: 1 << 30})
	testutil.Must(t, err)
	if err := s.conn.Repair(t.Context(), &known); err != nil || !reflect.DeepEqual(known, want) {
		t.Errorf("got %+v, %v; want %+v", known, err, want)
	}
}

// documentedAccounts starts a server with the accounts of "Add Usher to an existing NATS".
func documentedAccounts(t *testing.T) (s, shop *site) {
	t.Helper()
	page, err := os.ReadFile("../../docs/scale.md")
	testutil.Must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Add Usher to an existing NATS\n")
	config := strings.TrimPrefix(strings.Split(section, "```")[1], "text")
	s = newSite(t, strings.NewReplacer("$USHER_NODE_PASSWORD", "usher", "$SHOP_PASSWORD", "shop", "(16,", "(2,").Replace(config))
	return s, connect(t, bus.Config{InProcess: s.access.InProcess, User: "shop", Password: "shop"})
}

func TestDocumentedAccountLeavesTheApplicationAlone(t *testing.T) {
	t.Parallel()
	s, shop := documentedAccounts(t)
	shop.addStream("REJECTED", "events.>")
	s.start(node.Config{InstallationName: "production"}).Apply(buyers)
	entries, err := shop.conn.NATS().SubscribeSync("usher.audiences.buyers.ann")
	testutil.Must(t, err)
	for to, want := range map[string]string{"events.ann": "REJECTED", "usher.events.ann": "LOG_", "usher.traits.bob": "LOG_"} {
		ack, err := shop.js.Publish(t.Context(), to, []byte(`{"type":"track","userId":"ann","event":"Bought"}`))
		if err != nil || !strings.HasPrefix(ack.Stream, want) {
			t.Fatalf("%s: got %+v, %v; want stream %s", to, ack, err, want)
		}
	}
	_, err = entries.NextMsg(testutil.Timeout)
	testutil.Must(t, err)
	_, err = node.Counts(t.Context(), shop.conn.NATS())
	testutil.Must(t, err)
}

func TestDocumentedAccountHasWorkersAndProfiles(t *testing.T) {
	t.Parallel()
	s, _ := documentedAccounts(t)
	kinds := control.Kinds{catalog.Resource()}
	n := s.start(node.Config{Kinds: kinds})
	n.Apply(buyers)
	group, err := kinds.Parse(map[string][]byte{"mailer.yaml": []byte("{destination: mailer, to: workers, audience: buyers, from: members}")})
	testutil.Must(t, err)
	_, err = n.Control().Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Documents: group})
	testutil.Must(t, err)
	// In another account than the nodes', any inbox prefix works.
	nc, err := nats.Connect("", nats.InProcessServer(s.access.InProcess), nats.UserInfo("shop", "shop"), nats.CustomInboxPrefix("_SHOP"))
	testutil.Must(t, err)
	defer nc.Close()
	request := func(subj, body string) *nats.Msg {
		t.Helper()
		m, err := nc.Request(subj, []byte(body), testutil.Timeout)
		if err != nil {
			t.Fatalf("%s: %v", subj, err)
		}
		return m
	}
	request("usher.events.ann", `{"userId": "ann", "event": "Bought"}`)
	if profile := request("usher.lookup.profile", `{"key": "ann", "consistent": true}`); !strings.Contains(string(profile.Data), "buyers") {
		t.Errorf("got the profile %s, want the audience buyers", profile.Data)
	}

	var ack string
	testutil.Eventually(t, func() error { // until a node serves the group
		m := request("usher.lookup.work.mailer.next", "")
		ack = m.Header.Get("Usher-Ack")
		if ack == "" || !strings.Contains(string(m.Data), `"ann"`) {
			return fmt.Errorf("got %v and %q, want Ann's entry", m.Header, m.Data)
		}
		return nil
	})
	if refusal := request(ack, "+ACK").Header.Get("Nats-Service-Error"); refusal != "" {
		t.Errorf("the acknowledgement was refused: %s", refusal)
	}
}
