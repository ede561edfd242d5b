package syncs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules/audience"
)

// The auditor judges the transitions by the log. Whether the log tells the truth about the table is judged by the
// test's own list of the rows that it has changed.
func TestOnlyChangedRowsEnterThroughEditsAndRestarts(t *testing.T) {
	t.Parallel()
	const (
		byPlan  = "path: a.csv, columns: [plan]"
		byLabel = "path: a.csv, columns: [{plan: label}]"
		moved   = "path: b.csv, columns: [{plan: label}]"
	)
	c := newCRM(t)
	c.apply(byPlan)
	c.run()

	c.downgrade(0, 200)
	c.restartDuringRun()

	if !c.apply(byLabel) {
		t.Error("apply did not say that the run after an edit of the columns fires no trigger")
	}
	c.restartDuringRun()

	c.downgrade(200, 250)
	c.run()

	c.downgrade(250, 300)
	if c.apply(moved) {
		t.Error("apply said that the run after an edit of the path fires no trigger")
	}
	c.run()
	testutil.Eventually(t, c.judge)
}

const customers = 400

// crm is an installation that syncs a table of customers.
type crm struct {
	*testnode.Node
	t          *testing.T
	dir        string
	engine     *interruptedEngine
	downgraded map[usher.UserKey]bool
}

func newCRM(t *testing.T) *crm {
	t.Helper()
	c := &crm{t: t, dir: t.TempDir(), downgraded: map[usher.UserKey]bool{}}
	catalog := new(traitsync.Catalog)
	testutil.Must(t, catalog.AddDirectory("d="+c.dir))
	c.engine = &interruptedEngine{Engine: catalog, interrupted: make(chan struct{}, 1)}
	c.Node = testnode.Start(t, node.Config{Kinds: control.Kinds{traitsync.Resource()}, SyncEngine: c.engine})
	c.Apply("audience: news\nwhen: {changed: plan, within: 1d}")
	c.downgrade(0, 0)
	return c
}

// downgrade changes the plans of some customers, and exports the table.
func (c *crm) downgrade(first, end int) {
	table := []byte("id,plan,label\n")
	for i := range customers {
		key, plan := usher.UserKey(fmt.Sprint("u", i)), "pro"
		if first <= i && i < end {
			c.downgraded[key] = true
		}
		if c.downgraded[key] {
			plan = "free"
		}
		table = fmt.Appendf(table, "%s,%s,%s\n", key, plan, strings.ToUpper(plan))
	}
	for _, name := range []string{"a.csv", "b.csv"} {
		testutil.Must(c.t, os.WriteFile(filepath.Join(c.dir, name), table, 0o600))
	}
}

// apply stores the sync, and reports whether the review said that its next run fires no trigger.
func (c *crm) apply(fields string) (noted bool) {
	document := "{sync: crm, directory: d, key: id, " + fields + "}"
	documents, err := control.Kinds{traitsync.Resource()}.Parse(map[string][]byte{"crm.yaml": []byte(document)})
	testutil.Must(c.t, err)
	plan, err := c.Control().Apply(c.t.Context(), control.Actor{}, &control.Request{Documents: documents})
	testutil.Must(c.t, err)
	review, err := c.Control().Review(c.t.Context(), plan)
	testutil.Must(c.t, err)
	return strings.Contains(review.Warnings.Error(), "will not count")
}

func (c *crm) request() *syncs.Ticket {
	ticket, err := c.Syncs().Request(c.t.Context(), control.Actor{}, "crm", syncs.RunOptions{})
	testutil.Must(c.t, err)
	return ticket
}

func (c *crm) run() {
	run, err := c.Syncs().Await(c.t.Context(), c.request())
	testutil.Must(c.t, err)
	if run.Error != "" {
		c.t.Fatal(run.Error)
	}
}

func (c *crm) restartDuringRun() {
	c.engine.interrupts.Store(true)
	c.request()
	testutil.Eventually(c.t, func() error {
		if len(c.engine.interrupted) == 0 {
			return errors.New("no run has been interrupted")
		}
		return nil
	})
	<-c.engine.interrupted
	c.Restart()
	c.run()
}

// judge requires the auditor's transitions, and one live entry for each customer who has downgraded.
func (c *crm) judge() error {
	entries, want := map[usher.UserKey]int{}, map[usher.UserKey]int{}
	for key := range c.downgraded {
		want[key] = 1
	}
	err := c.Conn().EachTransitionOf(c.t.Context(), "news", func(m bus.Stored) bool {
		var t usher.Transition
		testutil.Must(c.t, json.Unmarshal(m.Data, &t))
		if t.Type == usher.Entered && t.Live {
			entries[t.Key]++
		}
		return true
	})
	if err != nil || !maps.Equal(entries, want) {
		return errors.Join(err, fmt.Errorf("%d customers have entered, want each of the %d who downgraded once", len(entries), len(want)))
	}
	manifest, definitions, err := c.Conn().Definitions().Current(c.t.Context())
	testutil.Must(c.t, err)
	report, err := stored.Judge(c.t.Context(), c.Conn().NATS(), stored.Installation{
		Partitions: c.Installation().Partitions,
		Idle:       audience.SessionIdle,
		Revisions:  map[uint64][]audience.Versioned{manifest.Revision: {{Definition: definitions[0], Version: 1}}},
	})
	if err != nil {
		return err
	}
	if len(report.Shown) > 0 || report.Uncertain > 0 {
		return fmt.Errorf("%d transitions are uncertain, and these differ:\n%s", report.Uncertain, strings.Join(report.Shown, "\n"))
	}
	return nil
}

// interruptedEngine can stop a run when it begins to record its updates as in flight. The run then lasts until its
// node stops.
type interruptedEngine struct {
	syncs.Engine
	interrupts  atomic.Bool // the next run
	interrupted chan struct{}
}

func (e *interruptedEngine) WithSecrets(*secret.Store) syncs.Engine { return e }

func (e *interruptedEngine) Run(ctx context.Context, conn *bus.Conn, job *syncs.Job, out *syncs.Run) error {
	if !e.interrupts.Swap(false) {
		return e.Engine.Run(ctx, conn, job, out)
	}
	untilWrite, stop := context.WithCancel(ctx)
	defer stop()
	pages, err := conn.NATS().Subscribe(subject.SyncStatePrefix+job.State+".*", func(*nats.Msg) { stop() })
	if err != nil {
		return err
	}
	defer pages.Unsubscribe()
	_ = e.Engine.Run(untilWrite, conn, job, out) // it is cancelled
	e.interrupted <- struct{}{}
	<-ctx.Done()
	return ctx.Err()
}
