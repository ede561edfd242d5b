package control

import (
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// leveledHook is a hook whose URL "new" is a new word, and whose URL "form" changes with the level.
func leveledHook(file string, src []byte) (Spec, error) {
	spec, err := hookKind().Parse(file, src)
	if strings.Contains(string(src), `"form"`) {
		spec.OnFinalize = func(from level.Level) string {
			if from.SendsForms() {
				return ""
			}
			return "will send forms"
		}
	}
	spec.CheckLevel = func(at level.Level) error {
		if !at.HasModels() && strings.Contains(string(src), `"new"`) {
			return at.Refuse(level.Level.HasModels, "this URL")
		}
		return nil
	}
	return spec, err
}

func TestFinalizingAdmitsNewWordsAndIsAuditedOnce(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.kinds = Kinds{{Name: "hook", Parse: leveledHook}}
	testserver.KeepBaseLevel(t, f.conn.NATS())
	f.expect(f.request(buyers, hook("a", "form"), hook("b", "x")), "buyers added 1", "hook/a added 1", "hook/b added 1")
	_, err := f.Apply(t.Context(), ann(), f.request(hook("c", "new")))
	if CodeOf(err) != CodeDefinition || !strings.Contains(err.Error(), "usher finalize") {
		t.Errorf("a new word: got %v, want a refusal that names the command", err)
	}
	for _, want := range [][]string{append(level.Base.Pending(), "The hook a will send forms."), nil} {
		plan, err := f.PlanFinalize(t.Context())
		testutil.Must(t, err)
		if !slices.Equal(plan.Changes, want) {
			t.Errorf("got the changes %q, want %q", plan.Changes, want)
		}
		_, err = f.Finalize(t.Context(), ann())
		testutil.Must(t, err)
	}
	f.expectActions("definitions.apply", "upgrade.finalize")
	f.expect(f.request(hook("c", "new")), "hook/c added 1")
}

func TestFinalizingFromTheLastReleaseListsOnlyLaterChanges(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.kinds = Kinds{{Name: "hook", Parse: leveledHook}}
	testserver.KeepPreviousLevel(t, f.conn.NATS())
	f.expect(f.request(buyers, hook("a", "form")), "buyers added 1", "hook/a added 1")
	plan, err := f.PlanFinalize(t.Context())
	testutil.Must(t, err)
	if want := level.Previous.Pending(); plan.From != level.Previous || !slices.Equal(plan.Changes, want) {
		t.Errorf("got %+v, want level %d and the changes %q", plan, level.Previous, want)
	}
}
