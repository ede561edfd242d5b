package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// AddEditLosses adds to the remedy of each finding about a stored definition what its edit would lose, and returns
// those texts. checked are the definitions that the findings are about.
func AddEditLosses(ctx context.Context, conn *bus.Conn, checked []*audience.Definition, found audience.Diagnostics) map[*audience.Edit]string {
	if !slices.ContainsFunc(found, func(d audience.Diagnostic) bool { return d.Edit != nil }) {
		return nil
	}
	review, err := newEditReview(ctx, conn, checked)
	losses := make(map[*audience.Edit]string)
	for i := range found {
		d := &found[i]
		if d.Edit == nil {
			continue
		}
		loss := unknownLoss
		if err == nil {
			loss = review.loss(d.Edit)
		}
		if loss != "" {
			losses[d.Edit] = loss
			d.Remedy = strings.TrimPrefix(d.Remedy+"; "+loss, "; ")
		}
	}
	return losses
}

const (
	unknownLoss = "an edited condition knows only the retained log"
	importsLoss = "loses the imported history, so its users count as if those events had not happened"
)

type definitions map[membership.AudienceKey]*audience.Definition

// editReview finds the history that suggested edits would lose.
type editReview struct {
	*History
	stored, drafts definitions // drafts include the stored ones that they do not replace
	now, purged    int64
}

func newEditReview(ctx context.Context, conn *bus.Conn, checked []*audience.Definition) (*editReview, error) {
	h, err := Load(ctx, conn)
	if err != nil {
		return nil, err
	}
	_, stored, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	purged, err := purgedUntil(ctx, conn)
	return h.reviewEdits(stored, checked, conn.Now().UnixMilli(), purged), err
}

func (h *History) reviewEdits(stored, checked []*audience.Definition, now, purged int64) *editReview {
	r := &editReview{History: h, stored: make(definitions), now: now, purged: purged}
	for _, d := range stored {
		r.stored[d.Audience] = d
	}
	r.drafts = maps.Clone(r.stored)
	for _, d := range checked {
		r.drafts[d.Audience] = d
	}
	return r
}

// loss describes what an edit loses beyond what its draft does. A new definition can lose only the imports of a
// condition that it shares with a stored one; otherwise the result for it is "".
func (r *editReview) loss(e *audience.Edit) string {
	stored, draft := r.stored[e.Definition], r.drafts[e.Definition]
	if stored == nil {
		return r.lossOfNew(draft, e)
	}
	if stored.IsDeclaration() {
		return ""
	}
	edited, err := e.Apply(draft)
	if err != nil {
		return unknownLoss
	}
	before := r.stored.compile(stored)
	drafted := r.drafts.compile(draft)
	after := r.drafts.compile(edited)
	if before == nil || drafted == nil || after == nil {
		return unknownLoss
	}
	var losses []string
	further := furtherDiscards(before, drafted, after)
	if from, until := r.longestLoss(further); from < until {
		losses = append(losses, fmt.Sprintf("loses %s of history, from before %s", period(until-from), minute(time.UnixMilli(until).UTC())))
	}
	if r.losesImports(further) || r.losesImports(rules.Discards(drafted, after)) {
		losses = append(losses, importsLoss)
	}
	remedy := ""
	if len(losses) > 0 {
		remedy = "; " + lossRemedy(draft, e)
	}
	storedChanges, editedChanges := changesOf(stored), changesOf(edited)
	forgotten := func(c string) bool { return slices.Contains(storedChanges, c) && !slices.Contains(editedChanges, c) }
	if slices.ContainsFunc(changesOf(draft), forgotten) {
		losses = append(losses, "forgets the trait's earlier changes")
	}
	if stored.Measurement() == draft.Measurement() && edited.Measurement() != draft.Measurement() {
		losses = append(losses, "ends the measurement")
	}
	if len(losses) == 0 {
		return "the edit loses no history"
	}
	return "the edit " + strings.Join(losses, ", and ") + remedy
}

func (r *editReview) lossOfNew(draft *audience.Definition, e *audience.Edit) string {
	if draft == nil {
		return ""
	}
	edited, err := e.Apply(draft)
	if err != nil {
		return ""
	}
	drafted, after := r.drafts.compile(draft), r.drafts.compile(edited)
	if drafted == nil || after == nil || !r.losesImports(rules.Discards(drafted, after)) {
		return ""
	}
	return "the edit " + importsLoss + "; " + lossRemedy(draft, e)
}

// furtherDiscards returns what an edited draft discards, and the draft alone does not.
func furtherDiscards(before, drafted, edited *rules.RuleSet) []rules.Discard {
	anyway := rules.Discards(before, drafted)
	return slices.DeleteFunc(rules.Discards(before, edited), func(d rules.Discard) bool {
		return slices.ContainsFunc(anyway, func(other rules.Discard) bool { return other.ID == d.ID })
	})
}

// losesImports reports whether a discarded condition has imported events in its window. No backfill restores those.
func (r *editReview) losesImports(removed []rules.Discard) bool {
	return slices.ContainsFunc(removed, func(d rules.Discard) bool {
		return len(lostImports(r.record.Conditions[d.ID].Holds, nil, r.now-int64(d.Span))) > 0
	})
}

// longestLoss returns the longest period of live traffic that a discarded condition loses.
func (r *editReview) longestLoss(removed []rules.Discard) (from, until int64) {
	for _, d := range removed {
		if remembered, restored, lost := r.lostPeriod(&d, r.now, r.purged); lost && restored-remembered > until-from {
			from, until = remembered, restored
		}
	}
	return from, until
}

// period rounds milliseconds up to whole days, hours or minutes.
func period(ms int64) audience.Millis {
	unit := time.Minute.Milliseconds()
	for _, larger := range []time.Duration{time.Hour, 24 * time.Hour} {
		if ms >= 2*larger.Milliseconds() {
			unit = larger.Milliseconds()
		}
	}
	return audience.Millis((ms + unit - 1) / unit * unit)
}

// changesOf returns the identities of a definition's changed conditions, which no backfill restores.
func changesOf(d *audience.Definition) (identities []string) {
	audience.Walk(d.When, func(c audience.Condition) {
		if _, ok := c.(*audience.Changed); ok {
			identities = append(identities, audience.CanonicalCondition(c))
		}
	})
	return identities
}

// compile compiles one definition with those that it may need, because all of them can take seconds. It returns nil
// if they are invalid.
func (all definitions) compile(d *audience.Definition) *rules.RuleSet {
	needed := []audience.Versioned{{Definition: d, Version: 1}}
	seen := map[membership.AudienceKey]bool{d.Audience: true}
	need := func(key membership.AudienceKey) {
		if all[key] != nil && !seen[key] {
			seen[key] = true
			needed = append(needed, audience.Versioned{Definition: all[key], Version: 1})
		}
	}
	for key, other := range all { // only formulas say which attributes they read; the order does not matter
		if other.Entity != nil || other.Model != nil || other.Attribute() != "" {
			need(key)
		}
	}
	for i := 0; i < len(needed); i++ {
		audience.Walk(needed[i].When, func(c audience.Condition) {
			if m, ok := c.(*audience.Membership); ok {
				need(m.Audience)
			}
		})
	}
	set, _ := rules.Compile(0, needed)
	return set
}
