package recorded

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/because"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Forecast is the result of an impact preview: the entries and exits in the partitions counted so far.
type Forecast struct {
	At   int64 `json:"at"`   // the time of the count, in Unix milliseconds
	Done int   `json:"done"` // the number of partitions counted
	Of   int   `json:"of"`
	// Audiences has each audience that has or would have members.
	Audiences map[membership.AudienceKey]*Moves `json:"audiences"`
	// Partial is set if only the users whom the change can move were read. Audiences then counts only the new ones in full.
	Partial bool `json:"partial,omitempty"`
	// Conditions has, for a single draft, the number of users who meet each condition. They are in source
	// order, with a group before its children.
	Conditions []int `json:"conditions"`
	// People are examples of users who would enter or leave a single draft's audience.
	People []Mover `json:"people"`
	// Missing has the carried fields of the drafts for which some members have no value.
	Missing []Missing `json:"missing,omitempty"`
	// Recipients has each draft that announces, has enter_during or follows a stored audience with it. For a channel,
	// it has every drafted audience.
	Recipients []Recipients `json:"recipients,omitempty"`
	// Discards has the conditions whose history the change discards for some users, by their id in hexadecimal.
	Discards map[string]Discarded `json:"discards,omitempty"`
	// Unloaded has the drafts that depend on rows which no load has brought. Their counts are those before that load.
	Unloaded []Unloaded `json:"unloaded,omitempty"`
	// Large counts the users who were omitted because their snapshot was replaced while its parts were read.
	Large int `json:"large,omitempty"`
	// Messages has the last counted sequence of each partition's log.
	Messages []uint64 `json:"messages,omitempty"`
	// Pending is the newest revision, if some partition had not activated it yet. The forecast includes its
	// effects.
	Pending uint64 `json:"pending,omitempty"`
	// Rough is set if the forecast omits anonymous history, or is extrapolated from some partitions or from a
	// sample of Sampled users.
	Rough   bool `json:"rough,omitempty"`
	Sampled int  `json:"sampled,omitempty"`
	// Spread is the requested distribution of one condition's value, among one partition's users for whom
	// that condition is decisive. It has sorted pairs of value and user count.
	Spread [][2]float64 `json:"spread,omitempty"`
	// Past is the requested backtest of a single draft. If it is set, nothing else is counted.
	Past *Hindsight `json:"past,omitempty"`
}

// Moves counts an audience's members, and the users who would enter and leave.
type Moves struct {
	Members int `json:"members"`
	Enter   int `json:"enter"`
	Leave   int `json:"leave"`
	// Delayed is the part of Enter that must wait first, as for hold_for, and may drop out meanwhile.
	Delayed int `json:"delayed,omitempty"`
	// Return is the part of Leave that may enter again after such a wait. Enter does not include it.
	Return int `json:"return,omitempty"`
}

// Mover is a user who would enter or leave.
type Mover struct {
	Key    membership.UserKey `json:"key"`
	Enters bool               `json:"enters"`
	// Because has the observed values that cause the entry or exit.
	Because []Observed `json:"because"`
}

// Observed is a user's value for a condition.
type Observed struct {
	Condition string `json:"condition"`
	Observed  any    `json:"observed"`
}

// moversMax bounds the example users.
const moversMax = 20

func (f *Forecast) of(key membership.AudienceKey) *Moves {
	m := f.Audiences[key]
	if m == nil {
		m = &Moves{}
		f.Audiences[key] = m
	}
	return m
}

// scale extrapolates the counts from a sample.
func (f *Forecast) scale(by float64) {
	all := func(n int) int { return int(math.Round(by * float64(n))) }
	for _, m := range f.Audiences {
		m.Members = all(m.Members)
		m.Enter = all(m.Enter)
		m.Leave = all(m.Leave)
		m.Delayed = all(m.Delayed)
		m.Return = all(m.Return)
	}
	for i, r := range f.Recipients {
		f.Recipients[i].People, f.Recipients[i].WithoutZone = all(r.People), all(r.WithoutZone)
		f.Recipients[i].AwaitHours = all(r.AwaitHours)
	}
	for i, m := range f.Missing {
		f.Missing[i].Members, f.Missing[i].Public = all(m.Members), all(m.Public)
	}
	for id, d := range f.Discards {
		f.Discards[id] = Discarded{Users: all(d.Users), Waits: all(d.Waits), AtMost: d.AtMost}
	}
	for i, n := range f.Conditions {
		f.Conditions[i] = all(n)
	}
	for i := range f.Spread {
		f.Spread[i][1] *= by
	}
}

// Moves returns the counts of one audience.
func (f *Forecast) Moves(key membership.AudienceKey) Moves {
	if m := f.Audiences[key]; m != nil {
		return *m
	}
	return Moves{}
}

// Add merges another partition's forecast into f.
func (f *Forecast) Add(other *Forecast) {
	f.At, f.Of = max(f.At, other.At), other.Of
	f.Done, f.Large = f.Done+other.Done, f.Large+other.Large
	f.Messages, f.Pending = append(f.Messages, other.Messages...), max(f.Pending, other.Pending)
	f.Partial = f.Partial || other.Partial
	f.Unloaded = other.Unloaded // the same in all partitions
	if f.Audiences == nil {
		f.Audiences, f.People = make(map[membership.AudienceKey]*Moves), []Mover{}
	}
	for key, m := range other.Audiences {
		all := f.of(key)
		all.Members += m.Members
		all.Enter += m.Enter
		all.Leave += m.Leave
		all.Delayed += m.Delayed
		all.Return += m.Return
	}
	for _, r := range other.Recipients {
		f.addRecipients(r)
	}
	for _, m := range other.Missing {
		f.addMissing(m)
	}
	for id, d := range other.Discards {
		f.addDiscarded(id, d)
	}
	if f.Conditions == nil {
		f.Conditions = make([]int, len(other.Conditions))
	}
	for i, n := range other.Conditions {
		f.Conditions[i] += n
	}
	f.People = append(f.People, other.People[:min(len(other.People), moversMax-len(f.People))]...)
}

// probePrefix starts the keys of synthetic audiences. No valid audience key starts with it.
const probePrefix = "?"

func probe(i int) membership.AudienceKey {
	return membership.AudienceKey(fmt.Sprintf("%s%d", probePrefix, i))
}

// probesOf returns a synthetic audience for each condition of the draft. Its entries count the users who meet
// that condition.
func probesOf(draft *audience.Definition) []*audience.Definition {
	var probes []*audience.Definition
	for _, c := range conditionsOf(draft.When) {
		probes = append(probes, &audience.Definition{Audience: probe(len(probes)), Scope: draft.Scope, When: c, Everyone: draft.Everyone, Backfill: draft.Backfill})
	}
	return probes
}

// conditionsOf lists a condition and its descendants, without the values of formulas and the ids of models.
func conditionsOf(c audience.Condition) []audience.Condition {
	all := []audience.Condition{c}
	switch c.(type) {
	case *audience.Formula, *audience.ModelRows:
	default:
		for _, inner := range c.Inner() {
			all = append(all, conditionsOf(inner)...)
		}
	}
	return all
}

// observedValues returns the observed values that caused a transition.
func observedValues(t *membership.Published) []Observed {
	all := []Observed{}
	for _, r := range because.Decisive(t.Because, t.Kind == membership.Entered) {
		all = append(all, Observed{r.Condition, r.Observed})
	}
	return all
}

// Missing counts the members of an audience, after a change, who have no value for a carried field.
type Missing struct {
	Audience membership.AudienceKey `json:"audience"`
	Field    string                 `json:"field"`
	Members  int                    `json:"members"`
	// Public is how many of them have a value that is ignored, because a public key set the trait.
	Public int `json:"public"`
}

// addMissing keeps f.Missing sorted.
func (f *Forecast) addMissing(m Missing) {
	i, found := slices.BinarySearchFunc(f.Missing, m, func(a, b Missing) int {
		return cmp.Or(cmp.Compare(a.Audience, b.Audience), cmp.Compare(a.Field, b.Field))
	})
	if !found {
		f.Missing = slices.Insert(f.Missing, i, m)
		return
	}
	f.Missing[i].Members += m.Members
	f.Missing[i].Public += m.Public
}

// countMissing counts the empty fields of the drafts' members.
func (v *Preview) countMissing(run *dryrun.Run) {
	carrying := byKey(v.drafts)
	maps.DeleteFunc(carrying, func(_ membership.AudienceKey, d *audience.Definition) bool { return len(d.Carry) == 0 })
	if len(carrying) == 0 {
		return
	}
	ev := rules.NewEvaluator()
	run.Sessions(func(s *session.Session) {
		for _, m := range s.Memberships() {
			if m.Shadow || carrying[m.Audience] == nil {
				continue
			}
			if v.Reachable != nil && !v.Reachable(s, v.forecast.At) {
				for _, field := range carrying[m.Audience].Carry {
					v.forecast.addMissing(Missing{Audience: m.Audience, Field: field.Name, Members: 1})
				}
				continue
			}
			for _, field := range s.EmptyFields(ev, v.forecast.At, m.Audience) {
				one := Missing{Audience: m.Audience, Field: field.Name, Members: 1}
				if field.Public {
					one.Public = 1
				}
				v.forecast.addMissing(one)
			}
		}
	})
}
