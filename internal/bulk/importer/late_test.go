package importer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// onDevice gives an order of the user u to the anonymous id d.
func onDevice(line string) string {
	return strings.Replace(line, `"userId":"u"`, `"anonymousId":"d"`, 1)
}

// reported sends events, and returns how many are listed as possible copies of imported ones.
func (o *offline) reported(at int64, lines ...string) (n int) {
	o.t.Helper()
	for _, line := range lines {
		var rejection *membership.Rejection
		err := o.run.Apply(o.next(dryrun.Message{Kind: rules.EventInput, At: at, Body: []byte(line)}))
		if errors.As(err, &rejection) && rejection.Reason == membership.ReasonImportOverlap {
			n++
		} else {
			testutil.Must(o.t, err)
		}
	}
	return n
}

// orderHistory returns n orders of 1, a minute apart, the newest first.
func orderHistory(n int, newest int64) (lines []string) {
	for i := range int64(n) {
		lines = append(lines, buy(fmt.Sprint("o", i), newest-i*minute, 1))
	}
	return lines
}

func TestEventSentAfterItsImportCountsOnce(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	signIn, one := identify("d", "u", cutoff), buy("m", past, 1)
	for name, c := range map[string]struct {
		before, source, after []string
		want                  float64
	}{
		"the same":                 {source: []string{one}, after: []string{one}, want: 1},
		"another time":             {source: []string{one}, after: []string{buy("m", past+hour, 1)}, want: 1},
		"on time":                  {source: []string{one}, after: []string{buy("m", cutoff+hour, 1)}, want: 1},
		"rounded":                  {source: []string{one}, after: []string{buy("n", past-300, 1)}, want: 1},
		"two of a second":          {source: []string{one}, after: []string{buy("n", past+300, 1), buy("o", past+700, 2)}, want: 3},
		"another event":            {source: []string{one}, after: []string{buy("n", past+hour, 2)}, want: 3},
		"anonymous, merged later":  {source: []string{one}, after: []string{onDevice(one), onDevice(buy("n", past+hour, 2)), signIn}, want: 3},
		"anonymous, merged before": {before: []string{signIn}, source: []string{one}, after: []string{onDevice(buy("", past+700, 1))}, want: 1},
		"anonymous, another time":  {before: []string{signIn}, source: []string{one}, after: []string{onDevice(buy("m", past+hour, 1))}, want: 1},
		"assigned by the source":   {source: []string{onDevice(one), identify("d", "u", past+1)}, after: []string{onDevice(one), signIn}, want: 1},
		"both anonymous":           {before: []string{signIn}, source: []string{onDevice(one)}, after: []string{onDevice(buy("m", past+hour, 1))}, want: 1},
		"dated after the merge":    {before: []string{signIn}, source: []string{onDevice(one)}, after: []string{onDevice(buy("m", cutoff+hour, 1))}, want: 1},
		"imported anonymous":       {before: []string{signIn}, source: []string{onDevice(one)}, after: []string{buy("m", past+hour, 1)}, want: 1},
		"imported, merged, sent":   {source: []string{onDevice(one)}, after: []string{signIn, buy("m", past+hour, 1)}, want: 1},
		"imported, sent, merged":   {source: []string{onDevice(one)}, after: []string{one, signIn}, want: 1},
	} {
		for _, others := range []int{0, 600} { // with which the lifetime sum adds up
			t.Run(fmt.Sprint(name, ", ", others), func(t *testing.T) {
				t.Parallel()
				o, source := newOffline(t, compile(t, 1, spent+recent)), orderHistory(others, past-day)
				for i := range source {
					if !strings.Contains(c.source[0], "userId") {
						source[i] = onDevice(source[i])
					}
				}
				source = append(source, c.source...)
				expect := func(step string) {
					t.Helper()
					t.Log(step)
					for _, attribute := range []string{"spent", "recent"} {
						o.expect("u", attribute, c.want+float64(others))
						o.expect("d", attribute, 0)
					}
				}
				n := o.reported(cutoff, c.before...)
				o.load(cutoff, source)
				if n += o.reported(cutoff+hour, c.after...); n > 0 {
					t.Errorf("%d events were reported", n)
				}
				expect("sent")
				o.edit(cutoff+2*hour, spent+strings.Replace(recent, "30d", "31d", 1))
				expect("backfilled")
				o.purged = len(o.log)
				o.load(cutoff+3*hour, source)
				expect("imported again")
			})
		}
	}
}

func TestOtherEventsAmongManyImportedOnesCount(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	o, lines := newOffline(t, compile(t, 1, spent+recent)), orderHistory(2000, past)
	o.load(cutoff, lines)
	o.send(cutoff+1, buy("late", past-1000*minute+30*second, 10_000))
	o.load(cutoff+2, []string{buy("missed", past-1500*minute+30*second, 100_000)})
	o.load(cutoff+3, lines)
	o.expect("u", "spent", 112_000)
	o.expect("u", "recent", 112_000)
}

// Where a user's state cannot tell whether two events are the same, the message is listed.
func TestUndecidedCopiesAreReported(t *testing.T) {
	t.Parallel()
	const past = cutoff - 3*day + 7*second
	signIn, many := identify("d", "u", cutoff), orderHistory(100, past)
	var anonymous []string
	for _, line := range many {
		anonymous = append(anonymous, onDevice(strings.Replace(line, `"messageId":"o`, `"messageId":"other`, 1)))
	}
	for name, c := range map[string]struct{ source, after []string }{
		"unmerged, another time": {many[:1], []string{onDevice(buy("o0", past+hour, 1)), signIn}},
		"the reverse":            {[]string{onDevice(many[0])}, []string{buy("o0", past+hour, 1), signIn}},
		"unmerged, added up":     {many, append(anonymous, signIn)},
	} {
		o := newOffline(t, compile(t, 1, spent))
		o.load(cutoff, c.source)
		if n := o.reported(cutoff+hour, c.after...); n != 1 {
			t.Errorf("%s: %d reports", name, n)
		}
	}
}

func TestEventOlderThanTheLedgerIsRejected(t *testing.T) {
	t.Parallel()
	const past, n = cutoff - 3*day + 7*second, rules.ImportedMax + 1000
	o, lines := newOffline(t, compile(t, 1, spent)), orderHistory(n, past)
	o.load(cutoff, lines)
	if got := o.reported(cutoff, lines[0], lines[rules.ImportedMax-1], lines[rules.ImportedMax], lines[n-1]); got != 2 {
		t.Errorf("%d rejections, want 2", got)
	}
	o.load(cutoff, lines[n-2000:])
	o.expect("u", "spent", n)
}

// Past events count once, whether they are imported, sent live afterwards, or both, and under either id.
func TestLiveAfterImportEqualsAllLive(t *testing.T) {
	t.Parallel()
	compared := uint64(0)
	for seed := range *seeds / 2 {
		r := rand.New(rand.NewPCG(seed, 32))
		definitions := randomDefinitions(r)
		set := compile(t, 1, definitions)
		live, imported := newOffline(t, set), newOffline(t, set)
		var source, late []string
		for _, e := range randomTraffic(r) {
			if e.at >= cutoff || !strings.Contains(e.line, "messageId") {
				continue
			}
			live.send(e.at, e.line)
			if r.IntN(10) == 0 {
				late = append(late, e.line)
				continue
			}
			switch source = append(source, e.line); r.IntN(8) {
			case 0:
				late = append(late, strings.Replace(e.line, membership.FormatTime(e.at), membership.FormatTime(e.at-r.Int64N(day)), 1))
			case 1:
				late = append(late, strings.NewReplacer(`"userId":"u`, `"anonymousId":"d`, `"anonymousId":"d`, `"userId":"u`).Replace(e.line))
			}
		}
		for user := range 3 {
			signIn := identify(fmt.Sprint("d", user), fmt.Sprint("u", user), cutoff)
			live.send(cutoff, signIn)
			late = append(late, signIn)
		}
		r.Shuffle(len(late), func(i, j int) { late[i], late[j] = late[j], late[i] })
		imported.load(cutoff, source)
		if imported.reported(cutoff, late...) == 0 {
			imported.expectEqual(live, cutoff, fmt.Sprintf("seed %d\n%s", seed, definitions))
			compared++
		}
	}
	if compared < *seeds/4 {
		t.Errorf("only %d seeds had no report", compared)
	}
}
