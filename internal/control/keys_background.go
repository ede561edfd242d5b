package control

import (
	"context"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// backgroundWarnings names the stored rules whose results can change when a key's identify calls open no session.
func (s *Service) backgroundWarnings(ctx context.Context) (warnings []string) {
	_, definitions, err := s.conn.Definitions().Current(ctx)
	if err != nil {
		return []string{"could not check which rules depend on the sessions of identify calls: " + err.Error()}
	}
	const cause = "this key's background identify calls open no session, "
	if names := userRulesWith(definitions, needsIdentifyInSession); len(names) > 0 {
		warnings = append(warnings, cause+"so "+strings.Join(names, ", ")+" will miss those outside a visit: "+
			"to count them, give the condition a duration in within, or remove identify from the key's background calls")
	}
	if names := userRulesWith(definitions, readsSession); len(names) > 0 {
		warnings = append(warnings, cause+"so they do not count as visits in "+firstNames(names))
	}
	return warnings
}

// userRulesWith returns the keys of the users' definitions that have a certain condition or value.
func userRulesWith(definitions []*audience.Definition, wanted func(audience.Condition) bool) (names []string) {
	for _, d := range definitions {
		if d.When == nil || d.Scope != "" {
			continue
		}
		found := false
		visit := func(c audience.Condition) { found = found || wanted(c) }
		audience.Walk(d.When, visit)
		for _, field := range d.Carry {
			audience.Walk(field.Value, visit)
		}
		if found {
			names = append(names, string(d.Audience))
		}
	}
	return names
}

func needsIdentifyInSession(c audience.Condition) bool {
	var within audience.Window
	switch c := c.(type) {
	case *audience.Count:
		within = c.Within
	case *audience.Aggregate:
		within = c.Within
	case *audience.Sequence:
		within = c.Within
	}
	isIdentify := func(m *audience.Match) bool { return m.Call == audience.Identify }
	return within.Session && slices.ContainsFunc(c.Events(), isIdentify)
}

func readsSession(c audience.Condition) bool {
	_, reads := c.(*audience.SessionProperty)
	return reads
}
