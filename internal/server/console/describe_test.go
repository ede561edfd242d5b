package console

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func defined(t *testing.T, when string) *audience.Definition {
	t.Helper()
	parsed, err := rules.Parse("a.yaml", []byte("audience: a\nwhen: "+when+"\n"))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	return parsed[0]
}

func TestInShort(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{all: [{page: Pricing, count: 3, within: 2m, since: Order Completed}, {trait: plan, in: [free, trial]}]}": "who viewed the page Pricing 3 times or more within 2 minutes since the last Order Completed and have a trait plan that is free or trial",
		"{event: Product Added, where: {price: {gte: 49.5}}, count: 2}":                                            "who performed Product Added 2 times or more where price is 49.5 or more in this session",
		"{event: Order Completed, count: 0, within: 30d}":                                                          "who did not perform Order Completed within 30 days",
		"{sequence: [{event: Checkout Started}, {absent: Order Completed, for: 90s}]}":                             "who completed this sequence in this session: Checkout Started then no Order Completed for 1 minute and 30 seconds",
		"{any: [{audience: vip}, {session: duration, gte: 5m}]}":                                                   "who match any of these conditions: are in vip or have a session property duration that is 5 minutes or more",
		"{sum: price, of: Product Added, since: Order Completed, gte: 1000}":                                       "who have a sum of price in Product Added in this session since the last Order Completed that is 1000 or more",
		"{none: [{trait: plan, exists: true}, {audience: vip, is: not_member}]}":                                   "who match none of these conditions: have a trait plan that is present or are not in vip",
		"{trait: cards, some: {type: credit, due: {within_next: 7d}}, count: 2}":                                   "who have a trait cards that has 2 or more rows (where type is credit and due is within the next 7 days)",
		"{trait: cards, some: {}, count: 0}":                                                                       "who have a trait cards that has no row",
		"{trait: born, yearly: true, within_last: 1d, tz: Asia/Tokyo}":                                             "who have a trait born that has an anniversary within the last 1 day in Asia/Tokyo",
		"{page: Home, within: {this: week, tz: {trait: zone}}}":                                                    "who viewed the page Home in this calendar week (the time zone in the trait zone, or else UTC)",
		"{context: app.version, lt: '1.10', version: true}":                                                        "who have a latest context field app.version that is less than 1.10 as a version",
	} {
		if got := summarizeRule(defined(t, when)); got != "Users "+want {
			t.Errorf("%s:\n got %s\nwant Users %s", when, got, want)
		}
	}
}

// TestEveryKindInWords: no kind of condition is left without words, nor an
// operand without its value.
func TestEveryKindInWords(t *testing.T) {
	t.Parallel()
	for _, example := range audience.Examples() {
		got := summarizeRule(defined(t, example))
		if strings.Contains(got, "%!") || strings.Contains(got, "  ") || strings.HasSuffix(got, " ") || strings.Contains(got, "<nil>") {
			t.Errorf("%s: %q", example, got)
		}
		if strings.Contains(got, "match the condition") {
			t.Errorf("%s: got %q, want words of its own in describeLeaf", example, got)
		}
	}
}

func TestGroupsAndFormulasInWords(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{event: Viewed, per: category, count: 3, within: 7d}":                                                    "performed Viewed 3 times or more for one value of category within 7 days",
		"{event: Shared, per: {calendar: week, tz: Asia/Tokyo}, groups: 3}":                                       "performed Shared in each of at least 3 calendar weeks in Asia/Tokyo in this session",
		"{sum: {formula: properties.a * 2.0}, of: Added, per: id, gte: 5, within: 1h}":                            "have a sum of (properties.a * 2.0) in Added within 1 hour that is 5 or more for one value of id",
		"{changed: plan, to: free, within: 7d}":                                                                   "had their trait plan change to a value that is free within 7 days",
		"{all: [{none: [{audience: paid}]}, {audience: keen}]}":                                                   "match none of these conditions (are in paid) and are in keen",
		"{all: [{held: {audience: paid}, for: 1h}, {audience: keen}]}":                                            "have matched this condition continuously for 1 hour (are in paid) and are in keen",
		"{event: Read, within: {session: true, last: 5m}}":                                                        "performed Read in this session, within 5 minutes",
		"{not: {session: events, gte: 1}}":                                                                        "are not in a visit",
		`{sum: {formula: '(event == "Removed" ? -1.0 : 1.0)'}, of: [Added, Removed], per: id, gt: 0, within: 1d}`: "have a product left in their cart, counting Added minus Removed within 1 day",
	} {
		if got := summarizeRule(defined(t, when)); got != "Users who "+want {
			t.Errorf("%s:\n got %s\nwant Users who %s", when, got, want)
		}
	}
}

func TestCartIsDescribedWithTheQuantityOfEachRelease(t *testing.T) {
	t.Parallel()
	for _, quantity := range []string{
		`has(properties.qty) ? double(properties.qty) : 1.0`,
		`properties.?qty.orValue('') in ['', null] ? 1.0 : double(properties.qty)`,
	} {
		when := `{sum: {formula: "(event == \"R\" ? -1.0 : 1.0) * (` + quantity + `)"}, of: [A, R], gt: 0, within: 1d}`
		const want = "Users who have a product left in their cart, counting A minus R within 1 day"
		if got := summarizeRule(defined(t, when)); got != want {
			t.Errorf("%s: got %q, want %q", quantity, got, want)
		}
	}
}

func TestHoursAndDevicesInWords(t *testing.T) {
	t.Parallel()
	const within = "are now within the hours "
	for _, c := range []struct{ when, want string }{
		{"{time: {hour: {gte: 9, lt: 21}, tz: {trait: timezone}}}", within + "from 09:00 to 21:00 (each person’s time zone, or else UTC)"},
		{"{time: {hour: [23, 0, 12], tz: America/New_York}}", within + "from 12:00 to 13:00 or from 23:00 to 01:00 (America/New York time)"},
		{"{time: {hour: {gt: 17}, weekday: [wed, mon, tue]}}", within + "from 18:00 to 24:00 on Monday to Wednesday (UTC)"},
		{"{time: {weekday: [sun, mon, sat]}}", within + "from 00:00 to 24:00 on Monday, Saturday or Sunday (UTC)"},
		{"{last: context.os.name, of: {type: screen}, within: 1d, eq: iOS}", "have an operating system that is iOS on their last screen in the app within 1 day"},
		{"{last: context.os.name, of: {screen: Home}, within: 1d, eq: iOS}", "have a last context.os.name in Home within 1 day that is iOS"},
		{"{page: '*', count: 0}", "did not view any page in this session"},
	} {
		if got := summarizeRule(defined(t, c.when)); got != "Users who "+c.want {
			t.Errorf("%s:\n got %s\nwant Users who %s", c.when, got, c.want)
		}
	}
}
