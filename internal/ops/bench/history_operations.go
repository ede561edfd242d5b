package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules/membership"
)

// HistoryRows returns the rows that can be selected on an aged installation, in the order in which they run.
func HistoryRows() (names []string) {
	for _, op := range new(installation).historyOperations() {
		if op.option != "" {
			names = append(names, op.option)
		}
	}
	return names
}

// historyOperations lists the rows. Each works without the others. The further events come after the short
// windows, which they would fill, and the erasure comes last, because it leaves work behind.
func (in *installation) historyOperations() []operation {
	row := func(name, title string, run func(*Row) error) operation {
		return operation{name: name, title: title, option: name, run: in.settled(run)}
	}
	failover := func(name, title, edit string, due func(*node.OwnedPartition, uint64) bool) operation {
		op := row(name, title, in.killing(edit, due))
		op.around = in.withSpare
		return op
	}
	return []operation{
		{name: "idle", title: "Only the live events (baseline)", run: in.idle(time.Duration(in.Seconds * float64(time.Second)))},
		row("diff", "diff of a 10-minute audience", in.inspecting(viewers("draft", 20, "count: 2, within: 10m"), "diff")),
		row("backtest", "The console's backtest", in.backtest),
		row("simulate", "simulate --from 1h", in.inspecting(proViewers, "simulate", "--from", "1h", "--audiences")),
		row("validate", "validate --from 1h", in.inspecting(proViewers, "validate", "--from", "1h")),
		row("explain", "explain --at", in.explainPast),
		row("10m", "New audience, within 10 minutes", in.adding(viewers("recent", 20, "count: 2, within: 10m"))),
		row("session", "New audience, open session", in.adding(viewers("browsing", 21, "count: 2"))),
		row("delete", "Deleting an audience of 1%", in.deleteSmall),
		{name: RowEvents, title: "A tenth as many events, live", option: RowEvents, run: in.publishVisits, around: in.thenStartNodes},
		row("7d-rare", "Rare audience, within 7 days", in.addRare),
		{name: "7d-delete", title: "Deleting the rare audience", option: "7d-delete", run: in.settled(in.deleteRare), around: in.withRare},
		row("7d", "New audience, within 7 days", in.addWeekly),
		failover("kill", "Owner killed", "", nil),
		failover("kill-during", "Owner killed during a backfill", viewers("keen", 23, "count: 8, within: 7d"), backfilling),
		failover("kill-after", "Owner killed just after one", viewers("eager", 24, "count: 8, within: 7d"), backfilled),
		row("forget", "Erasing 100 customers", in.forgetMany),
	}
}

// viewers defines an audience. Each row has its own price, so that it inherits no state from another's condition.
func viewers(name string, price int, bounds string) string {
	return fmt.Sprintf(`{audience: %s, when: {event: Product Viewed, where: {price: {gte: %d}}, %s}}`, name, price, bounds)
}

// inspecting times a command that changes nothing. Its last argument is a file with the draft.
func (in *installation) inspecting(draft string, args ...string) func(*Row) error {
	return func(row *Row) error {
		return timed(row, func() error { return in.operate(append(args, in.definitions(draft))...) })
	}
}

// proViewers combines a trait that is older than the log with recent events.
const proViewers = `{audience: draft, when: {all: [{trait: plan, eq: pro}, {event: Product Viewed, within: 1h}]}}`

// backtest requests one partition after another, as the console does.
func (in *installation) backtest(row *Row) error {
	const request = `{"definitions":%q,"partition":%d,"since":%d,"until":%d}`
	now := time.Now()
	return timed(row, func() error {
		for p, partitions := 0, 1; p < partitions; p++ {
			m, err := in.operator.RequestWithContext(in.ctx, subject.RequestPreview, fmt.Appendf(nil, request, proViewers, p, now.Add(-time.Hour).UnixMilli(), now.UnixMilli()))
			if err != nil {
				return err
			}
			var f recorded.Forecast
			if json.Unmarshal(m.Data, &f) != nil || f.Past == nil {
				return fmt.Errorf("partition %d: expected a backtest, got %s %v", p, m.Data, m.Header)
			}
			partitions = f.Of
		}
		return nil
	})
}

func (in *installation) explainPast(row *Row) error {
	at := time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)
	return timed(row, func() error { return in.operate("explain", "pro-shopper", workload.CustomerID(0), "--at", at) })
}

func (in *installation) adding(definition string) func(*Row) error {
	return func(row *Row) error { return in.edit(row, "apply", in.definitions(definition)) }
}

// addWeekly also checks the backfill: about half of the visits, or a sixth of the events, make a member.
func (in *installation) addWeekly(row *Row) error {
	if err := in.adding(viewers("weekly", 22, "count: 2, within: 7d"))(row); err != nil {
		return err
	}
	return in.await(func() error {
		counts, err := node.Counts(in.ctx, in.operator)
		if err == nil && counts.Audiences["weekly"].Members < in.History/6 {
			return fmt.Errorf("weekly has %d members, expected at least %d", counts.Audiences["weekly"].Members, in.History/6)
		}
		return err
	})
}

// deleteSmall answers the command's question, and lets an earlier release wait for longer. Neither changes its work.
func (in *installation) deleteSmall(row *Row) error {
	in.members["segment-7"] = 0
	return in.edit(row, "delete", "segment-7", "--yes", "--wait", "1h")
}

// edit times a command that previews a change, stores it, prints it, and waits until it is active.
func (in *installation) edit(row *Row, args ...string) error {
	began, before := time.Now(), in.processCPU()
	stored := onWrite(sync.OnceFunc(func() {
		row.Preview = Share{Seconds: time.Since(began).Seconds(), CPUSeconds: (in.processCPU() - before).Seconds()}
	}))
	err := timed(row, func() error { return in.execute(stored, in.asOperator(args)...) })
	row.Preview.CPUSeconds += in.commandCPU.Seconds() // afterwards the command only polls
	return err
}

// onWrite is a writer that calls itself, and discards the data.
type onWrite func()

func (notify onWrite) Write(p []byte) (int, error) {
	notify()
	return len(p), nil
}

// spareName is the node that joins for one row and is killed. The others, and so an embedded server, keep running.
const spareName = "spare"

// withSpare runs work, which must kill the spare node, once that node serves its share of the partitions.
func (in *installation) withSpare(work func() error) error {
	nodes, processes := in.nodes, in.processes
	defer func() { in.nodes, in.processes = nodes, processes }()
	spare := &measured{name: spareName, dir: filepath.Join(in.dir, spareName)}
	in.nodes = append(slices.Clip(nodes), spare)
	in.processes = append(slices.Clip(processes), spare)
	return inOrder(func() error { return in.startNode(len(nodes)) }, in.awaitBalance, in.settle, work)
}

// backfilled reports whether a partition has activated a revision after the given one.
func backfilled(p *node.OwnedPartition, revision uint64) bool { return p.Revision > revision }

// backfilling also holds afterwards, since a short backfill can pass between two checks.
func backfilling(p *node.OwnedPartition, revision uint64) bool {
	return p.Replay != nil || backfilled(p, revision)
}

// killing stores an edit, if there is one, and kills the spare node when one of its partitions is due. It lasts from
// the kill until the other nodes serve all partitions, with the edit.
func (in *installation) killing(edit string, due func(*node.OwnedPartition, uint64) bool) func(*Row) error {
	return func(row *Row) error {
		before, err := node.Status(in.ctx, in.operator)
		if err != nil {
			return err
		}
		revision := before.Applied()
		if edit != "" {
			isDue := func(p node.OwnedPartition) bool { return p.Owner == spareName && due(&p, before.Applied()) }
			err := inOrder(
				func() error { return in.operate("apply", "--count=false", "--wait", "0", in.definitions(edit)) },
				in.untilStatus("the backfill has not begun or ended", func(s *node.ClusterStatus) bool { return slices.ContainsFunc(s.Partitions, isDue) }),
			)
			if err != nil {
				return err
			}
			revision++
		}
		if err := in.awaitHeartbeat(); err != nil {
			return err
		}
		survivors := len(in.nodes) - 1
		return timed(row,
			func() error { return in.signalNode(survivors, os.Kill) },
			in.untilStatus("the failover has not ended", func(s *node.ClusterStatus) bool {
				return s.Ready && len(s.Members) == survivors && s.Applied() >= revision
			}),
		)
	}
}

// awaitHeartbeat returns just after the spare node has renewed its lease, so that every failover waits a whole one.
func (in *installation) awaitHeartbeat() error {
	conn, err := bus.Connect(in.ctx, bus.Config{URL: in.urls[0], User: "usher", Password: in.password})
	if err != nil {
		return err
	}
	defer conn.Close()
	key, _ := subject.BucketKey(spareName) // the name is valid
	record, began := leader.Query{Last: "$KV." + subject.BucketMembers + "." + key}, time.Now()
	return in.await(func() error {
		m, err := leader.Get(in.ctx, conn.NATS(), "KV_"+subject.BucketMembers, record)
		if err == nil && (m == nil || m.Time.Before(began)) {
			return errors.New("the spare node sends no heartbeat")
		}
		return err
	})
}

// untilStatus returns a step that awaits a status.
func (in *installation) untilStatus(problem string, reached func(*node.ClusterStatus) bool) func() error {
	return in.until(func() error {
		s, err := node.Status(in.ctx, in.operator)
		if err != nil || reached(s) {
			return err
		}
		if s.Change != nil { // its progress tells await that it has not stalled
			return fmt.Errorf("%s: the %s is at %.1f%%", problem, s.Change.Stage, 100*s.Change.Done)
		}
		return errors.New(problem)
	})
}

// RowEvents measures what the history's events cost live, on further visits: one event for EventsSample in the log.
const (
	RowEvents    = "events"
	EventsSample = 10
)

// thenStartNodes runs work, and starts the nodes that it has stopped.
func (in *installation) thenStartNodes(work func() error) error {
	return inOrder(work, in.startNodes, in.awaitBalance, in.settle)
}

// publishVisits ends by stopping the nodes, which makes them save every visitor within this row.
func (in *installation) publishVisits(row *Row) error {
	producer, err := workload.Plain(in.traffic.producer)
	if err != nil {
		return err
	}
	return timed(row, func() error {
		for e := range (aged.Shop{Seed: 2, Events: in.History / EventsSample}).Visits() {
			event := workload.Event{Key: membership.UserKey(e.Key), Subject: subject.Events(subject.Token(e.Key)), Payload: e.Payload}
			if err := producer.Send(in.ctx, event); err != nil {
				return err
			}
		}
		return producer.Flush(in.ctx)
	}, in.until(in.evaluated), in.stopNodes)
}

// forgetMany erases customers whose sign-ins are spread over the log. It does not wait for the removal of old
// copies, which a node may put off for many minutes.
func (in *installation) forgetMany(row *Row) error {
	const users, eventsPerSignIn = 100, 160
	var ids []string
	for i := range users {
		customer := 3 + i*max(1, in.History/eventsPerSignIn/users) // after the erased one
		ids = append(ids, workload.CustomerID(customer))
		if customer%workload.ProEvery == 0 {
			in.members[proPlan]--
		}
	}
	delete(in.members, "segment-7")
	file := filepath.Join(in.dir, "ids.txt")
	return inOrder(
		func() error { return os.WriteFile(file, []byte(strings.Join(ids, "\n")), 0o600) },
		func() error { return in.expectStored(ids[0], true) },
		func() error { return timed(row, func() error { return in.operate("forget", "--ids", file) }) },
		func() error { return in.expectStored(ids[0], false) },
	)
}
