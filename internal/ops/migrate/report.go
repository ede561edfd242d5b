package migrate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// examplesMax is how many users a finding names.
const examplesMax = 5

// Report describes a finished migration.
type Report struct {
	Audiences   int       `json:"audiences"`
	Users       int       `json:"users"`
	Messages    uint64    `json:"messages"` // in the logs
	Pending     uint64    `json:"pending"`  // of those, above the checkpoints: the first node evaluates them
	Transitions uint64    `json:"transitions"`
	Consumers   int       `json:"consumers"` // durable ones, of transitions
	Findings    []Finding `json:"findings"`

	index map[findingKey]int
}

// Kind classifies a finding.
type Kind string

// The kinds of findings.
const (
	Rewritten Kind = "rewritten" // a definition was changed to keep its meaning
	Differs   Kind = "differs"   // the same input can give another result
	Changes   Kind = "changes"   // the first node publishes a transition
	Lost      Kind = "lost"      // something could not be carried exactly
)

// Finding is something that the operator should review.
type Finding struct {
	Kind     Kind                   `json:"kind"`
	Code     string                 `json:"code"`
	Audience membership.AudienceKey `json:"audience,omitempty"` // empty if it concerns the installation
	Message  string                 `json:"message"`
	Users    int                    `json:"users,omitempty"`
	Examples []membership.UserKey   `json:"examples,omitempty"`
}

type findingKey struct {
	code, message string
	audience      membership.AudienceKey
}

// add records a finding once, and counts the user unless that is empty.
func (r *Report) add(f Finding, user membership.UserKey) {
	key := findingKey{f.Code, f.Message, f.Audience}
	i, ok := r.index[key]
	if !ok {
		if r.index == nil {
			r.index = map[findingKey]int{}
		}
		i, r.index[key] = len(r.Findings), len(r.Findings)
		r.Findings = append(r.Findings, f)
	}
	if found := &r.Findings[i]; user != "" {
		found.Users++
		if len(found.Examples) < examplesMax && !slices.Contains(found.Examples, user) {
			found.Examples = append(found.Examples, user)
		}
	}
}

// generalFindings apply to every installation, whatever its definitions are.
func generalFindings() []Finding {
	return []Finding{
		{Kind: Differs, Code: "identity_merge", Message: "identify and alias calls now merge an anonymous ID into the user; calls below the checkpoints are not applied again"},
		{Kind: Differs, Code: "sessions", Message: "only inactivity ends a session: a new context.sessionId or sessionStart does not, and a late event can reopen or join sessions"},
		{Kind: Differs, Code: "event_time", Message: "sequences, since, traits and context now follow event time instead of arrival order"},
		{Kind: Differs, Code: "event_fields", Message: "a page call without a name is named by its path, and an identify call without traits uses context.traits"},
		{Kind: Differs, Code: "backfill", Message: "a new condition now starts from the retained log, also without backfill, and an edited one keeps what it counted"},
		{Kind: Lost, Code: "counter_times", Message: "session and lifetime counters stored no event times: events that have left the log are dated to the session's start or the distant past, which matters if you later change such a condition's window"},
	}
}
