package membership

import "encoding/json"

// Explanation says why a key is, or is not, a member of an audience. Times are Unix milliseconds, or null for
// never.
type Explanation struct {
	Partition int     `json:"partition"` // of the key
	Key       UserKey `json:"key"`
	// SignedInAs is the user into which the key was last merged. Query that user for the key's earlier
	// history.
	SignedInAs UserKey     `json:"signedInAs,omitempty"`
	Audience   AudienceKey `json:"audience"`
	Version    uint64      `json:"version"`
	// Revision is the revision of the rule set that the explanation used.
	Revision uint64 `json:"revision"`
	Status   string `json:"status"` // active, paused or shadow
	At       int64  `json:"at"`     // the instant that is explained
	Member   bool   `json:"member"`
	Since    *int64 `json:"since"` // of a member
	// Session is when the open session began, and Ends when it ends without further activity.
	Session *int64 `json:"session"`
	Ends    *int64 `json:"ends"`
	// Changes is a lower bound of when time alone changes the membership.
	Changes *int64    `json:"changes"`
	When    Explained `json:"when"`
	// Gates are the lifecycle rules that currently stand between the result of when and the membership.
	Gates []Gate `json:"gates"`
	// Ahead, if requested, lists the key's transitions in all audiences that time alone causes after At: at
	// most [AheadMax], in order.
	Ahead []Ahead `json:"ahead,omitempty"`
	// Would, if requested, lists the effects of hypothetical events and traits that the audience reads.
	Would []Would `json:"would,omitempty"`
	// Begins is the start of the retained log, if the explanation replayed it. Earlier events are unknown.
	Begins *int64 `json:"begins,omitempty"`
	// Unknown is set if Member may be wrong, because it depends on data from before the retained log. Each item
	// names a condition and the reason.
	Unknown []string `json:"unknown,omitempty"`
	// UnknownFields says why a field is null although it may have a value: "since", "session", which includes Ends,
	// "changes", which includes Would and the audience's part of Ahead, or each condition's "nearMiss".
	UnknownFields map[string]string `json:"unknownFields,omitempty"`
}

// AheadMax bounds the transitions in [Explanation.Ahead].
const AheadMax = 64

// Ahead is a future transition that time alone causes, unless a message arrives first.
type Ahead struct {
	Audience AudienceKey `json:"audience"`
	Shadow   bool        `json:"shadow,omitempty"`
	Type     string      `json:"type" enum:"entered,exited"`
	At       int64       `json:"at"` // exactly, Unix milliseconds
	Cause    Cause       `json:"cause"`
	// Imported is set for an entry whose wait began with an imported or old event. A trigger skips it.
	Imported bool `json:"imported,omitempty"`
}

// Would is the key's membership right after a hypothetical message.
type Would struct {
	Then   json.RawMessage `json:"then" raw:"object"` // an event, or traits
	Member bool            `json:"member"`
	// Changes is exactly when time alone would change that membership.
	Changes *int64 `json:"changes"`
}

// Explained is one condition of an explanation, with its observed value and its requirement.
type Explained struct {
	Condition string `json:"condition"`
	// Group is how the members of Of are joined: all, any, none, not,
	// at_least, held or audience; empty for a condition without members.
	Group    string `json:"group,omitempty"`
	Observed any    `json:"observed"` // of a group: how many members are true
	Needs    string `json:"needs"`
	True     bool   `json:"true"`
	Inexact  bool   `json:"inexact,omitempty"`
	// Unknown is why Observed and True may be wrong: they depend on data from before the retained log.
	Unknown string `json:"unknown,omitempty"`
	// Missing describes the shortfall of a condition that is false but should be true.
	Missing string `json:"missing,omitempty"`
	// Unread reports uncomparable event values, as in "price was not a number 3 times". If the explanation
	// replayed the log, it covers only this key. Otherwise it covers every key of the partition, since the
	// node acquired the partition and the condition became active, plus the condition's backfill.
	Unread string `json:"unread,omitempty"`
	// NearMiss is the latest event in the log that has the right name but failed a filter. It is set only while the
	// result is the same as without events, and never by the query usher.explain, which subscribers may send.
	NearMiss *NearMiss `json:"nearMiss,omitempty"`
	// Unwanted is set for a true condition that the audience needs to be false.
	Unwanted bool `json:"unwanted,omitempty"`
	// Events lists the latest ExplainedEventsMax of the retained events that count, and EventsFound is their
	// full number. Fades is when the oldest leaves the window.
	Events      []ExplainedEvent `json:"events,omitempty"`
	EventsFound int              `json:"eventsFound,omitempty"`
	Fades       *int64           `json:"fades,omitempty"`
	// Steps are a sequence's steps in its most advanced match, and OtherMatches is the number of other
	// matches in progress.
	Steps        []ExplainedStep `json:"steps,omitempty"`
	OtherMatches int             `json:"otherMatches,omitempty"`
	// Changes is a lower bound of when time alone changes the result.
	Changes *int64      `json:"changes"`
	Of      []Explained `json:"of,omitempty"`
	// Spans, if requested, lists in order the half-open intervals in which the condition was true, or will be
	// by time alone.
	Spans [][2]int64 `json:"spans,omitempty"`
	// Gates are the lifecycle rules of a referenced audience.
	Gates []Gate `json:"gates,omitempty"`
}

// NearMiss is an event that a condition selects by name, and the first filter that it failed. The texts are for people.
type NearMiss struct {
	Event  ExplainedEvent `json:"event"`
	Filter string         `json:"filter"`         // such as: name contains shoe
	Found  string         `json:"found"`          // such as: name is "Red Shoes"
	Hint   string         `json:"hint,omitempty"` // the remedy for a common mistake
}

// Gate is one lifecycle rule that currently applies.
type Gate struct {
	Rule  string `json:"rule"`          // its key in the definition, or "history" before the first event
	Cap   string `json:"cap,omitempty"` // the cap's name, if Rule is "cap"
	Text  string `json:"text"`
	Until *int64 `json:"until"` // when time alone ends it
}

// ExplainedEventsMax bounds the events that are listed of one condition.
const ExplainedEventsMax = 20

// ExplainedEvent is one event that counts. Instants are Unix milliseconds.
type ExplainedEvent struct {
	// Partition and Sequence locate the event in the log.
	Partition int    `json:"partition"`
	Sequence  uint64 `json:"sequence"`
	At        int64  `json:"at"`       // ingestion time
	Occurred  int64  `json:"occurred"` // event time; not after At
	// Name and MessageID are set if the event could still be read from the log.
	Name      string `json:"name,omitempty"`
	MessageID string `json:"messageId,omitempty"`
}

// ExplainedStep is one step of a sequence's most advanced match.
type ExplainedStep struct {
	Step string `json:"step"` // the step's label
	Done bool   `json:"done"`
	// Event is the event that matched the step, if it is retained.
	Event *ExplainedEvent `json:"event,omitempty"`
	// Waits is set for the next step. An event must occur before Until to match it; an absence completes at
	// Until.
	Waits bool   `json:"waits,omitempty"`
	Until *int64 `json:"until,omitempty"`
}

// EachEvent calls f with every listed event, and stops at the first error.
func (x *Explanation) EachEvent(f func(*ExplainedEvent) error) error {
	return x.When.eachEvent(f)
}

func (x *Explained) eachEvent(f func(*ExplainedEvent) error) error {
	for i := range x.Events {
		if err := f(&x.Events[i]); err != nil {
			return err
		}
	}
	for i := range x.Steps {
		if ev := x.Steps[i].Event; ev != nil {
			if err := f(ev); err != nil {
				return err
			}
		}
	}
	for i := range x.Of {
		if err := x.Of[i].eachEvent(f); err != nil {
			return err
		}
	}
	return nil
}
