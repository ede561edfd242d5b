package backtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Compile returns the rule set that the definitions would be as an installation's first revision.
func Compile(definitions []*audience.Definition) (*rules.RuleSet, error) {
	versioned := make([]audience.Versioned, len(definitions))
	for i, definition := range definitions {
		versioned[i] = audience.Versioned{Definition: definition, Version: 1}
	}
	return rules.Compile(1, versioned)
}

// Config configures a [Simulation]. Both callbacks are required.
type Config struct {
	Rules    *rules.RuleSet
	Sessions session.Config
	// Checked are the definitions of which [Simulation.Findings] reports.
	Checked []*audience.Definition
	// KeepMembers enables [Simulation.Memberships], with memory for each membership.
	KeepMembers bool
	// Strict omits the transitions after the first invalid line. Invalid should then fail.
	Strict bool
	// Invalid is called for each invalid line. An error stops the simulation.
	Invalid func(*eventlog.BadLine) error
	// Progress is called with the number of lines processed so far.
	Progress func(lines int)
}

// Simulation computes the transitions of an event log, on all cores.
type Simulation struct {
	Used, Bad   int // valid and invalid lines so far
	Transitions int // written so far

	cfg    Config
	source *eventlog.Reader
	run    *parallelRun
	out    *bufio.Writer

	reading *rules.Sightings
}

// NewSimulation returns a simulation that writes transitions to out as JSON Lines. Write
// errors appear when the caller flushes out.
func NewSimulation(log *eventlog.Reader, out *bufio.Writer, cfg Config) *Simulation {
	run := newParallelRun(cfg.Rules, cfg.Sessions, runtime.GOMAXPROCS(0))
	if cfg.KeepMembers {
		for _, q := range run.shards {
			q.balances = make(map[Member]int)
		}
	}
	reading := cfg.Rules.Sightings(cfg.Checked)
	reading.AcceptAnyValues()
	reading.LinkCalls(cfg.Sessions.LinkCalls)
	return &Simulation{cfg: cfg, source: log, out: out, run: run, reading: reading}
}

// Findings reports the events and fields that have not occurred, and the values that are misread.
func (s *Simulation) Findings() audience.Diagnostics {
	if s.Used == 0 {
		return nil
	}
	return s.reading.Findings()
}

// Now returns the simulated time in Unix milliseconds.
func (s *Simulation) Now() int64 { return s.run.now }

// Elapsed returns the simulated time since the first line, in milliseconds.
func (s *Simulation) Elapsed() int64 { return s.run.now - s.run.began }

// Users returns how many users have had a message.
func (s *Simulation) Users() int { return s.run.users() }

// Advance moves time forward after the last line, and writes the resulting transitions.
func (s *Simulation) Advance(until int64) error {
	err := s.run.advance(until)
	s.Transitions += s.run.write(s.out, endOfLog())
	return err
}

// Run processes the whole log. It reads the next batch while it applies one.
func (s *Simulation) Run(ctx context.Context) error {
	lines := s.source.Lines()
	b, next := new(batch), new(batch)
	for b.read(lines); ; b, next = next, b {
		var reading sync.WaitGroup
		if b.err == nil {
			reading.Go(func() { next.read(lines) })
		}
		err := s.take(b)
		reading.Wait()
		switch {
		case err != nil:
			return err
		case errors.Is(b.err, io.EOF):
			return nil
		case b.err != nil:
			return fmt.Errorf("%s: %w", s.source.Name, b.err)
		case ctx.Err() != nil:
			return ctx.Err()
		}
		s.cfg.Progress(s.Used + s.Bad)
	}
}

// endOfLog returns a position after all others.
func endOfLog() membership.Position { return membership.Position{At: membership.Never} }

// take applies a batch, writes its transitions and reports its invalid lines.
func (s *Simulation) take(b *batch) error {
	bad := s.run.take(b)
	for i := range b.decoded {
		if e := b.decoded[i].Event(); e != nil && e.Timestamp != membership.Never && !strings.Contains(b.line(i), `"body"`) {
			s.source.ObserveTime(e.Timestamp)
		}
		b.decoded[i].ShowTo(s.reading)
	}
	last := endOfLog()
	if s.cfg.Strict && len(bad) > 0 {
		last = b.position(bad[0].line)
	}
	s.Transitions += s.run.write(s.out, last)
	s.Used += len(b.lines) - len(bad)
	for _, x := range bad {
		at := b.lines[x.line].at
		var unusable *membership.Rejection
		if !errors.As(x.err, &unusable) {
			return fmt.Errorf("%s: %w", s.source.Describe(at), x.err)
		}
		s.Bad++
		if err := s.cfg.Invalid(s.source.Rejected(at, b.line(x.line), unusable)); err != nil {
			return err
		}
	}
	return nil
}
