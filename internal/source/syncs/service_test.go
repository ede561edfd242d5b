package syncs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// scriptedEngine hands each run to the test, which ends it.
type scriptedEngine struct {
	noEngine
	runs chan scriptedRun
}

type scriptedRun struct {
	*Job
	stopped <-chan struct{}
	end     chan error
}

func (scriptedEngine) Knows(context.Context, []byte) bool { return true }
func (e scriptedEngine) WithSecrets(*secret.Store) Engine { return e }

func (e scriptedEngine) Run(ctx context.Context, conn *bus.Conn, job *Job, result *Run) error {
	if _, err := conn.SyncState(job.State).SwapHead(ctx, []byte("{}"), 0); err != nil && !errors.Is(err, bus.ErrRecordChanged) {
		return err
	}
	run := scriptedRun{job, ctx.Done(), make(chan error, 1)}
	select {
	case e.runs <- run:
	case <-ctx.Done():
	}
	select {
	case err := <-run.end:
		result.Rows = 7
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

type fixture struct {
	*Service // an operator's
	t        *testing.T
	server   *testserver.Server
	engine   scriptedEngine
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	server := testserver.Start(t, embedded.Config{Partitions: 1})
	f := &fixture{t: t, server: server, engine: scriptedEngine{runs: make(chan scriptedRun)}}
	f.Service = NewService(f.server.Connect(), Config{})
	if _, err := f.conn.Install(t.Context(), bus.Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	return f
}

// node runs a service, and returns its connection and a function that stops it gracefully.
func (f *fixture) node(cfg Config) (*bus.Conn, func()) {
	conn, done := f.server.Connect(), make(chan struct{})
	ctx, cancel := context.WithCancel(f.t.Context())
	go func() { defer close(done); NewService(conn, cfg).Run(ctx) }()
	stop := func() { cancel(); <-done }
	f.t.Cleanup(stop)
	return conn, stop
}

func (f *fixture) apply(text string) {
	f.t.Helper()
	kinds := control.Kinds{{Name: Kind, Parse: func(_ string, src []byte) (control.Spec, error) { return control.Spec{JSON: src}, nil }}}
	request, err := &control.Request{Delete: []control.Ref{{Kind: Kind, Name: "crm"}}}, error(nil)
	if text != "" {
		request.Delete = nil
		request.Documents, err = kinds.Parse(map[string][]byte{"crm.yaml": []byte("sync: crm\n" + text)})
	}
	if err == nil {
		_, err = control.New(f.conn, control.Config{Kinds: kinds}).Apply(f.t.Context(), control.Actor{}, request)
	}
	testutil.Must(f.t, err)
}

func (f *fixture) request(options RunOptions) *Ticket {
	f.t.Helper()
	ticket, err := f.Request(f.t.Context(), control.Actor{}, "crm", options)
	testutil.Must(f.t, err)
	return ticket
}

func (f *fixture) awaitState(state State) (s *Status) {
	f.t.Helper()
	testutil.Eventually(f.t, func() (err error) {
		s, err = f.Status(f.t.Context(), "crm")
		if err == nil && s.State != state {
			return fmt.Errorf("got %+v, want the state %s", s, state)
		}
		return err
	})
	return s
}

func TestRunSurvivesItsNodes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.apply("connection: db\ntable: t")
	ticket := f.request(RunOptions{Accept: true})
	_, stop := f.node(Config{Node: "stopped", Engine: f.engine, Lease: time.Hour})
	first := <-f.engine.runs
	stop() // the next node does not wait for this lease
	conn, _ := f.node(Config{Node: "killed", Engine: f.engine, Lease: time.Second})
	<-f.engine.runs
	conn.NATS().Close()
	f.node(Config{Node: "last", Engine: f.engine, Lease: time.Hour})
	last := <-f.engine.runs
	if s := f.awaitState(StateRunning); s.Node != "last" || !last.Options.Accept || last.State != first.State {
		t.Errorf("got %+v and %+v, want the same run on the last node", s, last.Job)
	}
	last.end <- nil
	if run, err := f.Await(t.Context(), ticket); err != nil || run.Node != "last" || run.Rows != 7 || run.Code != "" {
		t.Errorf("got %+v, %v", run, err)
	}
}

func TestScheduleEditAndDeletion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node(Config{Engine: f.engine, Lease: time.Hour})
	f.node(Config{Lease: time.Hour}) // it has no source, so it leaves the sync alone
	f.apply("every: 1h")
	(<-f.engine.runs).end <- &RunError{CodeBadRows, errors.New("all are bad")}
	s := f.awaitState(StateFailed)
	if s.Failures != 1 || s.LastRun.Code != CodeBadRows || s.LastRun.Error != "all are bad" || time.Until(s.NextRun) < 50*time.Minute {
		t.Errorf("got %+v, %+v", s, s.LastRun)
	}

	f.request(RunOptions{Accept: true})
	outdated := <-f.engine.runs
	f.apply("every: 1ms")
	<-outdated.stopped
	edited := <-f.engine.runs
	if edited.Options.Accept || edited.Version != 2 || edited.State != outdated.State {
		t.Errorf("after an edit: %+v", edited.Job)
	}
	edited.end <- nil
	scheduled := <-f.engine.runs
	if s := f.awaitState(StateRunning); s.Failures != 0 || s.LastSuccess.IsZero() {
		t.Errorf("after a success: %+v", s)
	}

	f.apply("")
	<-scheduled.stopped
	testutil.Eventually(t, func() error {
		states, statesErr := f.conn.SyncStates(t.Context())
		records, recordsErr := f.records(t.Context())
		if slices.Contains(states, scheduled.State) || len(records) > 0 {
			return fmt.Errorf("got the states %v and %d records, want neither %s nor a record", states, len(records), scheduled.State)
		}
		return errors.Join(statesErr, recordsErr)
	})
}

func TestMissingSourceIsReported(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.apply("every: 1h")
	f.node(Config{Lease: time.Second})
	if s := f.awaitState(StateFailed); s.LastRun.Code != CodeSourceUnknown {
		t.Errorf("got %+v", s.LastRun)
	}
}

func TestRunThatKillsItsNodesFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.apply("every: 1h")
	sync, err := f.find(t.Context(), "crm")
	if err == nil {
		_, err = f.edit(t.Context(), sync, func(r *record) error { r.Lease = &lease{Takeovers: takeoversMax - 1}; return nil })
	}
	testutil.Must(t, err)
	f.node(Config{Engine: f.engine})
	if s := f.awaitState(StateFailed); s.LastRun.Code != CodeFailed {
		t.Errorf("got %+v", s.LastRun)
	}
}

// A node that was paused for longer than its lease must not end its successor's run.
func TestLostLeaseChangesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.apply("connection: db\ntable: t")
	f.request(RunOptions{})
	f.node(Config{Node: "successor", Engine: f.engine, Lease: time.Hour})
	<-f.engine.runs
	sync, err := f.find(t.Context(), "crm")
	testutil.Must(t, err)
	paused := &leasedRun{Service: f.Service, sync: sync}
	if err := paused.holding(t.Context(), func(r *record) { paused.finish(r, &Run{}) }); !errors.Is(err, errLeaseLost) {
		t.Errorf("got %v, want a lost lease", err)
	}
	if s, err := f.Status(t.Context(), "crm"); err != nil || s.State != StateRunning || s.Node != "successor" {
		t.Errorf("got %+v, %v, want the successor's run", s, err)
	}
}
