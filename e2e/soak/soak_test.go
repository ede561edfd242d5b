//go:build soak

package soak

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	daysMin  = 7
	daysFull = 40
)

var days = flag.Int("days", daysFull, "how many days to run; growth is judged from 40 on")

// soak is a shop's installation, and what the test expects of it.
type soak struct {
	*installation
	publicKey, serverKey string
	measurement          string // the reminder's
	recipients           *recipients
	archive              archive
	costs                costs

	day      int
	optedOut map[int]bool // by customer
	leavers  int
	leaver   string // the next user to be erased
}

func TestSoak(t *testing.T) {
	if *days < daysMin {
		t.Fatalf("-days: got %d, want at least %d", *days, daysMin)
	}
	s := install(t)
	// The node runs without interruption in between, so that a leak can show.
	s.liveDay(func() {})
	s.disturbedDays()
	young := s.measureStart()
	for s.day < *days {
		s.liveDay(func() {})
		s.measure()
	}
	s.costs.log(t)
	old := s.measureStart()
	if *days >= daysFull {
		s.judgeGrowth(young, old)
	}
	s.disturbedDays()
	s.audit()
	t.Logf("%d messages arrived when they were due", s.recipients.received)
	s.browse() // the console lists the events of the last hour
	s.openEveryPage()
	s.runEveryCommand()
	s.restore()
	s.checkCommandsCovered()
}

func install(t *testing.T) *soak {
	r := &recipients{t: t, due: map[letter]bool{}, mirrored: map[string]bool{}}
	receiver := httptest.NewServer(r)
	t.Cleanup(receiver.Close)
	s := &soak{
		installation: &installation{t: t, binary: build(t), dir: t.TempDir(), clock: program.NewClock(t), receiver: receiver.Listener.Addr().String()},
		recipients:   r, archive: archive{copied: map[string]uint64{}}, costs: costs{}, optedOut: map[int]bool{},
	}
	s.export()
	s.serve("data")
	s.publicKey, s.serverKey = s.createKey("page --public"), s.createKey("server")
	definitions, err := os.ReadFile("testdata/shop.yaml")
	testutil.Must(s.t, err)
	s.write("shop/shop.yaml", strings.ReplaceAll(string(definitions), "RECEIVER", receiver.URL))
	s.defineLoyal(loyalPoints)
	s.defineBrowsing()
	s.run("apply --yes shop")
	for _, revision := range s.auditConfig().Revisions {
		for _, d := range revision {
			if d.Measured() {
				s.measurement = d.Measurement()
			}
		}
	}
	s.run("find --index email")
	s.addLeaver()
	s.settle()
	s.erase()
	s.skip(3 * time.Hour) // so that the daily work is due each morning
	return s
}

func (s *soak) createKey(args string) string {
	var created struct{ Key string }
	testutil.Must(s.t, json.Unmarshal([]byte(s.run("keys create --json "+args)), &created))
	return created.Key
}

// liveDay runs the next day, and calls disturb while its messages are waiting.
func (s *soak) liveDay(disturb func()) {
	began := time.Now()
	s.day++
	s.export()
	s.skip(22 * time.Hour)
	s.browse()
	s.shop()
	s.awaitDailySearch()
	s.settle()
	disturb()
	s.expectLetters()
	s.skip(time.Hour)
	s.browse()
	s.settle()
	s.run("apply --yes " + s.defineLoyal(loyalPoints-3) + " " + s.defineBrowsing())
	s.skip(time.Hour) // an edit also saves whichever visitors of the last hour are still active
	s.run("apply --yes " + s.defineLoyal(loyalPoints-5))
	s.measureEdit(s.defineLoyal(loyalPoints))
	if s.day%erasureEvery == 0 {
		s.erase()
	}
	s.settle()
	s.updateArchive()
	s.t.Logf("day %d took %v", s.day, time.Since(began).Round(time.Second/10))
}

// disturbedDays runs a day with a crash, and one with a second node.
func (s *soak) disturbedDays() {
	s.liveDay(func() {
		s.stop(s.node, syscall.SIGKILL)
		s.serve("data")
		s.awaitGapRecorded()
	})
	var second *program.Program
	s.liveDay(func() {
		second = s.startNode("--name second --local-copy second --nats " + s.url)
		testutil.Eventually(s.t, func() error {
			status, err := node.Status(s.t.Context(), s.conn.NATS())
			if err != nil {
				return err
			}
			for i := range status.Partitions {
				if status.Partitions[i].Owner == "second" {
					return nil
				}
			}
			return fmt.Errorf("partitions of the second node: got 0 of %d, want some", len(status.Partitions))
		})
	})
	s.stop(second, syscall.SIGTERM)
	s.settle()
}

// awaitGapRecorded waits until a restarted node has renewed the record of gaps. Before that, it cannot tell a skip
// from an outage, after which triggers wait for five minutes.
func (s *soak) awaitGapRecorded() {
	restarted := s.now()
	stream, err := s.js.Stream(s.t.Context(), "KV_"+subject.BucketPartitions)
	testutil.Must(s.t, err)
	testutil.Eventually(s.t, func() error {
		m, err := stream.GetLastMsgForSubject(s.t.Context(), "$KV.*.intake")
		if err == nil && m.Time.Before(restarted) {
			return fmt.Errorf("the last renewal: got %v, want one after %v", m.Time, restarted)
		}
		return err
	})
}

// settle waits until the messages, the mirror and the members are as the model predicts, and nothing is pending.
func (s *soak) settle() {
	s.t.Helper()
	testutil.Eventually(s.t, func() error { return s.recipients.check(s.loyal()) })
	s.awaitEvaluated()
	testutil.Eventually(s.t, func() error {
		list := s.run("destinations list --json")
		idle := 0
		for line := range strings.Lines(list) {
			var d struct {
				State   string
				Pending int
			}
			testutil.Must(s.t, json.Unmarshal([]byte(line), &d))
			if d.State == "running" && d.Pending == 0 {
				idle++
			}
		}
		if idle < 3 {
			return fmt.Errorf("got %s, want three running destinations with nothing pending", list)
		}
		return nil
	})
	s.checkMembers()
}

func (s *soak) checkMembers() {
	members, err := s.client.Members(s.t.Context(), "loyal")
	testutil.Must(s.t, err)
	keys := make([]string, len(members))
	for i := range members {
		keys[i] = string(members[i].Key)
	}
	if !slices.Equal(keys, s.loyal()) {
		s.t.Fatalf("day %d: got the members %v, want %v", s.day, keys, s.loyal())
	}
}

// awaitDailySearch waits for today's search for the data of erased users, which would count as other work.
func (s *soak) awaitDailySearch() {
	stream, err := s.js.Stream(s.t.Context(), installationStream)
	testutil.Must(s.t, err)
	testutil.Eventually(s.t, func() error {
		m, err := stream.GetLastMsgForSubject(s.t.Context(), "$KV.*.searched")
		if err == nil && s.now().Sub(m.Time) > time.Hour {
			return fmt.Errorf("the last search: got %v, want one on day %d", m.Time, s.day)
		}
		return err
	})
}

// erase replaces the leaver, and waits for the compaction, which would count as the next edit's work.
func (s *soak) erase() {
	s.run("forget --linked " + s.leaver)
	s.addLeaver()
	s.run("erasures compact")
	if n := s.count(installationStream, ".erased."); n > 0 {
		s.t.Errorf("shards that await a compaction: got %d, want 0", n)
	}
}

// restore continues from a backup, which must have the members and nothing of an erased user.
func (s *soak) restore() {
	s.run("backup backup.zip")
	s.run("forget " + s.leaver)
	s.leaver = ""
	s.settle()
	s.run("erasures export final.json")
	s.stop(s.node, syscall.SIGTERM)
	s.expectExit(1, command{"migrate data migrated", "not a data directory of evaluation 1:"}) // it is only for the first release's directories
	s.run("erasures import final.json --data data")
	s.run("restore backup.zip --data restored --erasures final.json")
	s.serve("restored")
	s.run("destinations resume --yes crm")
	s.checkMembers()
	for _, stream := range bus.Streams(partitions) {
		testutil.Eventually(s.t, func() error { // the mirror's removal stays until it is delivered
			return s.conn.Copy(s.t.Context(), stream, func(m bus.Stored) error {
				if strings.Contains(m.Subject, leaverPrefix) || bytes.Contains(m.Data, []byte(leaverPrefix)) {
					return fmt.Errorf("%s: got %s %q, want nothing of an erased user", stream, m.Subject, m.Data)
				}
				return nil
			})
		})
	}
	s.stop(s.node, syscall.SIGTERM)
}
