package why

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
)

const restocked = "when: {model: product, id: {last: id, of: Viewed, within: 1d}, where: {in_stock: true}}"

func TestSentencesAboutModels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rule, story, want string }{
		{restocked, "10:00 Added", "not_started: No Viewed is recorded, and the rule needs one."},
		{restocked, `10:00 Viewed {"id":"boot"}`, "condition: Has no row in model product that the rule accepts at present."},
		{restocked, `10:00 Viewed {"id":"hat"}`, "sent: Sent at 10:00."},
		{
			"when: {all: [{event: Added}, {not: {model: product, id: {last: id, of: Added, within: 1d}}}]}", `10:00 Added {"id":"hat"}`,
			"condition: Has a row in model product that rules out the message at present.",
		},
	} {
		f := play(t, c.rule, c.story, clock("11:00").UnixMilli())
		if got := sentence(f); got != c.want {
			t.Errorf("%s after %s: got %q, want %q", c.rule, c.story, got, c.want)
		}
	}
}

// The view passed the filter, although it has no brand of its own.
func TestFilterOnARowIsNotBlamed(t *testing.T) {
	t.Parallel()
	const rule = "when: {all: [{event: Viewed, where: {id.brand: Acme}, within: 10m}, {event: Added}]}"
	got := sentence(play(t, rule, `10:00 Viewed {"id":"boot"}; 10:30 Added`, clock("11:00").UnixMilli()))
	if want := "condition: Does not meet the rule's condition"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the start %q", got, want)
	}
}

func TestWaitForRowsNamesTheSync(t *testing.T) {
	t.Parallel()
	const reason = "sync products, which loads model product, is stale"
	for story, want := range map[string]string{
		`10:00 Viewed {"id":"hat"}`:  "pending: Due since 10:00, but waiting, because " + reason + ".",
		`10:00 Viewed {"id":"boot"}`: "condition: Has no row in model product that the rule accepts at present; also, nobody gets this message for now, because " + reason + ".",
	} {
		f := play(t, restocked, story, clock("11:00").UnixMilli())
		f.State, f.Awaits = destination.StateRunning, &destination.RowsWait{Reason: reason}
		for i := range f.entries {
			f.entries[i].Outcome = destination.OutcomePending
		}
		if got := sentence(f); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSkippedEntryMayComeFromASilentLoad(t *testing.T) {
	t.Parallel()
	f := playFollower(t, "plain", restocked, `10:00 Viewed {"id":"hat"}`, clock("11:00").UnixMilli())
	f.entries[0].Outcome, f.entries[0].Reason = destination.OutcomeSkipped, string(destination.SkipRuleChanged)
	const want = "before_launch: The entry at 10:00 brought no message: it came from the launch, a change of the rule, or a silent load of model product."
	if got := sentence(f); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
