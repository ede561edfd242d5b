package syncs

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
)

var announce = RunOptions{Accept: true, Announce: true}

func TestAnnounceNeedsAcceptAndAModel(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for document, options := range map[string]RunOptions{"table: t": announce, "model: product": {Announce: true}} {
		f.apply(document)
		if _, err := f.Request(t.Context(), control.Actor{}, "crm", options); control.CodeOf(err) != control.CodeInvalid {
			t.Errorf("%s with %+v: got %v, want a refusal", document, options, err)
		}
	}
}

func TestAnnounceLapsesWithAnEdit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	expect := func(when string, want RunOptions) scriptedRun {
		t.Helper()
		run := <-f.engine.runs
		if run.Options != want {
			t.Errorf("%s: got %+v, want %+v", when, run.Options, want)
		}
		return run
	}
	f.apply("model: product")
	f.request(announce)
	f.apply("model: product\ntable: a")
	f.node(Config{Engine: f.engine})
	queued := expect("a request from before an edit", RunOptions{})

	f.request(announce)
	f.request(RunOptions{Accept: true})
	queued.end <- nil
	shared := expect("a request beside a silent one", RunOptions{Accept: true})

	f.request(announce)
	shared.end <- nil
	expect("a request", announce)
	f.apply("model: product\ntable: b")
	expect("a run that an edit has interrupted", RunOptions{})
}

func TestWaitingModelsHoldUpNoOtherSync(t *testing.T) {
	t.Parallel()
	c := &scheduler{active: make(map[string]activeRun)}
	for i := range runsMax {
		c.active[fmt.Sprint("model", i)] = activeRun{sync: &stored{model: "product"}}
	}
	for i := range runsMax + 1 {
		if got, want := c.hasRoom(new(stored)), i < runsMax; got != want {
			t.Errorf("beside %d other runs: got room %t, want %t", i, got, want)
		}
		c.active[fmt.Sprint("traits", i)] = activeRun{sync: new(stored)}
	}
}
