package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Refusal is a reason not to import anything, with its remedy.
type Refusal struct {
	Code, Problem, Remedy string
}

func (r *Refusal) Error() string { return r.Problem }

// Warning is a reason why some result may be wrong. Its code is stable.
type Warning struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// survey is the outcome of comparing all of a source with the log.
type survey struct {
	duplicates, live, usable int
	repeated, overlapping    int

	digest   uint64 // of the early events
	byID     int    // events that have the messageId of a live one
	similar  int
	example  [2]record // of the similar ones
	unpaired int       // see matching
	notLive  int       // events after a cutoff that the log lacks
	assumed  int       // events after a cutoff that the log no longer covers
	near     int       // events close to a cutoff that the log no longer covers
	sums     int       // the most events of one user in a lifetime sum
	copies   int       // the most events of one user from the oldest early one that arrived live

	sample *rules.ImportSample
	keys   []membership.UserKey // a sample of the users
	busy   [parts]bool          // the part has a key that may exceed a condition's limit
}

// plan assigns the anonymous events and compares the source with the log. Nothing can be
// added afterwards.
func (b *Batch) plan() error {
	if err := b.resolve(); err != nil {
		return err
	}
	s, err := b.compare()
	if err == nil && s.byID > 0 {
		b.idsMatch = true // so events with different ids are different
		s, err = b.compare()
	}
	if err != nil {
		return err
	}
	b.survey = s
	b.Counts.Duplicates = s.duplicates
	b.Counts.Live = s.live
	b.Counts.Usable = s.usable
	b.Counts.Repeated = s.repeated
	b.Counts.Overlapping = s.overlapping
	return nil
}

func (b *Batch) compare() (*survey, error) {
	s := &survey{sample: b.newSample()}
	for part := range parts {
		err := b.eachKey(part, func(records []record) error {
			b.surveyKey(s, b.match(records))
			s.busy[part] = s.busy[part] || isBusy(records)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (b *Batch) surveyKey(s *survey, m *matching) {
	if s.similar == 0 && len(m.similar) > 0 {
		s.example = [2]record{*m.similar[0][0], *m.similar[0][1]}
	}
	s.duplicates += m.duplicates
	s.byID += m.byID
	s.similar += len(m.similar)
	s.unpaired += m.unpaired
	sums, copies := 0, 0
	margin := max(skewMax, b.resolution)
	for i := range m.events {
		e := &m.events[i]
		if e.usable() {
			s.countUsable(e)
			s.addToSample(e)
		} else {
			s.live++
		}
		if e.usage.addsUp {
			sums++
		}
		if e.early() {
			s.digest += hash(e.at, e.key, e.name, e.body)
		}
		switch {
		case e.copied != 0 && e.early():
			copies = max(copies, len(m.events)-i)
		case e.copied != 0:
		case slices.ContainsFunc(e.usage.targets, func(t *target) bool { return t.live < b.logBegins && max(e.at-t.live, t.live-e.at) < margin }):
			s.near++
		case e.at >= max(e.usage.earliest, b.logBegins):
			s.notLive++
		case e.at >= e.usage.earliest:
			s.assumed++
		}
	}
	s.sums, s.copies = max(s.sums, sums), max(s.copies, copies)
}

func (s *survey) countUsable(e *event) {
	s.usable++
	if surely, perhaps := e.usage.imported(e.at); surely {
		s.repeated++
	} else if perhaps {
		s.overlapping++
	}
}

// check refuses a planned batch that cannot be sent or would probably count events twice, and warns of
// duplicates that it cannot rule out.
func (b *Batch) check() ([]Warning, error) {
	cutoffs, err := b.cutoffs()
	if err != nil {
		return nil, err
	}
	s := b.survey
	if s.similar > 0 && b.options.Similar == "" {
		own, live := &s.example[0], &s.example[1]
		return nil, &Refusal{"similar_events", fmt.Sprintf(
			"%s may also have arrived live, with another id and time; nothing was imported. For example, %q of %q is dated %s here and %s in the event log",
			countEvents(s.similar), own.name, own.key, membership.FormatTime(own.at), membership.FormatTime(live.at)),
			"name the column that holds the messageId with --id, or decide with --similar same or --similar different"}
	}
	warnings, err := b.checkEarlier()
	if err != nil {
		return nil, err
	}
	warn := func(code, format string, args ...any) {
		warnings = append(warnings, Warning{code, fmt.Sprintf(format, args...)})
	}
	if s.notLive > 0 {
		warn("not_live", "%s after the cutoff never arrived live and will not count; if such events began to arrive later, pass that time as --live-since", countEvents(s.notLive))
	}
	if s.unpaired > 0 {
		warn("unpaired", "the source lacks %s of the event log, but has others of their user and name within a day; if those are copies, as with a wrong time zone, they count twice", countEvents(s.unpaired))
	}
	if n := b.unowned.backfilled; n > 0 {
		warn("before_login", "%s arrived live before a login, and will not count for that user in a condition that was added after it; "+
			"to count them, add the definition with `backfill: {replay: 1s}` and import again", countEvents(n))
	}
	if n := b.unowned.unmerged; n > 0 {
		warn("not_merged", "%s arrived live under an anonymous id whose login is only in the source, and will count for the user only after a live identify call", countEvents(n))
	}
	if s.copies > rules.ImportedMax {
		warn("many_copies", "events before a user's newest %d also arrived live; Usher does not record that, so importing them again after the retention can count them twice", rules.ImportedMax)
	}
	if unchecked := b.unchecked(); unchecked != "" {
		warn("unchecked", "%s", unchecked)
	}
	if e := b.history.Rules().EntityOf(membership.EntityKey(b.options.Entity, "id")); e != nil && e.Owned && b.claims == 0 {
		warn("no_owner", "no event names an owner, so new keys of %s outlive their customer's erasure: include the creating events, with the customer as their user", e.Name)
	}
	limits, err := b.checkLimits(cutoffs)
	return append(warnings, limits...), err
}

// unchecked describes the duplicates that the log was too short to rule out, or returns "".
func (b *Batch) unchecked() string {
	s, from := b.survey, membership.Never
	for _, t := range b.filled() {
		from = min(from, t.live)
	}
	if from >= b.logBegins {
		return ""
	}
	risks := []string{fmt.Sprintf("the live traffic from %s to %s was not checked, so a copy that arrived then is recognized only by an equal time",
		membership.FormatTime(from), membership.FormatTime(min(b.logBegins, b.now)))}
	if s.near > 0 {
		risks = append(risks, countEvents(s.near)+" close to the cutoff can count twice or not at all if their times differ")
	}
	if s.sums > rules.SummandsMax {
		risks = append(risks, fmt.Sprintf("if old events were replayed then, a lifetime sum over more than %d counts them twice", rules.SummandsMax))
	}
	if s.assumed > 0 {
		risks = append(risks, "if "+countEvents(s.assumed)+" after the cutoff never arrived live, pass --live-since")
	}
	return strings.Join(risks, "; ")
}

func countEvents(n int) string {
	if n == 1 {
		return "1 event"
	}
	return fmt.Sprint(n, " events")
}
