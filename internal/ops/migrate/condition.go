package migrate

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// find returns the condition with an old ID, which must be of kind T.
func find[T audience.Condition](u *user, id uint64) (c *condition, typed T, err error) {
	c = u.revision.conditions[id]
	if c != nil {
		if typed, ok := c.Condition.(T); ok {
			return c, typed, nil
		}
	}
	return nil, typed, fmt.Errorf("condition %016x is not in revision %d", id, u.old.Revision)
}

func (u *user) convertConditions() error {
	u.records = map[uint64]record{}
	var errs []error
	for _, old := range u.old.State.Counts {
		errs = append(errs, u.count(old))
	}
	for _, old := range u.old.State.Windows {
		errs = append(errs, u.window(old))
	}
	for _, old := range u.old.State.Aggregates {
		errs = append(errs, u.aggregate(&old))
	}
	for _, old := range u.old.State.Sequences {
		errs = append(errs, u.sequence(&old))
	}
	return errors.Join(errs...)
}

// keep stores a record. Conditions that differed only in eq and includes are one today,
// which keeps the longer record.
func (u *user) keep(c *condition, r record) {
	if other, twice := u.records[c.id]; twice {
		u.lose(c, "merged_conditions", "two conditions that now mean the same continue from the state of one")
		if len(other.occurrences) >= len(r.occurrences) {
			return
		}
	}
	u.records[c.id] = r
}

func (u *user) lose(c *condition, code, message string) {
	for _, key := range c.audiences {
		u.findings = append(u.findings, Finding{Kind: Lost, Code: code, Audience: key, Message: message})
	}
}

// newestLogged returns up to n of the logged events in a session or lifetime window, and
// the time for stand-ins. Using the logged events keeps a later backfill from counting
// them a second time.
func (u *user) newestLogged(c *condition, w audience.Window, n int) (logged []occurrence, early int64) {
	early = u.distantPast()
	if w.Session {
		early = u.sessionStart()
	}
	logged = slices.DeleteFunc(slices.Clone(u.logged[c.id]), func(o occurrence) bool { return o.At < early })
	return logged[max(0, len(logged)-n):], early
}

// locate completes occurrences that have only a time, in ascending order: each gets
// the place of a logged event of that time, or else the next free number.
func (u *user) locate(c *condition, occurrences []occurrence) []occurrence {
	logged := u.logged[c.id]
	var previous moment
	for i := range occurrences {
		o := &occurrences[i]
		for len(logged) > 0 && logged[0].At < o.At {
			logged = logged[1:]
		}
		switch {
		case len(logged) > 0 && logged[0].At == o.At && compareMoments(logged[0].moment, previous) > 0:
			o.moment, logged = logged[0].moment, logged[1:]
		case previous.At == o.At:
			o.moment = previous
			o.Seq++
		default:
			o.Seq = 1
		}
		previous = o.moment
	}
	return occurrences
}

// standIns returns n occurrences at one time.
func standIns(n int, at int64) []occurrence {
	out := make([]occurrence, n)
	for i := range out {
		out[i].moment = moment{At: at, Seq: uint64(i)}
	}
	return out
}

func (u *user) count(old oldCount) error {
	c, count, err := find[*audience.Count](u, old.ID)
	if err != nil {
		return err
	}
	// A count keeps as many events as its comparison can tell apart, and one more.
	enough := 0.0
	for _, o := range count.Count {
		for _, v := range o.Values() {
			bound, _ := v.(float64)
			if o.Op != audience.OpGte && o.Op != audience.OpLt {
				bound++
			}
			enough = max(enough, bound)
		}
	}
	n := int(min(float64(old.N), enough+1))
	logged, early := u.newestLogged(c, count.Within, n)
	u.keep(c, record{occurrences: append(standIns(n-len(logged), early), logged...)})
	return nil
}

func (u *user) window(old oldWindow) error {
	c, _, err := find[*audience.Count](u, old.ID)
	if err != nil {
		return err
	}
	occurrences, at := make([]occurrence, len(old.Deltas)), int64(0)
	for i, delta := range old.Deltas {
		at += delta
		occurrences[i].At = at
	}
	u.keep(c, record{occurrences: u.locate(c, occurrences), inexact: old.Lost})
	return nil
}

func (u *user) aggregate(old *oldAggregate) error {
	c, a, err := find[*audience.Aggregate](u, old.ID)
	if err != nil {
		return err
	}
	if old.N > 0 {
		return u.total(c, a, old)
	}
	var occurrences []occurrence
	seen, unknown := map[uint64]bool{}, false
	for _, item := range slices.Backward(old.Items) {
		o := occurrence{moment: moment{At: item.At}, bits: item.Bits}
		switch a.Kind {
		case audience.First, audience.Last:
			o.bits, o.values = 0, []any{item.Value}
		case audience.Distinct:
			if id, ok := u.texts[o.bits]; ok {
				o.bits = id
			} else {
				unknown = true
			}
			if seen[o.bits] {
				continue
			}
			seen[o.bits] = true
		}
		occurrences = append(occurrences, o)
	}
	if unknown {
		u.lose(c, "distinct_hashes", "distinct "+a.Property+": values that are no longer in any log still count, but a text among them counts once more if it occurs again")
	}
	slices.Reverse(occurrences)
	u.keep(c, record{occurrences: u.locate(c, occurrences), hasBits: true, inexact: old.Lost})
	return nil
}

// total converts a sum or average of which only the total and the count are known.
func (u *user) total(c *condition, a *audience.Aggregate, old *oldAggregate) error {
	total, rest := []any{old.N}, new(big.Rat)
	for _, bits := range old.Terms {
		x := math.Float64frombits(bits)
		total = append(total, x)
		if exact := new(big.Rat).SetFloat64(x); exact != nil {
			rest.Add(rest, exact)
		} else if !a.Within.Lifetime || a.Since != nil {
			return fmt.Errorf("the %s of %s has overflowed", a.Kind, a.Property)
		}
	}
	if a.Within.Lifetime && a.Since == nil {
		u.keep(c, record{total: total})
		return nil
	}
	n := int(min(old.N, audience.OccurrencesMax))
	if old.N > audience.OccurrencesMax {
		u.lose(c, "many_events", fmt.Sprintf("%s %s: only %d events per user are kept now, so later events make the result inexact", a.Kind, a.Property, n))
		if a.Kind == audience.Avg {
			rest.Mul(rest, big.NewRat(int64(n), int64(old.N)))
		}
	}
	logged, early := u.newestLogged(c, a.Within, n)
	for _, o := range logged {
		rest.Sub(rest, new(big.Rat).SetFloat64(math.Float64frombits(o.bits)))
	}
	if len(logged) == n && rest.Sign() != 0 { // a stand-in has to carry the difference
		rest.Add(rest, new(big.Rat).SetFloat64(math.Float64frombits(logged[0].bits)))
		logged = logged[1:]
	}
	occurrences := standIns(n-len(logged), early)
	for i := range slices.Backward(occurrences) { // the newest take the total, without rounding if there are enough
		x, _ := rest.Float64()
		if rest.Sign() == 0 || math.IsInf(x, 0) {
			break
		}
		occurrences[i].bits = math.Float64bits(x)
		rest.Sub(rest, new(big.Rat).SetFloat64(x))
	}
	u.keep(c, record{occurrences: append(occurrences, logged...), hasBits: true, inexact: old.N > audience.OccurrencesMax})
	return nil
}
