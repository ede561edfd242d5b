package membership

import "encoding/json"

// Explanation says why a key is, or is not, a member of an audience. Instants
// are Unix milliseconds, null for one that does not come.
type Explanation struct {
	Partition int     `json:"partition"` // of the key
	Key       UserKey `json:"key"`
	// SignedInAs is the user that the key became last: what it did before is the
	// user's, who is to be asked about.
	SignedInAs UserKey     `json:"signedInAs,omitempty"`
	Audience   AudienceKey `json:"audience"`
	Version    uint64      `json:"version"`
	// Revision is that of the rule set by which it is explained.
	Revision uint64 `json:"revision"`
	Status   string `json:"status"` // active, paused or shadow
	At       int64  `json:"at"`     // the instant that is explained
	Member   bool   `json:"member"`
	Since    *int64 `json:"since"` // of a member
	// Session is when the open session began, and Ends when it ends unless
	// there is activity before.
	Session *int64 `json:"session"`
	Ends    *int64 `json:"ends"`
	// Changes is a lower bound of when time alone changes the membership.
	Changes *int64    `json:"changes"`
	When    Explained `json:"when"`
	// Gates are what the lifecycle sets between the truth of when and the
	// membership at the moment.
	Gates []Gate `json:"gates"`
	// Ahead is what time alone does to the key from At on, in all audiences, if
	// that was asked for: at most [AheadMax] transitions, in order.
	Ahead []Ahead `json:"ahead,omitempty"`
	// Would is what some events and traits that the audience looks at would bring
	// about, if that was asked for.
	Would []Would `json:"would,omitempty"`
	// Begins is when the recorded log begins, where it was replayed: nothing is
	// known from before.
	Begins *int64 `json:"begins,omitempty"`
}

// AheadMax bounds the transitions that are foretold.
const AheadMax = 64

// Ahead is a transition that comes by time alone, unless something happens before.
type Ahead struct {
	Audience AudienceKey `json:"audience"`
	Shadow   bool        `json:"shadow,omitempty"`
	Type     string      `json:"type" enum:"entered,exited"`
	At       int64       `json:"at"` // exactly, Unix milliseconds
	Cause    Cause       `json:"cause"`
}

// Would is how the key would stand right after something that has not happened.
type Would struct {
	Then   json.RawMessage `json:"then" raw:"object"` // an event, or traits
	Member bool            `json:"member"`
	// Changes is when time alone would change that, exactly.
	Changes *int64 `json:"changes"`
}

// Explained is one condition: what was observed against what it needs.
type Explained struct {
	Condition string `json:"condition"`
	// Group is how the members of Of are joined: all, any, none, not,
	// at_least, held or audience; empty for a condition without members.
	Group    string `json:"group,omitempty"`
	Observed any    `json:"observed"` // of a group: how many members are true
	Needs    string `json:"needs"`
	True     bool   `json:"true"`
	Inexact  bool   `json:"inexact,omitempty"`
	// Missing says what it takes for a condition that should be true, and is
	// not, to become true.
	Missing string `json:"missing,omitempty"`
	// Unread says how often an event had no number or date where the condition
	// needs one, such as "price was no number 3 times": by events of the key alone
	// where the log was replayed for it, else by those of every key that its
	// partition has read since its node took it over and the condition came into force,
	// and in the log before that.
	Unread string `json:"unread,omitempty"`
	// Unwanted is set for a condition that is true and should not be: the
	// whole needs it to be false.
	Unwanted bool `json:"unwanted,omitempty"`
	// Events are those that count, as far as they are remembered, the latest
	// ExplainedEventsMax of them; EventsFound is how many they are. Fades is
	// when the oldest ceases to count.
	Events      []ExplainedEvent `json:"events,omitempty"`
	EventsFound int              `json:"eventsFound,omitempty"`
	Fades       *int64           `json:"fades,omitempty"`
	// Steps are those of a sequence, in the match that has come furthest, and
	// OtherMatches how many more are under way.
	Steps        []ExplainedStep `json:"steps,omitempty"`
	OtherMatches int             `json:"otherMatches,omitempty"`
	// Changes is a lower bound of when time alone changes the truth.
	Changes *int64      `json:"changes"`
	Of      []Explained `json:"of,omitempty"`
	// Spans are the times in which it was true, and will be by time alone, if that
	// was asked for: from an instant until before another, in order.
	Spans [][2]int64 `json:"spans,omitempty"`
	// Gates are those of an audience that is referred to.
	Gates []Gate `json:"gates,omitempty"`
}

// Gate is one rule of the lifecycle that is at work.
type Gate struct {
	Rule  string `json:"rule"` // its key in the definition
	Text  string `json:"text"`
	Until *int64 `json:"until"` // when it gives way by time alone
}

// ExplainedEventsMax bounds the events that are listed of one condition.
const ExplainedEventsMax = 20

// ExplainedEvent is one event that counts. Instants are Unix milliseconds.
type ExplainedEvent struct {
	// Partition and Sequence say where it stands in the recorded log.
	Partition int    `json:"partition"`
	Sequence  uint64 `json:"sequence"`
	At        int64  `json:"at"`       // log time
	Occurred  int64  `json:"occurred"` // not after At
	// Name and MessageID are those of the event, where the log was at hand and
	// still has it.
	Name      string `json:"name,omitempty"`
	MessageID string `json:"messageId,omitempty"`
}

// ExplainedStep is one step of a sequence, in the match that has come
// furthest.
type ExplainedStep struct {
	Step string `json:"step"` // what it waits for
	Done bool   `json:"done"`
	// Event is the one that was taken as this step, as far as it is remembered.
	Event *ExplainedEvent `json:"event,omitempty"`
	// Waits is set for the step that comes next. An event that occurs at Until
	// or later comes too late for it; an absence is complete then.
	Waits bool   `json:"waits,omitempty"`
	Until *int64 `json:"until,omitempty"`
}

// EachEvent calls f with every event that is listed, until it fails.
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
