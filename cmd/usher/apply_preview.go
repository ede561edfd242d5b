package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// previewRequestMax bounds the bytes of the definitions in a preview request, which is one NATS message.
const previewRequestMax = 512 << 10

// previewImpact counts the users that would enter and exit if the definitions were applied now. With --prune,
// all other definitions count as deleted. The nodes compute it. If none responds, or the definitions are too
// large for a request, one process computes it from the same data.
func (r *applyReview) previewImpact(ctx context.Context, drafts []*audience.Definition, plan *admin.Plan) (*recorded.Forecast, error) {
	term := r.term
	in := r.in
	prune := r.flags.prune
	var counted *recorded.Forecast
	say := term.sayEvery(2 * time.Second)
	progress := func(f *recorded.Forecast) {
		counted = f
		say("previewing entries and exits: %d of %s", f.Done, count(f.Of, "partition"))
	}
	if text := admin.Text(drafts); len(text) < previewRequestMax {
		silent := time.AfterFunc(3*time.Second, func() { term.say("waiting for a node to preview entries and exits") })
		err := in.Preview(ctx, node.Draft{Definitions: text, Prune: prune, MovesOnly: true, Quick: r.mayEstimate(plan)}, func(f *recorded.Forecast) {
			silent.Stop()
			progress(f)
		})
		silent.Stop()
		noNodeReached := errors.Is(err, node.ErrNobody) || errors.Is(err, node.ErrNoAnswer) || errors.Is(err, nats.ErrPermissionViolation)
		if !noNodeReached {
			return counted, err
		}
		if errors.Is(err, node.ErrNoAnswer) {
			term.say("no node responds, so the preview runs locally; --count=false skips it")
		}
	}
	all, err := in.PreviewLarge(ctx, drafts, prune, progress)
	return all, r.documents.parsed.Locate(err)
}

// mayEstimate reports whether a slow preview may end with an estimate. That of an edit needs confirmation, so a script
// that cannot give it gets the exact count.
func (r *applyReview) mayEstimate(plan *admin.Plan) bool {
	return r.flags.estimate && (r.term.yes || r.flags.dryRun || r.term.interactive() || len(edited(plan)) == 0)
}

// edited returns the stored definitions that a plan changes or deletes.
func edited(plan *admin.Plan) []membership.AudienceKey {
	return slices.DeleteFunc(plan.Definitions(), func(key membership.AudienceKey) bool { return plan.Has(control.RefOf(key), control.Added) })
}

// exitConcerns returns the reasons to ask that a preview gives. A sample can miss all members of a small audience.
func exitConcerns(plan *admin.Plan, f *recorded.Forecast, emptying []membership.AudienceKey) []string {
	if len(emptying) > 0 {
		return []string{"more than a tenth of the members of " + listed(emptying) + " would exit"}
	}
	if keys := edited(plan); f != nil && f.Rough && len(keys) > 0 {
		return []string{"an estimate cannot rule out that the change to " + listed(keys) + " removes many members"}
	}
	return nil
}

// impact previews a change. A pause or deletion is urgent, so it uses the member counts where those suffice, or
// where a preview would repeat the backfill that the change is to pass.
func (r *applyReview) impact(ctx context.Context, plan *admin.Plan) (*recorded.Forecast, error) {
	if stops, referred := plan.Stops, plan.Referred; len(stops) > 0 && !r.flags.dryRun && (plan.Ahead || !referred) {
		if leaving, err := countMembers(ctx, r.in, stops); err == nil {
			if referred {
				r.term.say("audiences that refer to %s are not previewed, because a backfill is running", listed(stops))
			}
			return leaving, nil
		}
	}
	drafts, err := r.drafts(plan)
	if err != nil {
		return nil, err
	}
	return r.previewImpact(ctx, drafts, plan)
}

// countMembers returns the forecast that all members of some audiences exit. It reads no user state, and so
// omits the audiences that refer to them.
func countMembers(ctx context.Context, in admin.Installation, keys []membership.AudienceKey) (*recorded.Forecast, error) {
	counts, err := in.Counts(ctx)
	if err != nil {
		return nil, err
	}
	leaving := &recorded.Forecast{Audiences: make(map[membership.AudienceKey]*recorded.Moves)}
	for _, key := range keys {
		n := counts.Audiences[key].Members
		leaving.Audiences[key] = &recorded.Moves{Members: n, Leave: n}
	}
	return leaving, nil
}

// sayForecast reports each audience's entries and exits, and returns the audiences that would lose more than
// a tenth of their members.
func sayForecast(term *terminal, plan *admin.Plan, f *recorded.Forecast, changed []membership.AudienceKey) (emptying []membership.AudienceKey) {
	keys := slices.Clone(changed)
	for key, m := range f.Audiences {
		if m.Enter+m.Leave > 0 {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		m := f.Moves(key)
		if f.Rough {
			term.say("%s (estimate): %s", key, formatForecast(plan, f, key))
		} else {
			term.say("%s: %s", key, formatForecast(plan, f, key))
		}
		if 10*m.Leave > m.Members {
			emptying = append(emptying, key)
		}
	}
	sayForecastBasis(term, f)
	return emptying
}

// sayForecastBasis reports which users, revisions and messages a preview has counted.
func sayForecastBasis(term *terminal, f *recorded.Forecast) {
	if f.Large > 0 {
		term.say("%s omitted from the preview: their state is large and still changing", count(f.Large, "user"))
	}
	if f.Pending > 0 {
		term.say("the preview includes revision %d, which is not active everywhere yet", f.Pending)
	}
	if f.Rough {
		term.say("estimated from a sample of users, because counting all takes longer; --count counts them")
	} else if term.verbose && f.At != 0 { // countMembers has no position
		term.say("as of %s, %s", membership.FormatTime(f.At), formatPosition(f))
	}
}

// sayMoves reports one audience's size, entries and exits.
func sayMoves(term *terminal, key membership.AudienceKey, m recorded.Moves) {
	term.say("%s: %s", key, formatMoves(m))
}

// formatForecast is formatMoves for an audience that may be an announcement. Its recipients enter at its start, so
// they are not among the entries that the change itself causes.
func formatForecast(plan *admin.Plan, f *recorded.Forecast, key membership.AudienceKey) string {
	m := f.Moves(key)
	if i := slices.IndexFunc(f.Unloaded, func(u recorded.Unloaded) bool { return u.Audience == key }); i >= 0 {
		return formatUnloaded(m, f.Unloaded[i])
	}
	announced := slices.ContainsFunc(plan.Announcements, func(a control.Announcement) bool { return a.Audience == key })
	if !announced || m.Enter+m.Return > 0 {
		return formatMoves(m)
	}
	for _, r := range f.Recipients {
		if r.Audience == key && r.People > 0 {
			return fmt.Sprintf("%s; about %d enter when it is announced, %d leave now", count(m.Members, "member"), r.People, m.Leave)
		}
	}
	return formatMoves(m)
}

// formatUnloaded is formatMoves for an audience that waits for a load. Users may still move before that load.
func formatUnloaded(m recorded.Moves, u recorded.Unloaded) string {
	unknown := fmt.Sprintf("its members cannot be previewed, because %s", u)
	if m.Enter+m.Leave == 0 {
		return unknown
	}
	return fmt.Sprintf("%s; before that load, %d enter and %d of %s leave", unknown, m.Enter, m.Leave, count(m.Members, "member"))
}

func formatMoves(m recorded.Moves) string {
	delayed := ""
	if m.Delayed > 0 {
		delayed = fmt.Sprintf("; %d of the entries follow after a wait, if the users still qualify", m.Delayed)
	}
	if m.Return > 0 {
		delayed += fmt.Sprintf("; %d of those who leave may return after a wait", m.Return)
	}
	return fmt.Sprintf("%s; %d enter, %d leave%s", count(m.Members, "member"), m.Enter, m.Leave, delayed)
}

// formatPosition names the log positions up to which a preview has counted.
func formatPosition(f *recorded.Forecast) string {
	if len(f.Messages) == 1 {
		return fmt.Sprintf("message %d of the log", f.Messages[0])
	}
	return fmt.Sprintf("messages %s of the logs of partitions 0 to %d", strings.Trim(fmt.Sprint(f.Messages), "[]"), len(f.Messages)-1)
}

// listedMax is how many audiences a sentence names.
const listedMax = 5

// listed joins the first listedMax keys, and counts the rest.
func listed(keys []membership.AudienceKey) string {
	var names []string
	for _, key := range keys[:min(listedMax, len(keys))] {
		names = append(names, string(key))
	}
	if more := len(keys) - listedMax; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
