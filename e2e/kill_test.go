package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/feed"
	"github.com/usher-audiences/usher/e2e/program"
)

// killEventsDefault is enough for the client to send batches before the first kill. A shorter run does not check that.
const killEventsDefault = 20_000

var (
	killEvents = flag.Int("kill.events", killEventsDefault, "events of the kill test; from 1,000,000 on it demands 20 kills and 10,000 transitions")
	killShop   = flag.String("kill.shop", "", "recorded events to clone for the kill test; empty is a log made up from the seed")
	killSeed   = flag.Uint64("kill.seed", 0, "seed of the kill test; 0 is another one each time")
)

// killTimeout is the timeout of every wait in the kill test. It is long, because a recovery may have many
// thousand events to catch up on.
const killTimeout = 20 * time.Minute

// killIdle ends sessions soon enough for the test to wait for them.
const killIdle = 6 * time.Second

// killPlan holds the minimum counts that a run of its size must reach.
type killPlan struct {
	seed                uint64
	events              int
	kills, inRecovery   int
	transitions, byTime int
	partitions          int
}

func newKillPlan(events int, seed uint64) killPlan {
	p := killPlan{seed: seed, events: events, kills: 4, inRecovery: 1, transitions: events / 100, byTime: events / 1000, partitions: 4}
	if events >= 1_000_000 {
		p.kills, p.inRecovery, p.transitions, p.byTime, p.partitions = 20, 5, 10_000, 1_000, 16
	}
	if p.seed == 0 {
		p.seed = uint64(time.Now().UnixNano())
	}
	return p
}

// TestKill kills a node at random moments under full load, also during recovery. The stored transitions must
// then equal the auditor's for the stored logs: none lost, duplicated or wrong. Some kills directly follow an
// erasure or interrupt one, and no erased user or owned entity may return. The others also harm the local copy.
// Meanwhile a stored sync loads a model, whose file changes at random events.
func TestKill(t *testing.T) {
	t.Parallel()
	plan := newKillPlan(*killEvents, *killSeed)
	k := newKilling(t, plan, killShopEvents(t, plan))
	k.moreRules = killSale()
	k.addModel()
	k.run()
}

func newKilling(t *testing.T, plan killPlan, base []template) *killing {
	t.Logf("seed %d, %d events", plan.seed, plan.events)
	return &killing{
		t: t, plan: plan, load: newKillLoad(plan, base), random: rand.New(rand.NewPCG(plan.seed, 1)),
		address: testnet.FreeAddress(t), data: t.TempDir(), recovery: time.Second, firstCopy: make(map[string][]byte),
		builds: []string{usherBinary(t)}, editAfter: plan.kills / 2, recovered: func() {},
	}
}

func (k *killing) run() {
	t, plan, load := k.t, k.plan, k.load
	k.start()
	k.awaitReady()
	k.deployModel()
	began := time.Now()
	publishing := make(chan error, 1)
	go func() { publishing <- load.publish(t.Context(), k.url()) }()
	k.killAlong(publishing)
	if err := <-publishing; err != nil {
		t.Fatalf("publish: %v", err)
	}
	t.Logf("published after %v, %d events in batches", time.Since(began).Round(time.Second), load.batched.Load())
	if load.batched.Load() == 0 && plan.events >= killEventsDefault {
		t.Error("no event was stored from a batch")
	}
	k.finishFeed()
	k.awaitQuiet()
	k.checkBack()
	k.awaitErasedSnapshots()
	k.node.Stop(t)
	t.Logf("%d kills under load, %d during recovery; %d users erased; %d keys, %d sessions at most, %d passivations seen",
		k.kills, k.inRecovery, k.erased, load.keys, k.sessionsMax(), k.passivations+k.passivated)
	if k.kills < plan.kills || k.inRecovery < plan.inRecovery || k.passivations == 0 || k.passivated == 0 || len(k.firstCopy) == 0 {
		t.Errorf("too tame: want %d kills, %d during recovery, passivations and a local copy", plan.kills, plan.inRecovery)
	}
	k.checkLocalCopy()
	if report := k.audit(); *killShop == "" && report.EntitiesEdited == 0 {
		t.Error("too tame: the edit moved no entity")
	}
	t.Logf("%v in all", time.Since(began).Round(time.Second))
}

// killing is one run of the kill test.
type killing struct {
	t            *testing.T
	plan         killPlan
	load         *killLoad
	random       *rand.Rand
	address      string
	data         string
	node         *program.Program
	recovery     time.Duration     // how long the last recovery took
	firstCopy    map[string][]byte // files of the local copy, by path
	kills        int
	inRecovery   int
	erased       int
	back         []string // erased, and active again
	passivations uint64   // of the nodes before this one, as last seen
	passivated   uint64   // of this one

	builds    []string           // binaries, which take turns at each start
	nodes     []*program.Program // all that were started
	moreRules string             // further definitions
	editAfter int                // kills
	recovered func()             // runs before each stretch of events but the first
	purged    [][]audit.Message
	feed      *feed.Feed // nil without a model
}

func (k *killing) url() string { return "nats://" + k.address }

func (k *killing) sessionsMax() int { return max(1, k.load.keys/10) }

func (k *killing) nextBuild() string { return k.builds[len(k.nodes)%len(k.builds)] }

// command starts a command of the next build, which is not the node's if there are two.
func (k *killing) command(args ...string) *program.Program {
	p := program.Start(k.t, exec.Command(k.nextBuild(), args...))
	p.Timeout = killTimeout
	return p
}

func (k *killing) start() {
	flags := []string{
		"--partitions", strconv.Itoa(k.plan.partitions), "--idle", killIdle.String(),
		"--sessions-max", strconv.Itoa(k.sessionsMax()), "--audiences", k.definitions(),
	}
	if k.feed != nil {
		flags = append(flags, k.feed.Flags()...)
	}
	k.node = program.LaunchNode(k.t, program.NodeConfig{
		Binary: k.nextBuild(), Listen: k.address, Data: k.data, Timeout: killTimeout, Flags: flags,
	})
	k.nodes = append(k.nodes, k.node)
}

// killEdit edits the entities and their audiences.
func killEdit() *strings.Replacer {
	return strings.NewReplacer("events: [Product Viewed]", `events: ["Product *"]`, "4s, gte: 2", "4s, gte: 3", "gte: 900", "gte: 600")
}

// killAddition needs a backfill of most keys, far more than fit into memory.
const killAddition = `
---
{audience: backfilled, when: {event: "Product *", count: 4, within: lifetime}}
`

// killSale returns a sale and its announcement, which start amid the kills. They end before the sessions and then
// awaitQuiet can, so that no deadline is due while the node stops.
func killSale() string {
	after := func(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339) }
	return fmt.Sprintf(`---
- {audience: sale, when: {audience: buyers}, schedule: {start: %[1]q, end: %[2]q}}
- {audience: sale-reminder, when: {audience: sale}, hold_for: 1s}
- audience: sale-mail
  follow: true
  when: {audience: sale}
  schedule: {start: %[1]q, announce: true}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}
`, after(killIdle*2/3), after(2*killIdle))
}

// definitions returns a directory with the definitions. They are edited midway, so that the following kills
// meet a backfill.
func (k *killing) definitions() string {
	users, err := os.ReadFile(filepath.Join("testdata", "kill.yaml"))
	if err != nil {
		k.t.Fatal(err)
	}
	entities, err := os.ReadFile(filepath.Join("testdata", "kill_entities.yaml"))
	if err != nil {
		k.t.Fatal(err)
	}
	text := string(entities)
	if k.kills > k.editAfter {
		text = killEdit().Replace(text) + killAddition
	}
	return filepath.Dir(write(k.t, "kill.yaml", string(users)+"---\n"+text+k.moreRules))
}

const (
	startedPattern = `audiences applied` // logged right before the partitions start
	readyPattern   = `usher is ready`
)

func (k *killing) awaitReady() {
	k.node.Await(k.t, k.node.Err, startedPattern)
	started := time.Now()
	k.node.Await(k.t, k.node.Err, readyPattern)
	k.recovery = max(time.Since(started), time.Millisecond)
}

func (k *killing) isReady() bool {
	found, _ := k.node.Err.Find(regexp.MustCompile(readyPattern))
	return found != nil
}

// killAlong divides the events into one stretch per kill, and kills at a random event of each. The publisher
// starts a stretch only after the node has recovered from the previous kill. So every kill meets full load
// and unprocessed events.
func (k *killing) killAlong(publishing chan error) {
	stretch := k.plan.events / k.plan.kills
	for i := range k.plan.kills {
		k.load.allow(int64(stretch * (i + 1)))
		mark := stretch*i + stretch/100 + k.random.IntN(stretch*9/10)
		mark = max(mark, stretch/2) // some batches are acknowledged before the first kill
		k.changeFeed(int64(mark))
		select {
		case <-k.load.reached(int64(mark)):
		case err := <-publishing:
			k.t.Fatalf("publishing ended at %d of %d: %v", k.load.sent.Load(), k.plan.events, err)
		case <-k.node.Ended:
			k.t.Fatalf("the node ended by itself (%v):\n%s", k.node.Cmd.ProcessState, k.node.Err)
		}
		k.look()
		k.kill()
		k.kills++
		k.harmLocalCopy()
		k.passivations, k.passivated = k.passivations+k.passivated, 0
		k.start()
		k.killInRecovery()
		k.awaitReady()
		if i%4 == 1 {
			k.eraseAndKill()
		}
		k.recovered()
	}
	k.load.allow(math.MaxInt64)
}

// killInRecovery kills a node that was just started, at a random moment of its recovery, until the plan's
// count is reached. It tries at most twice after each ordinary kill.
func (k *killing) killInRecovery() {
	for range 2 {
		due := (k.kills*k.plan.inRecovery + k.plan.kills - 1) / k.plan.kills
		if k.inRecovery >= due {
			return
		}
		k.node.Await(k.t, k.node.Err, startedPattern)
		select {
		case <-time.After(time.Duration(k.random.Int64N(int64(k.recovery)))):
		case <-k.node.Ended:
			k.t.Fatalf("the node ended by itself (%v):\n%s", k.node.Cmd.ProcessState, k.node.Err)
		}
		k.kill()
		if k.isReady() {
			k.recovery = max(k.recovery/2, time.Millisecond) // too late
		} else {
			k.inRecovery++
		}
		k.start()
	}
}

func (k *killing) kill() {
	k.t.Helper()
	if !k.node.Running() {
		k.t.Fatalf("the node ended by itself (%v):\n%s", k.node.Cmd.ProcessState, k.node.Err)
	}
	k.node.Kill(k.t)
}

// look records how many users were passivated before a kill.
func (k *killing) look() {
	if s, err := k.load.status(k.url()); err == nil {
		k.passivated = s.Total.Passivations
	}
}

// awaitQuiet waits until the logs are read and no deadline is left: they have not grown for longer than the
// longest deadline.
func (k *killing) awaitQuiet() {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), killTimeout)
	defer cancel()
	var end uint64
	since := time.Now()
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for time.Since(since) < killIdle+2*time.Second {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			k.t.Fatalf("not quiet in time\n%s", k.node.Err)
		case <-k.node.Ended:
			k.t.Fatalf("the node ended by itself (%v):\n%s", k.node.Cmd.ProcessState, k.node.Err)
		}
		s, err := k.load.status(k.url())
		if err != nil || !s.Ready || s.Total.Lag > 0 || s.Total.Unacknowledged > 0 || s.end() != end {
			since = time.Now()
		}
		if err == nil {
			end, k.passivated = s.end(), s.Total.Passivations
		}
	}
}

// publish publishes every event at full speed, each with the instant of its
// publishing as its timestamp.
func (l *killLoad) publish(ctx context.Context, url string) error {
	c, err := usher.Connect(url)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Conn().Subscribe("_INBOX.>", func(m *nats.Msg) {
		var response struct{ Stored int64 }
		if bytes.HasPrefix(m.Data, []byte(`{"stored"`)) && json.Unmarshal(m.Data, &response) == nil {
			l.batched.Add(response.Stored)
		}
	})
	if err != nil {
		return err
	}
	for e := range l.events {
		if err := l.await(ctx); err != nil {
			return err
		}
		send := c.PublishRawAsync
		if e.isUpdate {
			send = c.UpdateTraitsRawAsync
		}
		if err := send(ctx, e.key, e.payload); err != nil {
			return fmt.Errorf("event %d: %w", l.sent.Load(), err)
		}
		// Without pauses a burst is over before the client has found a node for its batches.
		if n := l.sent.Add(1); n%5000 == 250 || n%250 == 0 && l.batched.Load() == 0 {
			if err := c.Flush(ctx); err != nil {
				return err
			}
		}
		l.progress()
	}
	return c.Flush(ctx)
}
