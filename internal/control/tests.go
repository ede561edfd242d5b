package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// testsTimeMax is how long [Service.FailingTests] starts further tests, because a user is waiting.
const testsTimeMax = 5 * time.Second

// FailingTests runs the tests in a plan's documents under the planned definitions. It returns a warning for each that
// fails, and a note if it could not run all. Call it before the plan is stored.
//
// It runs none for a pause, a deletion or a cancellation, which must not wait, or for a caller who cannot apply the plan.
func (s *Service) FailingTests(ctx context.Context, plan *Plan) audience.Diagnostics {
	if caller, known := auth.PrincipalFrom(ctx); known && !caller.Scope.Includes(auth.Edit) {
		return nil
	}
	tested := plan.tested()
	if len(tested) == 0 {
		return nil
	}
	set, err := s.conn.Definitions().Planned(ctx, &plan.Definitions)
	if err == nil && set != nil {
		set, err = withAllColumns(set)
	}
	if err != nil {
		return testsNotRun(tested[0], err)
	}
	if set == nil {
		return nil
	}
	var sessions session.Config // the defaults, until a node has started
	if in, err := s.conn.Installation(ctx); err == nil {
		sessions = session.Config{Idle: in.Idle, NoActivity: in.NoActivity, LinkCalls: in.LinkCalls}
	}
	ctx, cancel := context.WithTimeout(ctx, testsTimeMax)
	defer cancel()
	return runTests(ctx, set.WithForgetAnonymous(0).WithForgetBlank(0), tested, sessions) // as in `usher test`, nobody expires
}

// withAllColumns returns the rule set as if loads had brought every column, because a test brings its own rows.
func withAllColumns(set *rules.RuleSet) (*rules.RuleSet, error) {
	if len(set.Models()) == 0 {
		return set, nil
	}
	definitions := slices.Concat(set.Declarations(), set.Attributes(), set.Definitions())
	all, err := rules.CompileAt(set.Evaluation(), set.Level(), set.Revision(), definitions)
	if err != nil {
		return nil, err
	}
	return all.WithPlaceholders(set.Placeholders()), nil
}

// tested returns the definitions whose tests a plan should pass. An unchanged one may refer to a changed one.
func (p *Plan) tested() []*audience.Definition {
	change := &p.Definitions
	stops, _ := change.Stops()
	if p.Documents == nil || len(change.Added)+len(change.Changed) == 0 || len(stops) > 0 || change.Cancels() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Documents.Definitions), func(d *audience.Definition) bool { return len(d.Tests) == 0 })
}

func runTests(ctx context.Context, set *rules.RuleSet, tested []*audience.Definition, sessions session.Config) (found audience.Diagnostics) {
	for _, d := range tested {
		for i := range d.Tests {
			if ctx.Err() != nil {
				return append(found, testsNotRun(d, fmt.Errorf("they take over %v", testsTimeMax))...)
			}
			test := &d.Tests[i]
			outcome, err := dryrun.Check(set, d.Audience, test, sessions)
			if err == nil && outcome.Passed() {
				continue
			}
			name := "a test"
			if test.Name != "" {
				name = fmt.Sprintf("the test %q", test.Name)
			}
			found = append(found, audience.Diagnostic{
				Place:   test.Place,
				Message: fmt.Sprintf("%s of %s fails: %s", name, d.Audience, firstDifference(outcome, err)),
				Remedy:  "correct the rule or the test; `usher test` shows its timeline",
			})
		}
	}
	return found
}

func testsNotRun(from *audience.Definition, why error) audience.Diagnostics {
	return audience.Diagnostics{{
		Place: from.Place, Note: true, Remedy: "run `usher test`",
		Message: fmt.Sprintf("the tests from here on were not all run: %v", why),
	}}
}

// firstDifference describes why a test has failed.
func firstDifference(o *dryrun.Outcome, err error) string {
	switch {
	case err != nil:
		return err.Error()
	case o.Wrong != nil:
		return fmt.Sprintf("%s is %s at %s, not %s", o.Wrong.What, o.Wrong.Got, o.Wrong.At, o.Wrong.Want)
	case o.Surplus != nil && (o.Missing == nil || o.Surplus.At <= o.Missing.At):
		t := o.Surplus.Transition
		return fmt.Sprintf("%s %s at %s, which it does not expect", t.Key, t.Kind, o.Surplus.At)
	case o.Missing.Entered:
		return fmt.Sprintf("the expected entry at %s is missing", o.Missing.At)
	}
	return fmt.Sprintf("the expected exit at %s is missing", o.Missing.At)
}
