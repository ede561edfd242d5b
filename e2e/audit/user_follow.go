package audit

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// followed returns the audience that a definition follows. It does not use the engine's
// [audience.Definition.Followed], which it has to check.
func followed(d *audience.Definition) (original membership.AudienceKey, follows bool) {
	if !d.Follow {
		return "", false
	}
	required := requiredMemberships(d.When)
	if len(required) == 0 {
		return "", false
	}
	return required[0], true
}

// requiredMemberships lists the audiences whose membership a condition requires, alone or within all.
func requiredMemberships(c audience.Condition) (keys []membership.AudienceKey) {
	switch c := c.(type) {
	case *audience.Membership:
		if !c.NotMember {
			keys = append(keys, c.Audience)
		}
	case *audience.Group:
		if c.Kind == audience.All {
			for _, member := range c.Of {
				keys = append(keys, requiredMemberships(member)...)
			}
		}
	}
	return keys
}

// suspended reports whether a definition counts as paused because of the audience that it follows.
func (f *ruleSet) suspended(d *audience.Definition) bool {
	original, follows := followed(d)
	return follows && (!f.active(original) || f.defs[original].Status == audience.Shadow)
}

// followWait is called when an audience's condition has turned true. If an entry into the audience that it follows
// has done that, it takes the cause of that entry's wait.
func (k *keyAudit) followWait(a *lifecycle, d *audience.Definition) {
	original, follows := followed(d)
	wait, entered := k.endedWaits[original]
	if !follows || !entered {
		return
	}
	if announces(d) { // it takes no cause, but an import that spares the followed entry spares its wait too
		spared := k.input.expected[original] || k.announced[original]
		sparing := k.input.cause == membership.CauseImport && k.level().SparesWaitsForHours()
		if sparing && spared && k.input.before[d.Audience] != no {
			k.input.expected[d.Audience] = true
		}
		return
	}
	k.announced[d.Audience] = k.announced[original]
	a.waitCause, a.interrupted = wait, 0
	if k.input.expected != nil {
		k.input.expected[d.Audience] = k.input.expected[original]
	}
}
