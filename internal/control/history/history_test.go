package history

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const day = 24 * 60 * 60 * 1000

func parse(t *testing.T, text string) []*audience.Definition {
	t.Helper()
	defs, err := rules.Parse("test.yaml", []byte(text))
	testutil.Must(t, err)
	return defs
}

// fresh is an installation that started at 0 and keeps three days.
func fresh(t *testing.T) *History {
	t.Helper()
	empty, err := rules.Compile(0, nil)
	testutil.Must(t, err)
	return &History{set: empty, log: &logRecord{Retentions: []retention{{0, 3 * day}}}}
}

func apply(t *testing.T, h *History, onDay int64, text string) *History {
	t.Helper()
	var versioned []audience.Versioned
	for _, d := range parse(t, text) {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(h.set.Revision()+1, versioned)
	testutil.Must(t, err)
	return h.After(set, onDay*day)
}

func TestLosses(t *testing.T) {
	t.Parallel()
	const (
		sum    = "audience: a\nwhen: {sum: total, of: A, within: lifetime, gte: 5}"
		recent = "audience: a\nwhen: {event: A, within: 90d}"
		other  = "audience: b\nwhen: {event: B, within: 90d}"
	)
	for _, c := range []struct {
		before, after string
		onDay         int64
		lost          bool
	}{
		{sum, strings.Replace(sum, "total", "totl", 1), 101, true},
		{sum, other, 101, true},
		{sum, strings.Replace(sum, "5", "9", 1), 101, false},
		{sum, strings.Replace(sum, ": a", ": renamed", 1), 101, false},
		{recent, strings.Replace(recent, "90d", "9d", 1), 101, true},
		{recent, strings.Replace(recent, "90d", "80d", 1), 101, false}, // the oldest imported event is newer
		{recent, strings.Replace(recent, "90d", "180d", 1), 101, false},
		{recent, other, 200, false}, // they have left the window
	} {
		h := apply(t, fresh(t), 100, c.before)
		h.addImport(&Import{Command: "usher import a.csv", Received: map[uint64]Period{h.set.Lookbacks()[0].ID: {50 * day, 96 * day}}}, 1, 100*day)
		next, now := apply(t, h, c.onDay, c.after), time.UnixMilli(c.onDay*day)
		losses := h.Losses(next, now)
		if (len(losses) == 1) != c.lost || c.lost && !strings.Contains(losses[0].Remedy, "usher import a.csv") {
			t.Errorf("%q to %q: got %+v, want lost: %t", c.before, c.after, losses, c.lost)
		}
		if !c.lost && c.onDay == 101 && len(next.Losses(apply(t, next, 102, other), now)) != 1 {
			t.Errorf("%q: the inherited events are not tracked", c.after)
		}
	}
}

func TestLossesOfUnnamedImports(t *testing.T) {
	t.Parallel()
	h := apply(t, fresh(t), 100, "audience: a\nwhen: {sum: total, of: A, within: lifetime, gte: 5}")
	l := h.set.Lookbacks()[0]
	remedy := func() string {
		losses := h.Losses(apply(t, h, 101, "audience: b\nwhen: {event: B}"), time.UnixMilli(101*day))
		if len(losses) != 1 {
			t.Fatalf("got %+v", losses)
		}
		return losses[0].Remedy
	}
	h.addImport(&Import{Covers: []Imported{{l.ID, l.Events[0], Always}}}, 1, 0) // all that a release recorded
	h.record.addUnnamedImports()
	if got := remedy(); !strings.Contains(got, "each earlier") {
		t.Errorf("got %s", got)
	}
	for i := range importsMax + 2 {
		h.addImport(&Import{Command: fmt.Sprintf("import-%d.", i), Received: map[uint64]Period{l.ID: {day, day}}}, 1, 0)
	}
	if got := remedy(); !strings.Contains(got, "each earlier") || strings.Contains(got, "import-1.") || strings.Count(got, "import-") != importsMax {
		t.Errorf("got %s", got)
	}
}

func TestSinceAcrossEdits(t *testing.T) {
	t.Parallel()
	h := fresh(t)
	for _, edit := range []struct {
		day   int64
		when  string
		since int64
	}{
		{1, "{event: A, within: 30d}", 0}, // the first start bounds it
		{10, "{not: {event: A, within: 30d}}", 0},
		{20, "{event: A, within: 60d}", 0},
		{100, "{event: A, within: 90d}", 40},           // the previous window bounds it
		{101, "{event: A, count: 9, within: 90d}", 98}, // too few were remembered
		{110, "{event: B, within: 30d}", 107},
		{120, "{event: C, within: 30d}\nbackfill: {replay: 1d}", 119},
		{130, "{sum: total, of: A, within: lifetime, gte: 5}", 127},
		{140, "{sum: total, of: A, within: lifetime, gte: 9}", 127},
		{150, "{event: A, within: 30d}", 147}, // recreated
	} {
		h = apply(t, h, edit.day, "audience: a\nwhen: "+edit.when)
		got := h.Conditions(time.UnixMilli(edit.day*day), "a")
		if len(got) != 1 || got[0].Since.UnixMilli() != edit.since*day || got[0].Complete {
			t.Errorf("day %d: got %+v, want incomplete since day %d", edit.day, got, edit.since)
		}
	}
	if gaps := h.Gaps(time.UnixMilli(177*day-1), "a"); len(gaps) != 1 || gaps[0].CompleteAt.UnixMilli() != 177*day {
		t.Errorf("got %+v, want a gap until day 177", gaps)
	}
	if gaps := h.Gaps(time.UnixMilli(177*day), "a"); len(gaps) != 0 {
		t.Errorf("got %+v after the window has filled", gaps)
	}
}

func TestAdmits(t *testing.T) {
	t.Parallel()
	const others = "audience: buyers\nwhen: {event: A, within: 30d}\n---\nattribute: spent\nvalue: {sum: total, of: A, within: lifetime}\n---\n" +
		"attribute: health\nvalue: {formula: 50.0 + spent - 5.0 * b, with: {b: {event: B, within: 30d}}}\n---\n"
	for when, want := range map[string][]bool{
		"{event: A, within: 30d}":                                       {false},
		"{none: [{event: A, within: 30d}]}":                             {true},
		"{event: A, count: 0, within: {this: month}}":                   {true},
		"{not: {event: A, count: 0, within: 30d}}":                      {false},
		"{event: A, count: {eq: 1}, within: lifetime}":                  {true},
		"{sum: total, of: A, lt: 50, within: 30d}":                      {true},
		"{audience: buyers, is: not_member}":                            {true},
		"{held: {not: {audience: buyers}}, for: 1m}":                    {true},
		"{attribute: spent, eq: 10}":                                    {true},
		"{sum: total, of: A, between: [50, 100], within: 30d}":          {true},
		"{not: {sum: total, of: A, lt: 50, within: 30d}}":               {false},
		"{event: A, per: sku, count: {eq: 1}, within: 30d}":             {true},
		"{attribute: spent, lt: 10}":                                    {true},
		"{attribute: spent, gte: 10}":                                   {false},
		"{not: {sequence: [{event: A}, {event: B}], within: lifetime}}": {true},
		"{none: [{event: A}, {event: A, within: 10m}]}":                 nil,

		"{formula: spent >= 0.8 * double(q), with: {q: {trait: q}}}":     {false},
		"{formula: 5.0 < spent && q == 'a', with: {q: {trait: q}}}":      {false},
		"{formula: spent < double(q), with: {q: {trait: q}}}":            {true},
		"{formula: spent > 5.0 && spent < 9.0}":                          {true},
		"{not: {formula: spent > 5.0}}":                                  {true},
		"{formula: spent > 2.0 * b, with: {b: {event: B, within: 30d}}}": {false, true},

		"{formula: spent / 10.0 + 5.0 * b > 50.0, with: {b: {event: B, within: 30d}}}":                          {false, false},
		"{formula: 'math.least(spent, 9.0) + (b > 2.0 ? 5.0 : 0.0) > 9.0', with: {b: {event: B, within: 30d}}}": {false, false},
		"{formula: spent - 5.0 * b > 50.0, with: {b: {event: B, within: 30d}}}":                                 {false, true},
		"{formula: '!(spent * -2.0 > -9.0)'}":                                                                   {false},
		"{formula: '(spent > 2.0 ? 0.0 : 5.0) + double(q) > 6.0', with: {q: {trait: q}}}":                       {true},
		"{formula: spent * double(q) > 5.0, with: {q: {trait: q}}}":                                             {true},
		"{not: {formula: spent + 1.0 < 5.0}}":                                                                   {false},
		"{attribute: health, gte: 40}":                                                                          {false, true},
		"{attribute: health, gte: 60}":                                                                          {false, true},
		"{attribute: health, lt: 40}":                                                                           {true, false},
		"{attribute: health, between: [60, 70]}":                                                                {true, true},
	} {
		var got []bool
		for _, c := range apply(t, fresh(t), 9, others+"audience: a\nwhen: "+when).Gaps(time.UnixMilli(9*day), "a") {
			got = append(got, c.Admits)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: admits %v, want %v", when, got, want)
		}
	}
}

func TestCalendarWindowIsCompleteWhenAPeriodBegins(t *testing.T) {
	t.Parallel()
	const hour = day / 24
	for within, want := range map[string]int64{ // the history begins on Tuesday, 6 January 1970
		"{this: month}":                        31 * day,
		"{this: month, tz: Asia/Tokyo}":        31*day - 9*hour,
		"{this: month, tz: {trait: timezone}}": 31*day + 12*hour,
		"{this: week}":                         11 * day,
	} {
		h := apply(t, fresh(t), 8, "audience: a\nwhen: {event: A, within: "+within+"}")
		if gaps := h.Gaps(time.UnixMilli(want-1), "a"); len(gaps) != 1 || gaps[0].CompleteAt.UnixMilli() != want {
			t.Errorf("%s: got %+v, want a gap until %v", within, gaps, time.UnixMilli(want).UTC())
		}
		if gaps := h.Gaps(time.UnixMilli(want), "a"); len(gaps) != 0 {
			t.Errorf("%s: got %+v, want no gap in the next period", within, gaps)
		}
	}
	for _, today := range []int64{32, 34} { // the log reaches back to 1 February
		h := apply(t, fresh(t), today, "audience: a\nwhen: {event: A, within: {this: month}}")
		if gaps := h.Gaps(time.UnixMilli(today*day), "a"); len(gaps) != 0 {
			t.Errorf("day %d: got %+v, want no gap", today, gaps)
		}
	}
}

func TestEarlierSessionsAreUnknown(t *testing.T) {
	t.Parallel()
	const first = "{session: number, eq: 1}"
	const visits = "attribute: visits\nvalue: {session: number}\n---\n"
	gaps := func(h *History, when string) []Condition {
		next := apply(t, h, 9, visits+"audience: a\nwhen: "+when)
		return h.sessionGaps(next, time.UnixMilli(9*day), []membership.AudienceKey{"a"})
	}
	for when, want := range map[string][]bool{
		first:                              {true},
		"{session: number, lte: 3}":        {true},
		"{not: {session: number, gte: 2}}": {true},
		"{attribute: visits, eq: 1}":       {true},
		"{session: number, gte: 2}":        {false},
		"{not: " + first + "}":             {false},
		"{session: pages, eq: 1}":          nil,

		"{all: [" + first + ", {trait: country, eq: US}]}":               {true},
		"{all: [" + first + ", {none: [{event: A, within: 2h}]}]}":       {true},
		"{all: [" + first + ", {none: [{event: A, within: lifetime}]}]}": {false},
		"{all: [" + first + ", {trait: createdAt, exists: false}]}":      {false},
		"{all: [" + first + ", {trait: createdAt, within_last: 1d}]}":    {false},
	} {
		var got []bool
		for _, c := range gaps(fresh(t), when) {
			got = append(got, c.Admits)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: admits %v, want %v", when, got, want)
		}
	}
	if got := gaps(apply(t, fresh(t), 1, "audience: a\nwhen: "+first), "{session: number, lte: 2}"); len(got) != 0 {
		t.Errorf("an edit: got %+v, want no new gap", got)
	}
	for before, want := range map[string]int64{first: 0, "{event: A}": 9 * day} {
		h := apply(t, fresh(t), 1, "audience: b\nwhen: "+before)
		h.set = h.set.WithForgetBlank(day)
		if got := gaps(h, first); len(got) != 1 || got[0].Since.UnixMilli() != want {
			t.Errorf("beside %s, with blank states discarded: got %+v, want sessions since %d", before, got, want)
		}
	}
}

func TestChangedRetention(t *testing.T) {
	t.Parallel()
	log := logRecord{Retentions: []retention{{5 * day, day}, {10 * day, 30 * day}}}
	for at, want := range map[int64]int64{3: 2, 9: 8, 12: 9, 50: 20} {
		if got := log.begins(at * day); got != want*day {
			t.Errorf("on day %d the log begins on day %d, want %d", at, got/day, want)
		}
	}
}

func connect(t *testing.T) *bus.Conn {
	t.Helper()
	return testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
}

// The revisions are stored without any history record, as by the first release.
func TestDerivedStoredAndRestored(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), connect(t)
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	store := func(when string) {
		_, err := conn.Definitions().Apply(ctx, parse(t, "audience: a\nwhen: "+when), bus.ApplyOptions{})
		testutil.Must(t, err)
	}
	load := func(conn *bus.Conn) (*History, []Condition) {
		h, err := Load(ctx, conn)
		testutil.Must(t, err)
		return h, h.Conditions(time.Now(), "a")
	}
	store("{event: [A, B], within: 7d}")
	store("{not: {event: [A, B], within: lifetime}}")
	installed, err := conn.Installed(ctx)
	testutil.Must(t, err)
	if _, got := load(conn); len(got) != 1 || got[0].Since.UnixMilli() != installed.UnixMilli() || got[0].CompleteAt != nil {
		t.Fatalf("got %+v, want history since %v", got, installed)
	}
	if found := Examine(ctx, conn); len(found) != 1 || found[0].Severity != bus.Warning || found[0].About != "a" {
		t.Errorf("doctor found %+v", found)
	}

	testutil.Must(t, NoteRetention(ctx, conn, 0))
	h, _ := load(conn)
	testutil.Must(t, h.Save(ctx, conn))
	l := h.Rules().Lookbacks()[0]
	testutil.Must(t, h.RecordImport(ctx, conn, &Import{Covers: []Imported{{l.ID, l.Events[0], Always}}}))
	if _, got := load(conn); got[0].Complete {
		t.Error("complete, although only one of two events was imported")
	}
	testutil.Must(t, h.RecordImport(ctx, conn, &Import{Covers: []Imported{{l.ID, l.Events[1], 5 * day}}}))
	store("{not: {event: [A, B], count: 2, within: lifetime}}")

	path := filepath.Join(t.TempDir(), "backup")
	out, err := os.Create(path)
	testutil.Must(t, err)
	_, err = backup.Write(ctx, conn, out, func(backup.Progress) {})
	testutil.Must(t, errors.Join(err, out.Close()))
	file, err := backup.Open(path)
	testutil.Must(t, err)
	defer func() { _ = file.Close() }()
	restored := connect(t)
	testutil.Must(t, file.Restore(ctx, restored, func(backup.Progress) {}))
	if _, got := load(restored); got[0].Since.UnixMilli() != 5*day {
		t.Errorf("after an edit and a restore: got %+v, want history since day 5", got)
	}
}

// Deleting a condition drops the events that an import gave it, even if it is added again.
func TestImportClaimsNothingForARecreatedCondition(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), connect(t)
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	store := func(event string) *History {
		_, err := conn.Definitions().Apply(ctx, parse(t, "audience: a\nwhen: {within: lifetime, event: "+event+"}"), bus.ApplyOptions{})
		testutil.Must(t, err)
		h, err := Load(ctx, conn)
		testutil.Must(t, err)
		return h
	}
	planned := store("A")
	store("B")
	store("A")
	l := planned.Rules().Lookbacks()[0]
	testutil.Must(t, planned.RecordImport(ctx, conn, &Import{Covers: []Imported{{l.ID, l.Events[0], Always}}}))
	if got := store("A").Conditions(time.Now(), "a"); len(got) != 1 || got[0].Complete {
		t.Errorf("got %+v, want an incomplete history", got)
	}
}

// TestInterimRevision deletes one audience while an edit of another is pending. The edited condition keeps what
// it inherits, although the interim revision lacks it.
func TestInterimRevision(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), connect(t)
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	d := conn.Definitions()
	_, err = d.Apply(ctx, parse(t, "audience: a\nwhen: {event: A, within: 7d}\n---\naudience: b\nwhen: {event: B}"), bus.ApplyOptions{})
	testutil.Must(t, err)
	_, err = conn.Records("after").Swap(ctx, "0", []byte("1"), 0) // as a node does before it appends the revision
	testutil.Must(t, err)
	_, err = d.Apply(ctx, parse(t, "audience: a\nwhen: {event: A, within: 9d}"), bus.ApplyOptions{})
	testutil.Must(t, err)
	before, err := Load(ctx, conn)
	testutil.Must(t, err)
	stop, err := d.Delete(ctx, "b")
	testutil.Must(t, err)
	after, err := Load(ctx, conn)
	testutil.Must(t, err)
	if !stop.Ahead || after.Rules().Revision() != 4 || !reflect.DeepEqual(after.record.Conditions, before.record.Conditions) {
		t.Errorf("ahead %t, revision %d: the coverage is %+v, want %+v", stop.Ahead, after.Rules().Revision(), after.record.Conditions, before.record.Conditions)
	}
}

func TestCancelledEditKeepsImportedHistory(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), connect(t)
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, errors.Join(err, NoteRetention(ctx, conn, 0)))
	store := func(event string) *History {
		_, err := conn.Definitions().Apply(ctx, parse(t, "audience: a\nwhen: {within: lifetime, event: "+event+"}"), bus.ApplyOptions{})
		testutil.Must(t, err)
		h, err := Load(ctx, conn)
		testutil.Must(t, err)
		return h
	}
	active := store("A")
	_, err = conn.Records("after").Swap(ctx, "0", []byte("1"), 0) // as a node does before it appends the revision
	testutil.Must(t, err)
	l := active.Rules().Lookbacks()[0]
	testutil.Must(t, active.RecordImport(ctx, conn, &Import{Covers: []Imported{{l.ID, l.Events[0], Always}}}))
	testutil.Must(t, store("B").Save(ctx, conn))
	if got := store("A").Conditions(time.Now(), "a"); len(got) != 1 || !got[0].Complete {
		t.Errorf("got %+v, want a complete history", got)
	}
}
