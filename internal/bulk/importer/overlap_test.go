package importer

import (
	"fmt"
	"strings"
	"testing"
)

// buy returns an order of the user u. The id may be empty.
func buy(id string, at int64, total int) string {
	return strings.Replace(order("userId", "u", at, total), "{", fmt.Sprintf(`{"messageId":%q,`, id), 1)
}

const recent = "attribute: recent\nvalue: {sum: total, of: Order, within: 30d}\n"

func TestLiveCopiesCountOnce(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	anonymous := strings.Replace(buy("a", past+1, 1), `"userId":"u"`, `"anonymousId":"d"`, 1)
	for name, c := range map[string]struct {
		live, source []string
		similar      Similar
		purged       bool
		check        string
		want         float64
	}{
		"truncated":            {live: []string{buy("m", past+700, 1)}, source: []string{buy("1", past, 1)}, want: 1},
		"rounded":              {live: []string{buy("m", past-300, 1)}, source: []string{buy("1", past, 1)}, want: 1},
		"truncated, no log":    {live: []string{buy("m", past+700, 1)}, source: []string{buy("1", past, 1)}, purged: true, check: "unchecked", want: 1},
		"one of a second":      {live: []string{buy("m", past+700, 2)}, source: []string{buy("1", past, 1), buy("2", past, 2), buy("3", past, 4)}, want: 7},
		"skewed":               {live: []string{buy("m", cutoff+hour, 1)}, source: []string{buy("m", cutoff-4*hour+1, 1)}, want: 1},
		"other ids, one time":  {live: []string{buy("m", past+1, 1), buy("n", past+2, 2)}, source: []string{buy("m", past+1, 1), buy("o", past+2, 4)}, want: 7},
		"merged since":         {live: []string{anonymous, identify("d", "u", cutoff)}, source: []string{buy("a", past+9, 1)}, want: 1},
		"merged, anonymous":    {live: []string{anonymous, identify("d", "u", cutoff)}, source: []string{anonymous}, want: 1},
		"merged, live as user": {live: []string{buy("a", past+9, 1), identify("d", "u", cutoff)}, source: []string{anonymous}, want: 1},
		"similar":              {live: []string{buy("m", past, 1)}, source: []string{buy("1", past+minute+1, 1)}, check: "refused: similar_events"},
		"only a date":          {live: []string{buy("m", past+9*hour, 1)}, source: []string{buy("1", cutoff-3*day, 1)}, check: "refused: similar_events"},
		"similar, same":        {live: []string{buy("m", past, 1)}, source: []string{buy("1", past+minute+1, 1)}, similar: Same, want: 1},
		"similar, different":   {live: []string{buy("m", past, 1)}, source: []string{buy("1", past+minute+1, 1)}, similar: Different, want: 2},
		"the source ended":     {live: []string{buy("m", cutoff+minute, 1)}, source: []string{buy("1", cutoff-minute+1, 1)}, want: 2},
		"another time zone":    {live: []string{buy("m", past, 1)}, source: []string{buy("1", past-5*hour, 1)}, check: "unpaired", want: 2},
		"never live":           {source: []string{buy("1", past, 1), buy("2", cutoff+hour, 2)}, check: "not_live", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, now := newOffline(t, compile(t, 1, spent+recent)), cutoff+day
			o.options.Similar = c.similar
			for _, line := range c.live {
				o.send(cutoff+2*hour, line)
			}
			if c.purged {
				o.purged = len(o.log)
			}
			if got := o.check(now, c.source); got != c.check {
				t.Fatalf("check: got %q, want %q", got, c.check)
			}
			if strings.HasPrefix(c.check, "refused") {
				return
			}
			for range 2 { // the second time, the log has dropped the copies
				o.load(now, c.source)
				o.expect("u", "spent", c.want)
				o.expect("u", "recent", c.want)
				o.purged = len(o.log)
			}
		})
	}
}

func TestLiveCopyAfterTheImport(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	o := newOffline(t, compile(t, 1, spent+recent))
	var lines []string
	for i := range int64(600) {
		lines = append(lines, buy(fmt.Sprint(i), past-i*minute, 1))
	}
	o.load(cutoff, lines)
	for _, line := range append(lines[1:], buy("precise", past+700, 1), buy("another", past+second, 1000)) {
		o.send(cutoff+1, line)
	}
	o.expect("u", "spent", 1600)
	o.expect("u", "recent", 1600)
}

func TestEarlierImportsAreCompared(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	first := []string{buy("", past+700, 1), order("anonymousId", "d", past+hour, 2)}
	o := newOffline(t, compile(t, 1, spent))
	o.load(cutoff, first)
	for want, sources := range map[string][][]string{
		"":                          {first, {first[1], first[0], buy("", past-day, 1)}, {buy("", past+day, 1)}},
		"other_events":              {{buy("", past+701, 1)}},
		"refused: other_resolution": {{buy("", past, 1)}},
		"refused: other_owners":     {{first[0], first[1], identify("d", "u", cutoff-day)}},
	} {
		for _, source := range sources {
			if got := o.check(cutoff, source); got != want {
				t.Errorf("%s: got %q, want %q", source, got, want)
			}
		}
	}
	o.options.Force = true
	if got := o.check(cutoff, []string{buy("", past, 1)}); got != "other_events" {
		t.Errorf("forced: got %q", got)
	}
}

// A step that leads nowhere is remembered, since an import or a merge may bring the one before.
func TestSequenceAcrossTheCutoff(t *testing.T) {
	t.Parallel()
	const audience = "audience: a\nwhen: {sequence: [{event: A}, {event: B, within: 1d}], within: lifetime}"
	event := func(id, name string, at int64) string {
		return strings.NewReplacer(`"userId":"u"`, id, "Order", name).Replace(buy("", at, 1))
	}
	for name, arrive := range map[string]func(o *offline, now int64){
		"import": func(o *offline, now int64) { o.load(now, []string{event(`"userId":"u"`, "A", cutoff-1)}) },
		"merge":  func(o *offline, now int64) { o.send(now, identify("d", "u", now)) },
	} {
		o := newOffline(t, compile(t, 1, audience))
		o.send(cutoff, event(`"anonymousId":"d"`, "A", cutoff))
		for i := range int64(200) {
			o.send(cutoff+1+i*day, event(`"userId":"u"`, "B", cutoff+1+i*day))
		}
		if arrive(o, cutoff+200*day); len(o.run.Profile("u", false).Memberships) != 1 {
			t.Errorf("%s: the user did not enter", name)
		}
	}
}

func TestTooManyConditionsAreRefusedBeforeSending(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for i := range 800 {
		fmt.Fprintf(&text, "---\naudience: a%d\nwhen: {event: Order, where: {total: %d}, within: 30d}\n", i, i)
	}
	o := newOffline(t, compile(t, 1, text.String()))
	if got := o.check(cutoff+hour, []string{buy("1", cutoff-hour, 1)}); got != "refused: too_many_conditions" {
		t.Errorf("got %q", got)
	}
}

func TestRepeatedEventsAreCounted(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	o, first := newOffline(t, compile(t, 1, spent)), orderHistory(3, past)
	expect := func(name string, source []string, repeated, overlapping int) {
		t.Helper()
		b := o.plan(cutoff+hour, source)
		b.Close()
		if b.Counts.Usable != len(source) || b.Counts.Repeated != repeated || b.Counts.Overlapping != overlapping {
			t.Errorf("%s: got %+v", name, b.Counts)
		}
	}
	expect("the first import", first, 0, 0)
	o.load(cutoff, first)
	expect("the same", first, 3, 0)
	expect("a longer period", orderHistory(5, past), 3, 0)
	expect("another event within", append(orderHistory(4, past), buy("other", past-second, 1)), 0, 4)
	o.summaries[0].Finished = false
	expect("after an interruption", first, 0, 3)
	o.load(cutoff, first)
	o.recreated = 2
	expect("after an edit and its rollback", first, 0, 3)
	o.recreated = 0
	o.edit(cutoff+1, spent+recent)
	expect("a new condition", first, 0, 3)
}

func TestAnonymousEventsThatTheUserLacksAreReported(t *testing.T) {
	t.Parallel()
	const at = cutoff + hour + 7
	visit, login := order("anonymousId", "d", at, 1), identify("d", "u", at+minute)
	for name, c := range map[string]struct {
		definitions string
		live        []string
		added       int64
		want        string
	}{
		"sum added after the login":    {spent, []string{visit, login}, at + hour, "before_login"},
		"sum added before the login":   {spent, []string{visit, login}, at, ""},
		"window added after the login": {recent, []string{visit, login}, at + hour, ""},
		"login only in the source":     {spent, []string{visit}, at, "not_merged"},
	} {
		o := newOffline(t, compile(t, 1, c.definitions))
		for _, line := range c.live {
			o.send(at+minute, line)
		}
		o.added = c.added
		if got := o.check(cutoff+day, []string{visit, login}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
