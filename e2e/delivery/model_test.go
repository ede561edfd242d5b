package delivery

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

var modelRounds = flag.Int("rounds", 1, "how often TestModel performs each operation")

const (
	modelCustomers = 120
	modelHold      = 200 * time.Millisecond
	modelBacklog   = 30_000 // events between the checkouts and the orders
)

// person is the model's state of a customer.
type person struct {
	business bool // outside the narrow form of the audience
	checkout bool // has one since the last order
	wants    bool // a trait, from the table or from the person
	row      bool // that trait in the table
}

// campaign is a version of the audience.
type campaign struct{ wide, held, paused bool }

func (c campaign) admits(p person) bool {
	return !c.paused && (c.wide || !p.business) && (p.checkout || p.wants)
}

func (c campaign) text() string {
	tiers := map[bool]string{false: "private", true: "private, business"}[c.wide]
	when := "{all: [{trait: tier, in: [" + tiers + "]}, {any: [{trait: wants, eq: true}, {event: Checkout Started, since: Order Completed, within: lifetime}]}]}"
	if c.held {
		when = fmt.Sprintf("{held: %s, for: %v}", when, modelHold)
	} else {
		when += fmt.Sprintf("\nhold_for: %v", modelHold)
	}
	return fmt.Sprintf("audience: cart\nstatus: %s\nwhen: %s\n", map[bool]string{false: "active", true: "paused"}[c.paused], when)
}

// model drives the real program, and predicts its members and each message of its trigger.
type model struct {
	*site
	t       *testing.T
	random  *rand.Rand
	binary  string
	dir     string
	url     string
	serving *program.Program
	syncs   int // names the sync state

	people   map[string]person
	versions []campaign
	trigger  *receiver
	mirror   *receiver
	mail     *receiver // see shop

	mu      sync.Mutex
	doing   string
	owed    map[string]bool // users whose message is due
	sent    map[string]bool // ids
	crashed bool            // a request that was in flight may be repeated
}

// TestModel runs a trigger and a mirror through random operations on existing customers. The
// trigger must send exactly the messages that people's own actions made due, and none after
// the user's exit is in the log. After each operation the mirror must equal the member list.
func TestModel(t *testing.T) {
	t.Parallel()
	m := newModel(t)
	operations := map[string]func(){
		"shopping": m.shop, "sync": m.syncChanges, "first sync": m.firstSync, "full resend": m.resend, "import": m.importCheckouts,
		"edit": m.edit, "rollback": m.rollBack, "paused audience": m.pauseAudience, "paused trigger": m.pauseTrigger,
		"kill": m.kill, "backlog": m.backlog, "restore": m.restore,
	}
	order := slices.Repeat(slices.Sorted(maps.Keys(operations)), *modelRounds)
	m.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, name := range order {
		m.locked(func() { m.doing = name })
		operations[name]()
		m.settle()
	}
	m.stop()
	t.Logf("seed %d: %d messages, %d mirrored transitions in %v", *seed, m.trigger.count(), m.mirror.count(), order)
}

func newModel(t *testing.T) *model {
	t.Helper()
	m := &model{
		site: &site{TB: t}, t: t, random: rand.New(rand.NewPCG(*seed, 0)), dir: t.TempDir(),
		people: map[string]person{}, doing: "new audience", owed: map[string]bool{}, sent: map[string]bool{},
	}
	var err error
	m.binary, err = program.Build("../../cmd/usher")
	testutil.Must(m, err)
	t.Cleanup(func() { testutil.Must(m, os.RemoveAll(filepath.Dir(m.binary))) })
	m.trigger, m.mirror = receive(t, m.judge), receive(t, always(http.StatusOK))
	m.mail = receive(t, always(http.StatusOK))
	m.startServer()
	m.serve()
	m.connect()
	for i := range modelCustomers {
		wants := i%5 == 0
		m.people[fmt.Sprint("c", i)] = person{business: i%3 == 0, wants: wants, row: wants}
	}
	m.sync()
	m.versions = []campaign{{held: m.random.IntN(2) == 0}}
	m.run("apply", "--yes", m.write("campaign.yaml", m.campaign().text()+fmt.Sprintf(
		"---\ndestination: trigger\naudience: cart\nmode: trigger\nurl: %s\n---\ndestination: mirror\naudience: cart\nfrom: members\nurl: %s\n", m.trigger.URL, m.mirror.URL)))
	m.settle()
	return m
}

// judge is the trigger's receiver.
func (m *model) judge(c *call) int {
	m.locked(func() {
		switch {
		case m.sent[c.ID] && m.crashed:
		case !m.owed[c.Key]:
			m.Errorf("%s: %s got a message that was not due", m.doing, c.Key)
		}
		delete(m.owed, c.Key)
		m.sent[c.ID] = true
	})
	return http.StatusOK
}

func (m *model) locked(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

func (m *model) campaign() campaign { return m.versions[len(m.versions)-1] }

// change updates the model. An entry is owed a message if it is the person's own doing.
func (m *model) change(own bool, keys []string, edit func(*person)) {
	for _, key := range keys {
		p := m.people[key]
		was := m.campaign().admits(p)
		edit(&p)
		m.people[key] = p
		m.locked(func() {
			if !m.campaign().admits(p) {
				delete(m.owed, key)
			} else if own && !was {
				m.owed[key] = true
			}
		})
	}
}

// some returns up to n random people that fit.
func (m *model) some(n int, fits func(person) bool) []string {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(m.people)), func(key string) bool { return !fits(m.people[key]) })
	m.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[:min(n, len(keys))]
}

func anybody(person) bool { return true }
func idle(p person) bool  { return !p.checkout && !p.wants && !p.business }

func (m *model) checkOut(keys []string) {
	m.change(true, keys, func(p *person) { p.checkout = true })
	m.track("Checkout Started", keys...)
}

func (m *model) order(keys []string) {
	m.change(true, keys, func(p *person) { p.checkout = false })
	m.pay(keys...)
}

// outlastHold returns once every wait that is in the log has fallen due.
func (m *model) outlastHold() {
	due := time.Now().Add(modelHold + 10*time.Millisecond)
	m.until("the waits are due", func() bool { return time.Now().After(due) })
}

func (m *model) shop() {
	m.checkOut(m.some(20, anybody))
	m.settle()
	m.order(m.some(40, anybody))
}

func (m *model) flipRows(own bool) {
	m.change(own, m.some(20, anybody), func(p *person) { p.row = !p.row; p.wants = p.row })
}

func (m *model) syncChanges() {
	m.flipRows(true)
	m.sync()
}

func (m *model) firstSync() {
	m.syncs++
	m.flipRows(false)
	m.sync()
}

func (m *model) resend() {
	keys := m.some(10, func(p person) bool { return p.row })
	m.change(true, keys, func(p *person) { p.wants = false })
	for _, key := range keys {
		testutil.Must(m, m.client.UpdateTraitsRawAsync(m.Context(), usher.UserKey(key), fmt.Appendf(nil, `{"userId": %q, "traits": {"wants": false}}`, key)))
	}
	testutil.Must(m, m.client.Flush(m.Context()))
	m.settle()
	m.change(false, keys, func(p *person) { p.wants = true })
	m.sync("--full")
}

// importCheckouts imports for new customers, because any live order is later than an import.
func (m *model) importCheckouts() {
	keys, rows := names(fmt.Sprint("old", len(m.people), "-"), 10), "user_id,event,timestamp\n"
	for _, key := range keys {
		m.people[key] = person{}
		rows += key + ",Checkout Started," + time.Now().AddDate(0, 0, -40).UTC().Format(time.RFC3339) + "\n"
	}
	m.sync()
	m.change(false, keys, func(p *person) { p.checkout = true })
	m.run("import", m.write("checkouts.csv", rows), "--partial")
}

func (m *model) define(c campaign) {
	m.versions = append(m.versions, c)
	m.run("apply", "--yes", m.write("campaign.yaml", c.text()))
	m.settle()
}

// edit ends with a widened audience, so that it always admits a user.
func (m *model) edit() {
	held := m.random.IntN(2) == 0
	if narrow := (campaign{held: held}); narrow != m.campaign() {
		m.define(narrow)
	}
	m.define(campaign{wide: true, held: held})
}

func (m *model) rollBack() {
	before := m.campaign()
	m.define(campaign{wide: !before.wide, held: !before.held})
	text := m.run("versions", "cart", fmt.Sprint(len(m.versions)-1))
	m.versions = append(m.versions, before)
	m.run("apply", "--yes", m.write("campaign.yaml", text))
}

func (m *model) pauseAudience() {
	active := m.campaign()
	m.define(campaign{wide: active.wide, held: active.held, paused: true})
	m.checkOut(m.some(10, idle))
	m.outlastHold()
	m.define(active)
}

func (m *model) pauseTrigger() {
	m.run("destinations", "pause", "trigger")
	m.await("trigger", is(destination.StatePaused))
	keys := m.some(10, idle)
	m.checkOut(keys)
	m.awaitMembers()
	m.order(keys[:len(keys)/2])
	m.run("destinations", "resume", "trigger")
}

func (m *model) kill() {
	m.locked(func() { m.crashed = true })
	m.checkOut(m.some(10, idle))
	m.awaitMembers()
	m.checkOut(m.some(10, idle))
	m.serving.Kill(m.t)
	m.serve()
	m.settle()
	m.locked(func() { m.crashed = false })
}

func (m *model) backlog() {
	m.stop()
	keys := m.some(16, idle)
	m.checkOut(keys)
	m.outlastHold()
	m.track("Page Viewed", slices.Repeat(names("visitor", 100), modelBacklog/100)...)
	m.order(keys[:len(keys)*3/4])
	m.serve()
}

// restore returns to a backup whose checkouts have since been reminded, and partly paid.
func (m *model) restore() {
	m.stop()
	keys, backup := m.some(10, idle), filepath.Join(m.t.TempDir(), "backup.zip")
	m.checkOut(keys)
	m.run("backup", backup)
	m.serve()
	m.settle()
	paid := keys[:len(keys)/2]
	m.order(paid)
	m.settle()
	m.stop()

	m.startServer()
	m.run("restore", backup)
	m.connect()
	m.change(false, paid, func(p *person) { p.checkout = true })
	m.serve()
	m.awaitMembers()
	m.order(paid) // the shop resends the events that the backup lacks
	m.awaitMembers()
	m.run("destinations", "skip", "trigger")
	m.run("destinations", "resume", "mirror")
}

func (m *model) wanted() (keys []string) {
	for key, p := range m.people {
		if m.campaign().admits(p) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (m *model) awaitMembers() {
	m.Helper()
	m.until("the members are the model's after "+m.doing, func() bool {
		members, err := m.client.Members(m.Context(), "cart")
		keys := make([]string, len(members))
		for i := range members {
			keys[i] = string(members[i].Key)
		}
		slices.Sort(keys)
		return err == nil && slices.Equal(keys, m.wanted())
	})
}

// settle waits until the members, the mirror and the messages are as the model predicts.
func (m *model) settle() {
	m.Helper()
	m.awaitMembers()
	m.until("no message is missing after "+m.doing, func() (done bool) {
		m.locked(func() { done = len(m.owed) == 0 })
		return done
	})
	for _, name := range []string{"trigger", "mirror"} {
		m.await(name, func(s *destination.Status) bool { return s.State == destination.StateRunning && s.Pending == 0 })
	}
	m.until("the mirror equals the members after "+m.doing, func() bool {
		mirrored := map[string]bool{}
		for _, c := range m.mirror.calls() {
			if mirrored[c.Key] = true; c.Type != "entered" {
				delete(mirrored, c.Key)
			}
		}
		return slices.Equal(slices.Sorted(maps.Keys(mirrored)), m.wanted())
	})
}

func (m *model) sync(flags ...string) {
	m.Helper()
	var rows strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.people)) {
		p := m.people[key]
		fmt.Fprintf(&rows, `{"id": %q, "tier": %q, "wants": %t}`+"\n", key, map[bool]string{false: "private", true: "business"}[p.business], p.row)
	}
	m.run(append([]string{"sync", m.write("customers.jsonl", rows.String()), "--key", "id", "--state", m.dir, "--state-name", fmt.Sprint("table", m.syncs)}, flags...)...)
}

func (m *model) write(name, text string) string {
	path := filepath.Join(m.dir, name)
	testutil.Must(m, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// run returns the output of a command that must succeed.
func (m *model) run(args ...string) string {
	m.Helper()
	return m.output(append(args, "--nats", m.url, "--user", "usher", "--password", "usher")...)
}

// output is run for an offline command.
func (m *model) output(args ...string) string {
	m.Helper()
	p := program.Start(m.t, exec.Command(m.binary, args...))
	if code := p.End(m.t); code != 0 {
		m.Fatalf("%s: usher %v: exit code %d\n%s", m.doing, args, code, p.Err)
	}
	return p.Out.String()
}

func (m *model) startServer() {
	server, err := embedded.Start(embedded.Config{Data: m.t.TempDir(), Listen: "127.0.0.1:0", Partitions: 2})
	testutil.Must(m, err)
	m.Cleanup(func() { testutil.Must(m, server.Shutdown()) })
	m.url = server.ClientURL()
}

func (m *model) connect() {
	conn, err := bus.Connect(m.Context(), bus.Config{URL: m.url, User: "operator", Password: "operator"})
	testutil.Must(m, err)
	m.Cleanup(conn.Close)
	m.client, err = usher.Connect(m.url, usher.WithUser("operator", "operator"))
	testutil.Must(m, err)
	m.Cleanup(m.client.Close)
	m.service = destination.NewService(conn, destination.ServiceConfig{Open: open})
}

func (m *model) serve() {
	m.Helper()
	m.serving = program.StartNode(m.t, program.NodeConfig{Binary: m.binary, NATS: m.url, Flags: []string{
		"--partitions", "2",
		"--destination-allow-private", m.mail.Listener.Addr().String(),
		"--destination-allow-private", m.trigger.Listener.Addr().String(),
		"--destination-allow-private", m.mirror.Listener.Addr().String(),
	}}).Program
}

func (m *model) stop() {
	m.serving.Signal(m.t, syscall.SIGTERM)
	if code := m.serving.End(m.t); code != 0 {
		m.Fatalf("%s: the node ended with code %d\n%s", m.doing, code, m.serving.Err)
	}
}
