package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
)

// describeTerms describes, a sentence each, what else than its rule decides an audience's campaign.
// It finds the audience's caps in all. It leaves out dates and hours, which a page joins with those of the
// followed audiences and the channels.
func describeTerms(d *audience.Definition, all []*audience.Definition) []string {
	var terms []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			terms = append(terms, schedule.ZoneInScope(fmt.Sprintf(format, args...), d.Scope))
		}
	}
	add(d.Announces(), "It is announced to all who qualify.")
	add(d.HoldFor > 0, "They enter once that has been true for %s.", describeDuration(d.HoldFor))
	add(d.Linger > 0, "Members stay for %s after they stop matching.", describeDuration(d.Linger))
	add(d.Cooldown > 0, "After an exit they cannot enter for %s.", describeDuration(d.Cooldown))
	if d.MaxEntries != nil {
		add(true, "Each enters %s.", describeLimit(d.MaxEntries))
		add(d.MaxEntries.NewEntriesOnly, "Entries by an edit or an import are not counted.")
	}
	for _, other := range all {
		if slices.ContainsFunc(other.Cap.Listed(), func(a audience.CappedAudience) bool { return a.Audience == d.Audience }) {
			_, name := audience.SplitKey(other.Audience)
			add(true, "Each enters the audiences of the cap %s %s.", name, describeLimit(other.MaxEntries))
		}
	}
	carried := make([]string, len(d.Carry))
	for i := range d.Carry {
		carried[i] = d.Carry[i].Name
	}
	add(len(carried) > 0, "Entries carry %s.", strings.Join(carried, ", "))
	if h := d.Holdout; h != nil {
		add(true, "%v%% are held out.", h.Percent)
	}
	if g := d.Goal; g != nil {
		add(true, "The goal is %s within %s.", describeEvents(&g.Match), describeDuration(g.Within))
	}
	return terms
}

func describeLimit(m *audience.MaxEntries) string {
	text := fmt.Sprintf("at most %d times ", m.Count)
	if m.Count == 1 {
		text = "at most once "
	}
	if m.Per == audience.PerWindow {
		return text + "within " + describeDuration(m.Within)
	}
	return text + m.Period() + describeZone(m.Zone)
}
