package audience

import "strings"

// Premise is something that a finding assumes about an installation, and that the definitions do not show. A caller
// who knows it to be false drops the finding, or makes it a note. The empty premise is always true.
type Premise string

// PublicKeyExists is the premise that pages can send events.
const PublicKeyExists Premise = "public-key"

// LogIsTypical is the premise that enough has been recorded for a missing event or trait to suggest a mistake.
const LogIsTypical Premise = "typical-log"

// PathHasList is the premise that the path at a finding's place goes through a list.
const PathHasList Premise = "list"

// TraitIsText is the premise that a file gives a trait of a scope's keys as text. With an empty name, it is the premise
// that a file gives any of their traits.
func TraitIsText(scope, trait string) Premise {
	return Premise(strings.TrimSuffix("text/"+ScopeName(scope)+"/"+trait, "/"))
}

// Implies reports whether p is false if other is.
func (p Premise) Implies(other Premise) bool {
	return p != "" && strings.HasPrefix(string(p)+"/", string(other)+"/")
}
