//go:build languages && compat

package pipeline

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

// readers each have two events that no rule counts at first. Their exact count shows a lost or a repeated one.
const (
	readers         = 500
	readersAudience = "{audience: read-twice, when: {event: Read, count: {eq: 2}, within: 1d}}"
)

// upgrade is a pipeline that the last release has installed.
type upgrade struct {
	*installation
	released, current string // binaries
	conn              *bus.Conn
	crm               *crm
	pages             *pages
}

// TestRollingUpgrade replaces the last release's nodes and forwarders one at a time, rolls them back, replaces them
// again, and finalizes during a backfill and a sale. Nothing is killed, so no repeat and no failed look-up is excused.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t)
	stopLoad := u.producer.start(rand.New(rand.NewPCG(*firstSeed, 1)))
	defer stopLoad()
	stopLookups := u.startLookups()
	defer stopLookups()

	u.roll(u.current)
	u.roll(u.released)
	u.roll(u.current)
	u.await("the sync's changes are sent, and nothing that waits for the morning", u.crm.compare)

	u.crm.change(t)
	u.finalizeDuringBackfill()
	u.awaitCount("read-twice", readers)
	u.crm.change(t)
	u.await("finalizing has sent nothing that waits for the morning", u.crm.compare)
	u.crm.endNight(t)
	u.apply(u.crm.channel())
	u.awaitWorking()

	stopLoad()
	u.drain()
	stopLookups()
	u.judgeList()
	u.judgeLedger(false)
	u.await("each message is sent once", u.crm.compare)
	u.await("each page has its transitions", func() error { return u.pages.compare(u.ledger.read().events) })
}

func newUpgrade(t *testing.T) *upgrade {
	u := &upgrade{released: program.Released(t, "../..", program.LastRelease), current: thisBuild(t), crm: newCRM(t)}
	u.installation = install(t, *firstSeed, u.released, "--gateway", program.AnyPort,
		"--sync-directory", "exports="+u.crm.dir, "--destination-allow-private", u.crm.Listener.Addr().String())
	var err error
	u.conn, err = bus.Connect(t.Context(), bus.Config{URL: u.servers.URL(), User: "usher", Password: "usher"})
	testutil.Must(t, err)
	t.Cleanup(u.conn.Close)

	u.awaitWorking()
	for i := range 2 * readers {
		read := usher.Event{UserID: fmt.Sprint("reader", i%readers), Event: "Read"}
		testutil.Must(t, u.list.client.PublishAsync(t.Context(), read))
	}
	u.startMirror()
	u.apply(u.crm.definitions())
	u.awaitCount("contacts", contacts)
	u.pages = u.openPages()
	return u
}

func (u *upgrade) awaitCount(audience usher.AudienceKey, want int) {
	u.t.Helper()
	u.request(string(audience)+" is complete", func(ctx context.Context) error {
		got, err := u.list.client.Count(ctx, audience)
		if err == nil && got != want {
			return fmt.Errorf("got %d members, want %d", got, want)
		}
		return err
	})
}

// startLookups asks for members and others, without retries of its own.
func (u *upgrade) startLookups() (stop func()) {
	lookups := 0
	var slowest time.Duration
	end := retry.Every(25*time.Millisecond, func(time.Time) {
		n, began := rand.IntN(2*contacts), time.Now()
		got, err := u.list.client.IsMember(u.t.Context(), "contacts", usher.UserKey(contact(n)))
		if want := n < contacts; err != nil || got != want {
			u.t.Errorf("%s: the look-up of %s: got %v and %v, want %v", seconds(u.ledger.now()), contact(n), got, err, want)
		}
		lookups++
		slowest = max(slowest, time.Since(began))
	})
	return sync.OnceFunc(func() {
		end()
		u.t.Logf("%d look-ups, of which the slowest took %v", lookups, slowest.Round(time.Millisecond))
	})
}

// roll gives each node and forwarder a build, while reminders wait.
func (u *upgrade) roll(build string) {
	u.say("== roll to %s", build)
	for i, node := range u.nodes {
		u.build = build
		u.changeMembers()
		u.crm.change(u.t)
		node.restart()
		u.pages.route(u.installation)
		u.forwarders[i].restart()
		u.awaitWorking()
		if i == 0 {
			u.operateMixed()
		}
	}
}

// operateMixed runs the commands of both builds while a node of each runs.
func (u *upgrade) operateMixed() {
	for _, u.build = range []string{u.released, u.current} {
		u.crm.change(u.t)
		name := "for-" + u.newUser()
		u.apply(fmt.Sprintf("{audience: %s, when: {trait: tier, exists: true}}", name))
		u.awaitCount(usher.AudienceKey(name), contacts)
		u.editGroup()
		u.succeed(u.operate("status"))
	}
	refused := u.operate("finalize", "--yes")
	code := refused.End(u.t)
	for _, node := range u.nodes {
		named := strings.Contains(refused.Err.String(), node.name)
		if code != 1 || named != (node.Cmd.Path == u.released) {
			u.t.Fatalf("finalize: got exit code %d, want 1 and the name of the older node\n%s", code, refused.Err)
		}
	}
}

// finalizeDuringBackfill has the logs refuse an edit, so that its backfill lasts until the new level is stored.
func (u *upgrade) finalizeDuringBackfill() {
	u.say("== finalize")
	var before [partitions][]string
	for p := range partitions {
		var others []string
		for _, kind := range []subject.Kind{subject.KindEvents, subject.KindTraits, subject.KindTick, subject.KindTransfers} {
			others = append(others, subject.Log(p, kind))
		}
		before[p] = u.swapSubjects(p, others)
	}
	u.apply(readersAudience, "--count=false", "--wait", "0")
	edit, err := u.conn.Definitions().Newest(u.t.Context())
	testutil.Must(u.t, err)
	for _, node := range u.nodes {
		node.Await(u.t, node.Err, fmt.Sprintf(`backfilling.* revision=%d\b`, edit))
	}
	command := u.operate("finalize", "--yes")
	u.request("the level is stored", func(ctx context.Context) error {
		got, err := u.conn.Definitions().Level(ctx)
		if err == nil && got != level.Newest {
			return fmt.Errorf("got level %d, want %d\n%s", got, level.Newest, command.Err)
		}
		return err
	})
	for p, subjects := range before {
		u.swapSubjects(p, subjects)
	}
	u.succeed(command)
}

// swapSubjects sets the subjects that a log accepts, and returns the previous ones.
func (u *upgrade) swapSubjects(p int, subjects []string) (previous []string) {
	log, err := u.usherJS.Stream(u.t.Context(), subject.LogStream(p))
	testutil.Must(u.t, err)
	config := log.CachedInfo().Config
	previous, config.Subjects = config.Subjects, subjects
	_, err = u.usherJS.UpdateStream(u.t.Context(), config)
	testutil.Must(u.t, err)
	return previous
}
