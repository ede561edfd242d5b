//go:build compat

package e2e_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestKillMixed is TestKill with the last release and this build in turn, so that each recovers what the other has
// left. The release creates the installation. After the edit the logs are purged, so that no replay can repair an
// unreadable snapshot. The last stretch of events follows `usher finalize`.
func TestKillMixed(t *testing.T) {
	t.Parallel()
	plan := newKillPlan(*killEvents, *killSeed)
	plan.kills = max(6, min(plan.events/5000, 20))
	plan.inRecovery = plan.kills / 4
	m := &mixedKilling{newKilling(t, plan, withFirstTraits(killShopEvents(t, plan)))}
	m.builds = []string{program.Released(t, "..", program.LastRelease), usherBinary(t)}
	m.editAfter = plan.kills / 4
	m.recovered = m.prepareStretch

	gated, err := os.ReadFile("testdata/kill_mixed.yaml")
	testutil.Must(t, err)
	nextWeek := time.Now().AddDate(0, 0, 7).Format(time.DateOnly)
	m.moreRules = "---\n" + strings.ReplaceAll(string(gated), "NEXT_WEEK", nextWeek)

	defer m.checkAlarms()
	m.run()
	if m.purged == nil {
		t.Error("too tame: no log was purged")
	}
}

// withFirstTraits adds trait updates for the users and orders of madeUpShop. Half are marked as a sync's new rows,
// and a quarter follow a lone timezone. Another quarter follow a page's timezone and a server's blank one.
func withFirstTraits(events []template) (all []template) {
	const every = 5
	for i, event := range events {
		all = append(all, event)
		if i%every != 0 {
			continue
		}
		n := i / every
		key, trait := fmt.Sprint("u.", n), "tier"
		if n%3 == 0 {
			key, trait = fmt.Sprint("order:o", n/3), "tracking"
		}
		fields := map[string]any{"userId": key, "traits": map[string]any{trait: "gold"}}
		if n%2 == 0 {
			fields["initial"] = []string{trait}
		}
		if n%4 == 1 {
			zone := mark(map[string]any{"userId": key, "traits": map[string]any{"timezone": "Asia/Tokyo"}})
			zone.isUpdate = true
			all = append(all, zone)
		}
		if n%4 == 3 && trait == "tier" {
			page := mark(map[string]any{"userId": key, "origin": "public", "traits": map[string]any{"timezone": "Asia/Tokyo"}})
			blank := mark(map[string]any{"userId": key, "traits": map[string]any{"timezone": nil}})
			page.isUpdate, blank.isUpdate = true, true
			all = append(all, page, blank)
		}
		update := mark(fields)
		update.isUpdate = true
		all = append(all, update)
	}
	return all
}

type mixedKilling struct{ *killing }

// prepareStretch leaves the node running whose turn it is, however often the last recovery has restarted it.
func (m *mixedKilling) prepareStretch() {
	switch {
	case m.kills == m.plan.kills:
		return
	case m.kills == m.plan.kills-1:
		m.finalize()
		return
	case m.kills >= m.plan.kills/2:
		m.purge()
	}
	if m.kills%4 == 3 {
		for range m.builds {
			m.signInAndKill()
		}
	}
	m.switchTo(m.builds[m.kills%2])
}

// signInAndKill kills the node as soon as it has merged some guests, so that the other build must read their
// transfers. Under full load, most users are saved before the kill, or not merged yet.
func (m *mixedKilling) signInAndKill() {
	t := m.t
	c := connect(t, m.url())
	defer c.Close()
	var users []string
	for i := range 12 {
		user := fmt.Sprintf("returning-%d-%d", len(m.nodes), i)
		users = append(users, user)
		device := "device-of-" + user
		testutil.Must(t, c.Publish(t.Context(), usher.Event{AnonymousID: device, Event: "Order Completed"}))
		testutil.Must(t, c.Publish(t.Context(), usher.Event{Type: usher.Identify, AnonymousID: device, UserID: user}))
	}
	testutil.Eventually(t, func() error {
		for _, user := range users {
			member, err := c.IsMember(t.Context(), "buyers", usher.UserKey(user))
			if err != nil {
				return err
			}
			if !member {
				return fmt.Errorf("%s lacks the guest's order", user)
			}
		}
		return nil
	})
	m.kill()
	m.start()
	m.awaitReady()
	for _, user := range users { // the auditor expects an entry into buying-again
		testutil.Must(t, c.Publish(t.Context(), usher.Event{UserID: user, Event: "Order Completed"}))
	}
}

func (m *mixedKilling) switchTo(build string) {
	if m.node.Cmd.Path == build {
		return
	}
	m.node.Stop(m.t)
	m.start()
	m.awaitReady()
}

// purge stops the node, and removes what precedes the checkpoints. The auditor keeps those messages.
func (m *mixedKilling) purge() {
	t := m.t
	m.awaitEdit()
	m.node.Stop(t)
	conn, done := m.open()
	logs, err := stored.Logs(t.Context(), conn.NATS(), stored.Installation{Partitions: m.plan.partitions, Purged: m.purged})
	testutil.Must(t, err)
	b, err := conn.Open(t.Context())
	testutil.Must(t, err)
	for p := range m.plan.partitions {
		removed, err := b.PurgeLog(t.Context(), p, time.Now().Add(time.Hour))
		testutil.Must(t, err)
		if removed > 0 {
			m.purged = logs
		}
	}
	b.Close()
	done()
	m.start()
	m.awaitReady()
}

// awaitEdit waits until every checkpoint has the edit, because the auditor expects its backfill to read the whole log.
// Each start applies the definitions, so a further revision means that the builds store them differently.
func (m *mixedKilling) awaitEdit() {
	const edited = 2
	conn := m.connect()
	defer conn.Close()
	testutil.Eventually(m.t, func() error {
		for p := range m.plan.partitions {
			checkpoint, err := conn.Checkpoint(m.t.Context(), p)
			if err != nil {
				return err
			}
			if checkpoint == nil || checkpoint.Revision != edited {
				return fmt.Errorf("the checkpoint of partition %d: got %+v, want revision %d", p, checkpoint, edited)
			}
		}
		return nil
	})
}

func (m *mixedKilling) connect() *bus.Conn {
	conn, err := bus.Connect(m.t.Context(), bus.Config{URL: m.url()})
	testutil.Must(m.t, err)
	return conn
}

// finalize is interrupted by a kill, and repeated. Only this build runs from then on.
func (m *mixedKilling) finalize() {
	m.switchTo(usherBinary(m.t))
	m.builds = []string{usherBinary(m.t)}
	m.wantLevel(level.Previous)
	args := []string{"finalize", "--yes", "--nats", m.url()}
	m.interrupt(args)
	mustRun(m.t, args...)
	m.wantLevel(level.Newest)
}

func (m *mixedKilling) wantLevel(want level.Level) {
	m.t.Helper()
	conn := m.connect()
	defer conn.Close()
	if got, err := conn.Definitions().Level(m.t.Context()); err != nil || got != want {
		m.t.Fatalf("the level: got %d and %v, want %d", got, err, want)
	}
}

// checkAlarms reports what a node could not read, even if a replay has repaired it.
func (m *mixedKilling) checkAlarms() {
	alarm := regexp.MustCompile(`.* alarm=.*`)
	for i, node := range m.nodes {
		if found, _ := node.Err.Find(alarm); found != nil {
			m.t.Errorf("start %d, of %s: %s", i+1, node.Cmd.Path, found[0])
		}
	}
}
