package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The users of these properties, and their ids before a merge.
const (
	ada, bob       = "ada", "bob"
	browser, guest = "browser", "guest-1"
)

// ids are those that a message carries.
type ids struct{ userID, anonymousID, previousID string }

// fields decodes a message.
func fields(m generate.Message) (doc map[string]any) {
	var err error
	if m.Encoding == membership.MessagePack {
		err = msgpack.Unmarshal(m.Payload, &doc)
	} else {
		d := json.NewDecoder(bytes.NewReader(m.Payload))
		d.UseNumber()
		err = d.Decode(&doc)
	}
	if err != nil {
		panic(fmt.Sprintf("sim: %q: %v", m.Payload, err))
	}
	return doc
}

// withIDs returns a message with other ids.
func withIDs(m generate.Message, as ids) audit.Message {
	doc := fields(m)
	for name, id := range map[string]string{"userId": as.userID, "anonymousId": as.anonymousID, "previousId": as.previousID} {
		if delete(doc, name); id != "" {
			doc[name] = id
		}
	}
	payload, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Sprintf("sim: %v: %v", doc, err))
	}
	return audit.Message{Kind: m.Kind, Payload: payload}
}

// hasTwoIDs reports whether a message carries two ids.
func hasTwoIDs(m *audit.Message) bool {
	has := func(name string) bool { return bytes.Contains(m.Payload, []byte(name)) }
	return has("userId") && (has("anonymousId") || has("previousId"))
}

// mergeCall returns an identify or alias call, without ids.
func mergeCall(word string, traits map[string]any) generate.Message {
	payload, err := json.Marshal(map[string]any{"type": word, "traits": traits})
	if err != nil {
		panic(fmt.Sprintf("sim: %v: %v", traits, err))
	}
	return generate.Message{Kind: subject.KindEvents, Payload: payload}
}

// twoLogs builds two logs with the same messages under different ids.
type twoLogs struct {
	one, other *differentialCase
	source     *generate.Source
	traffic    *generate.Traffic
	gapMax     int64
	// steady makes each id pause for longer than the session timeout, but never all of them together. They
	// repeat a few messages.
	steady bool
	drawn  []generate.Message
}

func newTwoLogs(seed uint64, change func(d *audience.Definition)) *twoLogs {
	one, source := newPropertyCase(seed, change)
	other := *one
	ls := &twoLogs{one: one, other: &other, source: source, traffic: source.Traffic(1)}
	ls.traffic.Spread = generate.Punctual
	ls.gapMax = int64(80*60*1000) >> source.IntN(12)
	ls.steady = source.IntN(4) == 0
	return ls
}

// add adds a message to both logs.
func (ls *twoLogs) add(m generate.Message, one, other ids) {
	for c, as := range map[*differentialCase]ids{ls.one: one, ls.other: other} {
		c.now = ls.one.now
		message := withIDs(m, as)
		message.Seq, message.Time = uint64(len(c.log)+1), c.now*1_000_000
		c.log = append(c.log, message)
	}
}

// next advances time and draws a message that is not an empty trait update.
func (ls *twoLogs) next() generate.Message {
	ls.pass()
	if ls.steady && len(ls.drawn) > 2 {
		return ls.again(ls.drawn[ls.source.IntN(len(ls.drawn))])
	}
	for {
		m := ls.traffic.Next(ls.one.now)
		if m.Kind != subject.KindTraits || !bytes.Contains(withIDs(m, ids{}).Payload, []byte(`"traits":{}`)) {
			ls.drawn = append(ls.drawn, m)
			return m
		}
	}
}

// again returns a copy of a message with the current time and no messageId.
func (ls *twoLogs) again(m generate.Message) generate.Message {
	doc := fields(m)
	delete(doc, "messageId")
	doc["timestamp"] = membership.FormatTime(ls.one.now)
	payload, err := json.Marshal(doc)
	if err != nil {
		panic(fmt.Sprintf("sim: %v: %v", doc, err))
	}
	return generate.Message{Kind: m.Kind, Payload: payload}
}

func (ls *twoLogs) pass() {
	if ls.steady {
		ls.one.now += int64(ls.source.IntN(30 * 60 * 1000))
		return
	}
	ls.one.now += 1 + ls.source.Gap()%ls.gapMax
}

// longSessionAudiences are audiences that detect a missing part of a long session.
const longSessionAudiences = `[
{audience: z-3, when: {event: "*", count: {eq: 3}}}, {audience: z-6, when: {event: "*", count: 6}}, {audience: z-9, when: {event: "*", count: 9}},
{audience: z-sum, when: {sum: price, of: "*", gte: 35}}, {audience: z-first, when: {first: price, of: "*", gte: 10}},
{audience: z-distinct, when: {distinct: price, of: "*", gte: 2}}, {audience: z-sequence, when: {sequence: [{event: "*"}, {event: "*"}, {event: "*"}, {event: "*"}]}},
{audience: z-events, when: {session: events, gte: 8}}, {audience: z-pages, when: {session: pages, gte: 3}}, {audience: z-number, when: {session: number, eq: 1}},
{audience: z-entry, when: {session: entry.page, exists: true}}, {audience: z-source, when: {session: campaign.source, exists: true}}, {audience: z-age, when: {session: age, gte: 3h}}
]`

// drawMerges draws ada's messages. In one log some come from a device on which she is always identified, and
// others from one on which she is anonymous at first or has older ids. In the other log she is ada
// throughout.
func drawMerges(seed uint64, change func(d *audience.Definition)) *twoLogs {
	ls := newTwoLogs(seed, change)
	always := ids{userID: ada}
	before := []ids{{anonymousID: browser}, {anonymousID: browser}, {userID: guest}, {anonymousID: guest}, always}[:2+ls.source.IntN(4)]
	second := ls.source.IntN(3)
	if ls.steady {
		second = 1
		defs, err := audience.Parse("whole", []byte(longSessionAudiences))
		if err != nil {
			panic(fmt.Sprintf("sim: %v", err))
		}
		for _, d := range defs {
			ls.one.revisions[1] = append(ls.one.revisions[1], audience.Versioned{Definition: d, Version: 1})
		}
	}
	link := func() {
		calls := []ids{{userID: guest, anonymousID: browser}, {userID: ada, previousID: guest}, {userID: ada, anonymousID: browser}}
		atOnce := ls.source.IntN(3) == 0 // in either order
		if atOnce && ls.source.IntN(2) == 0 {
			calls[0], calls[1] = calls[1], calls[0]
		}
		ls.pass()
		for i, as := range calls {
			if i > 0 && !atOnce {
				ls.pass()
			}
			ls.add(mergeCall([]string{"alias", "identify"}[ls.source.IntN(2)], nil), always, as)
		}
	}
	for range 3 + ls.source.IntN(25) {
		as := before[ls.source.IntN(len(before))]
		if ls.source.IntN(3) < second {
			as = always
		}
		if ls.add(ls.next(), always, as); !ls.steady && ls.source.IntN(12) == 0 {
			link()
		}
	}
	link()
	for range ls.source.IntN(10) {
		ls.add(ls.next(), always, always)
	}
	return ls
}

// ofPeople keeps the lines about ada and bob.
func ofPeople(lines []string) []string {
	var out []string
	for _, line := range lines {
		if strings.HasPrefix(line, ada+" ") || strings.HasPrefix(line, bob+" ") {
			out = append(out, line)
		}
	}
	return out
}

// TestPropertySigningIn merges a user at any moment, with her earlier messages published in another order. Her
// memberships and all later transitions must be as if she had had one id throughout. The audiences have no
// lifecycle settings.
func TestPropertySigningIn(t *testing.T) {
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		ls := drawMerges(seed, func(d *audience.Definition) {
			*d = audience.Definition{Audience: d.Audience, When: rewritten(d.When, withoutHeld), Everyone: true}
		})
		one, other = ls.one, ls.other
		if ls.source.IntN(2) == 0 {
			other = other.delayed(ls.source)
		}
		endBoth(one, other, other.log[len(other.log)-1].Time/1_000_000)
		endBoth(one, other, one.now+24*60*60*1000)
		return one, other
	}, func(c *differentialCase, ts []membership.Published) []string {
		there := c.log[len(c.log)-2].Time / 1_000_000
		lines := membersAt(ts, there)
		for i := range ts {
			if p := &ts[i]; p.Position.At > there {
				lines = append(lines, fmt.Sprintf("%s %s %s %s", p.Key, p.Audience, p.Kind, membership.FormatTime(p.Position.At)))
			}
		}
		return ofPeople(lines)
	})
}

// TestPropertySigningInAndLifecycle merges a user at any moment. Once every lifecycle has run out, her memberships
// must be as if she had had one id throughout.
func TestPropertySigningInAndLifecycle(t *testing.T) {
	const settled = 10 * 24 * 60 * 60 * 1000
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		ls := drawMerges(seed, func(d *audience.Definition) {
			d.MaxEntries = nil
			d.When = rewritten(d.When, withoutClock)
		})
		endBoth(ls.one, ls.other, ls.one.now+settled)
		return ls.one, ls.other
	}, func(c *differentialCase, ts []membership.Published) []string { return ofPeople(membersAt(ts, c.now)) })
}

// TestPropertyKiosk merges one anonymous id into two users in turn. Their transitions, and the id's, must be as if
// each had had an anonymous id of their own.
func TestPropertyKiosk(t *testing.T) {
	const second = "second"
	checkProperty(t, func(seed uint64) (one, other *differentialCase) {
		ls := newTwoLogs(seed, func(d *audience.Definition) { d.When = rewritten(d.When, withoutBucket) })
		for _, person := range []struct{ name, device string }{{ada, browser}, {bob, second}} {
			for range 1 + ls.source.IntN(12) {
				as := ids{userID: person.name}
				if ls.source.IntN(3) > 0 {
					ls.add(ls.next(), ids{anonymousID: person.device}, ids{anonymousID: browser})
				} else {
					ls.add(ls.next(), as, as)
				}
			}
			ls.pass()
			ls.add(mergeCall("identify", nil), ids{userID: person.name, anonymousID: person.device}, ids{userID: person.name, anonymousID: browser})
		}
		endBoth(ls.one, ls.other, ls.one.now+24*60*60*1000)
		return ls.one, ls.other
	}, func(_ *differentialCase, ts []membership.Published) []string {
		var out []string
		for i := range ts {
			p := &ts[i]
			out = append(out, fmt.Sprintf("%s %s %s at %s by %s, session %q", strings.Replace(string(p.Key), second, browser, 1),
				p.Audience, p.Kind, p.Position, p.Cause, p.SessionID))
		}
		return out
	})
}

// TestBusyKiosk merges one id into more users than it keeps links for. A late event goes to its owner at the
// event time, or stays with the id if that link was dropped. It never goes to the next user, even after so
// many events that it survives only in a total.
func TestBusyKiosk(t *testing.T) {
	const minute = 60_000
	defs, err := audience.Parse("kiosk", []byte(`[{audience: cart, when: {event: Added, within: lifetime}},
{audience: early, when: {event: Early, within: lifetime}}, {audience: late, when: {event: Late, within: lifetime}},
{audience: dear, when: {sum: price, of: Bought, within: lifetime, gte: 1000}}, {audience: cheap, when: {sum: price, of: Bought, within: lifetime, eq: 100}},
{audience: began, when: {first: price, of: Bought, within: lifetime, eq: 1}}]`))
	if err != nil {
		t.Fatal(err)
	}
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	source := generate.New(0, 0)
	c.change(source, 1, versioned)
	say := func(at int64, format string, args ...any) {
		body := fmt.Sprintf(format, args...) + fmt.Sprintf(`,"anonymousId":"browser","timestamp":%d}`, start+at*minute)
		c.now += minute
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte(body)})
	}
	want := []string{"browser is in early", "user-30 is in late"}
	for user := range int64(42) {
		if user == 41 {
			say(2*4+1, `{"event":"Early"`)
			say(2*30+1, `{"event":"Late"`)
		}
		say(2*user+1, `{"event":"Added"`)
		say(2*user+2, `{"type":"identify","userId":"user-%d"`, user)
		want = append(want, fmt.Sprintf("user-%d is in cart", user))
	}
	say(2*4+1, `{"event":"Bought","properties":{"price":1000}`)
	for n := range 100 {
		if n%20 == 0 {
			c.now += 60 * minute // another session
		}
		say((c.now-start)/minute+1, `{"event":"Bought","properties":{"price":1}`)
	}
	say((c.now-start)/minute+1, `{"type":"identify","userId":"last"`)
	want = append(want, "browser is in dear", "last is in cheap", "last is in began")
	for name, evaluate := range evaluators() {
		ts, err := evaluate(c)
		if err != nil {
			t.Fatal(err)
		}
		if diff := firstDifference(membersAt(ts, c.now), slices.Clone(want)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// withoutBucket has no condition that depends on the key.
func withoutBucket(c audience.Condition) audience.Condition {
	switch c.(type) {
	case *audience.Bucket, *audience.User:
		return &audience.Bucket{Percent: 100}
	}
	return c
}
