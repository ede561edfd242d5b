package partition

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ruleSetOf compiles one audience with the given condition, or none.
func ruleSetOf(t *testing.T, revision uint64, when string) *rules.RuleSet {
	t.Helper()
	var defs []audience.Versioned
	if when != "" {
		docs, err := rules.Parse("a.yaml", []byte("audience: a\nwhen: "+when))
		if err != nil {
			t.Fatal(err)
		}
		defs = []audience.Versioned{{Definition: docs[0], Version: 1}}
	}
	set, err := rules.Compile(revision, defs)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// TestSparseBackfill reads customers' trait updates and a few events. Customers get a temporary state only if a
// new condition can depend on traits, or if the backfill can revive them.
func TestSparseBackfill(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	everyone := []membership.UserKey{"browser", "buyer", "idle"}
	for _, c := range []struct {
		when          string
		forget        audience.Millis
		stepped, keys []membership.UserKey
	}{
		{"{event: Bought, within: 7d}", 0, everyone[1:2], everyone[1:2]},
		{"{all: [{trait: plan, eq: pro}, {event: Bought, within: 7d}]}", 100 * hour, everyone[1:2], everyone[1:2]},
		{"{event: Bought, within: 7d}", 24 * hour, everyone, everyone},
		{"{held: {trait: plan, eq: pro}, for: 1h}", 0, everyone, everyone},
	} {
		set := ruleSetOf(t, 1, c.when)
		plan, reach := rules.NewReplay(ruleSetOf(t, 0, ""), set), rules.Reach{Until: 100 * hour, Keep: 72 * hour}
		m := New(Config{Partitions: 1, Forget: c.forget})
		m.backfiller.current = m.backfiller.newBackfill(plan, set, reach)
		log := []Message{{Kind: TraitsMessage, Payload: []byte(`{"userId":"invalid","traits":[]}`)}}
		for _, key := range everyone {
			log = append(log, Message{Kind: TraitsMessage, Payload: fmt.Appendf(nil, `{"userId":%q,"traits":{"plan":"pro"}}`, key)})
		}
		log = append(log,
			Message{Kind: EventMessage, Payload: []byte(`{"event":"Looked","anonymousId":"browser"}`)},
			Message{Kind: EventMessage, Payload: []byte(`{"event":"Bought","anonymousId":"buyer"}`)})
		for i := range log {
			log[i].Seq, log[i].Time = uint64(i+1), 99*hour*1e6
			m.backfiller.replayMessage(&log[i], 1)
		}
		replay := session.NewReplay(plan, reach, session.Config{Forget: c.forget})
		var updated []membership.UserKey
		for _, e := range m.out {
			step := e.(ReplayStep)
			if replay.Step(step.Key, step.Input); step.Input.Kind == rules.TraitsInput && step.Input.Traits.UserID == string(step.Key) {
				updated = append(updated, step.Key)
			}
		}
		found := replay.End(100*hour, 99)
		if keys := slices.Sorted(found.Keys()); !slices.Equal(updated, c.stepped) || !slices.Equal(keys, c.keys) {
			t.Errorf("%s, forget %v: trait updates of %v, backfills for %v; want %v, %v", c.when, c.forget, updated, keys, c.stepped, c.keys)
		}
		for _, key := range everyone {
			if has := found.Of(key) != nil; has != slices.Contains(c.keys, key) {
				t.Errorf("%s, forget %v: %s has a backfill: %t", c.when, c.forget, key, has)
			}
		}
	}
}

// TestBackfillSkipsUnrelatedVisitors checks which new conditions let visitors with other events do without a temporary state.
func TestBackfillSkipsUnrelatedVisitors(t *testing.T) {
	t.Parallel()
	for when, skipped := range map[string]bool{
		"{event: Bought, within: 7d}":                       true,
		"{event: Bought}":                                   true,
		"{event: 'Look*', within: 7d}":                      false,
		"{sum: total, of: Bought, within: lifetime, gt: 1}": false,
		"{event: '*', within: 7d}":                          false,
		"{context: device.type, eq: mobile}":                false,
	} {
		set := ruleSetOf(t, 1, when)
		m := New(Config{Partitions: 1})
		r := m.backfiller.newBackfill(rules.NewReplay(ruleSetOf(t, 0, ""), set), set, rules.Reach{Until: 2000})
		m.backfiller.current = r
		read := func(event, messageID, id string, n int) {
			payload := fmt.Appendf(nil, `{"event":%q,%q:"%d","messageId":%q}`, event, id, n, messageID)
			m.backfiller.replayMessage(&Message{Kind: EventMessage, Seq: r.head.Seq + 1, Time: 1e9, Payload: payload}, 1)
		}
		for n := range 100 {
			read("Looked", "a", []string{"userId", "anonymousId"}[n%2], n)
		}
		if got := len(m.out) == 0; got != skipped {
			t.Errorf("%s: all visitors skipped: %t, want %t", when, got, skipped)
		}
		if !skipped {
			continue
		}
		read("Bought", "b", "anonymousId", 50)
		read("Bought", "b", "anonymousId", 51)
		read("Bought", "a", "anonymousId", 53) // a repeated messageId
		replay := session.NewReplay(r.plan, r.reach, session.Config{})
		var users []membership.UserKey
		for _, e := range m.out {
			switch e := e.(type) {
			case ReplaySkipped:
				replay.Skipped(e.Key, e.At, e.MessageIDs)
			case ReplayStep:
				if replay.Step(e.Key, e.Input); e.Input.Kind == rules.TraitsInput {
					users = append(users, e.Key)
				}
			}
		}
		if got := fmt.Sprint(users, slices.Sorted(replay.End(2000, 200).Keys())); got != "[50] [50 51]" {
			t.Errorf("%s: got user ids and backfills %s, want [50] [50 51]", when, got)
		}
	}
}

// TestSuccessorReadsLittle checks that what a key waits for after a takeover does not grow with the number of users.
func TestSuccessorReadsLittle(t *testing.T) {
	t.Parallel()
	const saves, keysPerSave = 100, 1000
	m := New(Config{Partitions: 1})
	damaged := func(name string) { t.Errorf("record %s is damaged", name) }
	first := newBackfillStore(m, 1, rules.Reach{}, damaged)
	var head backfillHead
	stored := map[string][]byte{}
	for n := range saves {
		head.Seq++
		states := []packedState{{storedState: storedState{key: []byte("regular")}, wanted: true}}
		if n < saves/2 {
			states = append(states, packedState{storedState: storedState{key: []byte("lapsed")}, wanted: true})
		}
		for i := range keysPerSave {
			states = append(states, packedState{storedState: storedState{key: fmt.Appendf(nil, "%d-%d", n, i)}, wanted: true})
		}
		for _, record := range first.add(states, &head, n == saves-1) {
			stored[record.Name] = record.Data
		}
		first.onSaved()
	}
	respond := func() (reads int) {
		for _, e := range m.out {
			read := e.(ReadBackfill)
			if size := len(stored[read.Name]); size > 2*pageBytes {
				t.Errorf("size of a record: got %d, want at most %d", size, 2*pageBytes)
			}
			m.backfiller.onResponse(BackfillResponse{ID: read.ID, Data: stored[read.Name]})
		}
		reads, m.out = len(m.out), nil
		return reads
	}
	successor, opened := newBackfillStore(m, 1, rules.Reach{}, damaged), false
	successor.open(&head, func() { opened = true })
	if reads := respond(); reads != 1 || !opened {
		t.Fatalf("got %d reads, opened: %t; want 1, true", reads, opened)
	}
	for _, c := range []struct {
		key        membership.UserKey
		seq, reads int
	}{{"regular", saves, 0}, {"new", 0, 1}, {"7-0", 8, 2}, {"lapsed", saves / 2, 2}, {"0-0", 1, 2}, {"lapsed", saves / 2, 0}} {
		reads, seq := 0, 0
		for successor.awaitIndex(c.key, func() {}) {
			reads += respond()
		}
		if p, _ := successor.locate(c.key); p != nil {
			seq = int(p.seq)
		}
		if seq != c.seq || reads > c.reads {
			t.Errorf("%s: got the page of sequence %d after %d reads, want %d after at most %d", c.key, seq, reads, c.seq, c.reads)
		}
	}
	for successor.unread > 0 {
		successor.loadNextIndex(func() {})
		respond()
	}
	if want := saves*keysPerSave + 2; successor.wanted != want {
		t.Errorf("keys with a result: got %d, want %d", successor.wanted, want)
	}
}

// TestBackfillBehindTheLog checks a backfill that has reached the log's end, but not stepped the live messages since.
func TestBackfillBehindTheLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		source        backfillSource
		ready, reused bool
	}{
		"caught up":      {backfillSource{done: true}, true, true},
		"a few messages": {backfillSource{done: true, live: []Message{{Kind: TickMessage, Seq: 1}}}, false, true},
		"too many":       {backfillSource{done: true, behind: true}, false, false}, // the store may have more
	} {
		set := ruleSetOf(t, 1, "{event: Bought, within: 7d}")
		plan, change := rules.NewReplay(ruleSetOf(t, 0, ""), set), EncodeRules(1, "")
		m := New(Config{Partitions: 1, StoreBackfills: true})
		r := m.backfiller.newBackfill(plan, set, DecodeReach(change, 0))
		r.phase, r.source, m.backfiller.current = readAhead, c.source, r
		ready := m.backfiller.prepare(1)
		m.editor.blocked = &flight{message: Message{Payload: change}}
		m.backfiller.start(plan, set)
		if reused := m.backfiller.current == r; ready != c.ready || reused != c.reused {
			t.Errorf("%s: ready for the change: %t, continued at it: %t; want %t, %t", name, ready, reused, c.ready, c.reused)
		}
	}
}
