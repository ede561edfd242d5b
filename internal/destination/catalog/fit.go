package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// fitter compares a destination's formulas with the fields that its audiences carry.
type fitter struct {
	cfg         *preset.Config
	encoder     *outbound.Encoder
	definitions control.Definitions
	audiences   []*audience.Definition // those of the destination, by key
	fit         control.Fit
}

// fit says nothing about an audience that is not among the definitions.
func fit(cfg *preset.Config, definitions control.Definitions) control.Fit {
	f := &fitter{cfg: cfg, definitions: definitions}
	if d := definitions[cfg.Audience]; d != nil {
		f.audiences = append(f.audiences, d)
	} else if cfg.Audience == usher.AllAudiences {
		for _, key := range slices.Sorted(maps.Keys(definitions)) {
			if definitions[key].IsAudience() && definitions[key].Scope == "" {
				f.audiences = append(f.audiences, definitions[key])
			}
		}
	}
	var err error
	if f.encoder, err = Encoder(*cfg); err != nil || len(f.audiences) == 0 { // Parse reports the error
		return f.fit
	}
	f.checkScopes()
	if cfg.Mode == preset.Trigger {
		for _, d := range f.audiences {
			f.fit.Triggers = append(f.fit.Triggers, control.Trigger{Destination: cfg.Name, Audience: d.Audience})
			for _, rule := range f.withOriginals(d) {
				f.checkDates(rule.When, d.Carry)
				f.checkEntries(rule)
				f.checkCaps(rule.Audience)
			}
			f.checkRule(d)
		}
	}
	f.checkConsents()
	for _, formula := range f.encoder.Formulas() {
		for _, read := range formula.Reads {
			f.checkRead(&formula, read)
		}
	}
	for _, address := range f.encoder.Addresses() {
		for _, read := range address.Reads {
			f.checkAddress(address.Field(), read)
		}
		for _, read := range address.Attributes {
			f.checkAttributeAddress(address.Field(), read.Name)
		}
	}
	return f.fit
}

// withOriginals returns an audience and those that it follows. A destination of all audiences has them already.
func (f *fitter) withOriginals(d *audience.Definition) []*audience.Definition {
	own := []*audience.Definition{d}
	if f.cfg.Audience == usher.AllAudiences {
		return own
	}
	return append(own, campaign.Originals(d, f.definitions)...)
}

// checkScopes refuses a destination that could reach nobody, or would give its receiver a wrong state.
func (f *fitter) checkScopes() {
	for _, key := range needs(f.cfg) {
		switch d := f.definitions[key]; {
		case d == nil:
		case d.Scope != "":
			kind, name := audience.SplitKey(key)
			f.errorf("%s %s has scope %s, but require and user describe the recipient, who is a user", kind, name, d.Scope)
		case d.IsAudience() && d.Status != audience.Active:
			f.warnf("", "every entry is skipped while the required audience %s is not active", key)
		}
	}
	scope := f.audiences[0].Scope
	declared := f.definitions[audience.EntityKey(scope)]
	if declared == nil {
		return
	}
	if err := f.encoder.CheckEntity(scope, declared.Entity.Owned); err != nil {
		f.errorf("%v", err)
	}
	if !declared.Entity.Owned && f.cfg.Channel != "" {
		f.errorf("a channel reaches people, and the entity %s has no owner: choose an audience of users or of an owned entity", scope)
	} else if !declared.Entity.Owned && (f.cfg.Require != "" || f.cfg.KnownOnly || f.encoder.ReadsAttributes()) {
		f.errorf("require, user and users: known describe an owner, and the entity %s has none: remove them, and carry the values that the receiver needs", scope)
	}
}

// checkCaps warns of a cap that entries use up although the trigger skips them.
func (f *fitter) checkCaps(key usher.AudienceKey) {
	if f.cfg.Audience == usher.AllAudiences {
		return
	}
	skips := f.cfg.Channel != "" || f.cfg.Require != "" || f.cfg.KnownOnly || f.encoder.NeedsAddress()
	for _, d := range f.definitions {
		if skips && d.Cap.Index(key) >= 0 {
			f.warnf("to count only sent messages, use a channel's limit instead", "a cap counts every entry into %s, also one whose message is skipped", key)
			return
		}
	}
}

// checkEntries warns of a max_entries that entries use up although they fire no trigger.
func (f *fitter) checkEntries(d *audience.Definition) {
	if campaign.CountsUnsentEntries(d) {
		f.warnf("add new_entries_only: true to its max_entries",
			"an entry by a launch, an edit or an import sends nothing, but uses up the frequency cap of %s", d.Audience)
	}
}

// checkRule warns of an audience whose trigger would omit a due message, or send a cancelled one.
func (f *fitter) checkRule(d *audience.Definition) {
	if campaign.FiresOnBacklog(d, f.definitions) {
		f.warnf("move most of the wait from the absent step to hold_for",
			"when events arrive late, %s sends its message before the event that cancels it has arrived", d.Audience)
	}
	wantsOne := slices.ContainsFunc(f.withOriginals(d), func(d *audience.Definition) bool {
		return d.Cooldown > 0 || (d.MaxEntries != nil && d.MaxEntries.Count == 1)
	})
	if path := campaign.UnsentChanges(d, f.definitions); path != "" && !wantsOne {
		f.warnf("to send each, see docs/reference/recipes.md#a-message-for-each-change; if one is meant, add max_entries with count: 1",
			"a member of %s enters only once, so further changes of %s send nothing until they have exited", d.Audience, path)
		f.fit.Warnings[len(f.fit.Warnings)-1].Lenient = true
	}
}

// checkDates warns of a reminder that carries its upcoming date as of the entry.
func (f *fitter) checkDates(when audience.Condition, carry []audience.Carried) {
	audience.Walk(when, func(c audience.Condition) {
		date, ok := c.(*audience.AttributeRef)
		if !ok || !slices.ContainsFunc(date.Operators, func(o audience.Operator) bool { return o.Op == audience.OpWithinNext }) {
			return
		}
		for _, field := range carry {
			if ref, ok := field.Value.Of.(*audience.AttributeRef); ok && ref.Path == date.Path && !field.OnChange {
				f.warnf("add on_change: true to the carried field", "a pending reminder names the old data.%s after that date has moved", field.Name)
			}
		}
	})
}

func (f *fitter) errorf(format string, args ...any) {
	f.fit.Errors = append(f.fit.Errors, audience.Diagnostic{Message: "destination " + f.cfg.Name + ": " + fmt.Sprintf(format, args...)})
}

func (f *fitter) checkAttributeAddress(field, name string) {
	d := f.definitions[audience.AttributeKey(name)]
	if d == nil {
		return
	}
	if value, ok := d.When.(*audience.Value); ok && f.readsEvents(value, map[usher.AudienceKey]bool{}) {
		f.warnf("compute the attribute from a trait",
			"anybody with a public key can redirect a user's messages: the address %s reads user.%s, which is computed from events or context", field, name)
	}
}

func (f *fitter) warnf(remedy, format string, args ...any) {
	message := "destination " + f.cfg.Name + ": " + fmt.Sprintf(format, args...)
	f.fit.Warnings = append(f.fit.Warnings, audience.Diagnostic{Message: message, Remedy: remedy})
}

func carried(d *audience.Definition, name string) *audience.Carried {
	if i := slices.IndexFunc(d.Carry, func(c audience.Carried) bool { return c.Name == name }); i >= 0 {
		return &d.Carry[i]
	}
	return nil
}

func (f *fitter) checkRead(formula *mapping.Formula, read mapping.Read) {
	var lacking, entriesOnly, known []string
	for _, d := range f.audiences {
		switch c := carried(d, read.Name); {
		case c == nil:
			lacking = append(lacking, string(d.Audience))
			for _, other := range d.Carry {
				known = append(known, other.Name)
			}
		case !c.OnExit:
			entriesOnly = append(entriesOnly, string(d.Audience))
		}
	}
	field, name := strings.Join(formula.Path, "."), audience.ClipWord(read.Name)
	carriedByNone := len(lacking) == len(f.audiences)
	lacksRequired := len(lacking) > 0 && !read.Optional
	if carriedByNone || lacksRequired {
		remedy := "add it to carry, or correct the formula"
		if nearest := audience.NearestWord(read.Name, known); nearest != "" {
			remedy = fmt.Sprintf("carry has %q: use one name in both places", nearest)
		}
		f.warnf(remedy, "%s reads data.%s, which is not carried by %s", field, name, someAudiences(lacking))
	}
	if len(entriesOnly) > 0 && f.cfg.Mode == preset.Mirror && !read.Optional && !formula.ReadsType && !slices.Contains(f.encoder.KeyFields(), read.Name) {
		f.warnf(fmt.Sprintf("add on_exit: true to the carried field, write data.?%s, or add mode: trigger", name),
			"%s reads data.%s, which the exits of %s do not carry, so they become dead letters", field, name, someAudiences(entriesOnly))
	}
}

func (f *fitter) checkAddress(field string, read mapping.Read) {
	var fromEvents, fromPages, fixed []string
	for _, d := range f.audiences {
		c := carried(d, read.Name)
		if c == nil {
			continue
		}
		untrusted := !c.TrustedOnly && !c.FromPages && f.readsEvents(c.Value, map[usher.AudienceKey]bool{})
		f.fit.Addresses = append(f.fit.Addresses, control.Address{
			Destination: f.cfg.Name, Field: field, Audience: d.Audience, Carried: c.Name,
			Required: !read.Optional || f.encoder.NeedsAddress(), Untrusted: untrusted,
		})
		if untrusted {
			fromEvents = append(fromEvents, string(d.Audience))
		} else if c.FromPages {
			fromPages = append(fromPages, string(d.Audience))
		}
		if _, isTrait := c.Value.Of.(*audience.Trait); isTrait && !c.OnChange {
			fixed = append(fixed, string(d.Audience))
		}
	}
	if len(fixed) > 0 && slices.Contains(f.encoder.KeyFields(), read.Name) {
		f.warnf("add on_change: true to the carried field",
			"the receiver knows members by the address %s, and keeps the old one when data.%s changes in %s", field, read.Name, someAudiences(fixed))
	}
	const format = "anybody with a public key can redirect a user's messages: the address %s reads data.%s, which is carried %s in %s"
	if len(fromEvents) > 0 {
		f.warnf("add trusted_only: true to the carried field; an app then needs a visitor token to set it",
			format, field, read.Name, "from events or context", someAudiences(fromEvents))
	}
	if len(fromPages) > 0 {
		f.warnf("remove from_pages, and set the trait from a server or with a visitor token",
			format, field, read.Name, "with from_pages", someAudiences(fromPages))
	}
}

// readsEvents reports whether a value reads more than traits, directly or through attributes.
func (f *fitter) readsEvents(v *audience.Value, seen map[usher.AudienceKey]bool) bool {
	switch of := v.Of.(type) {
	case *audience.Trait:
		return false
	case *audience.ModelRows: // the columns come from a sync, but a page may choose the row
		declared := f.definitions[audience.ModelKey(of.Model)]
		return declared != nil && !of.IgnoresPages(declared.Model)
	case nil, *audience.AttributeRef:
	default:
		return true
	}
	if slices.ContainsFunc(v.Named(), func(n audience.NamedValue) bool { return f.readsEvents(n.Value, seen) }) {
		return true
	}
	return slices.ContainsFunc(rules.Dependencies(&audience.Definition{When: v}), func(key usher.AudienceKey) bool {
		if seen[key] || f.definitions[key] == nil {
			return false
		}
		seen[key] = true
		inner, ok := f.definitions[key].When.(*audience.Value)
		return ok && f.readsEvents(inner, seen)
	})
}

// someAudiences names the first of some audiences.
func someAudiences(keys []string) string {
	if len(keys) == 1 {
		return "audience " + keys[0]
	}
	return fmt.Sprintf("audience %s and %d more", keys[0], len(keys)-1)
}
