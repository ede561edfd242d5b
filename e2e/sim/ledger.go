package sim

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Among the events are marks, each with a name of its own and an audience of all
// who have it. Wherever keys hand their past on, a mark must be somebody's, one
// person's and the right one's, and counted once: the registers are the ledger.

// markersMax is how many marks a run has.
const markersMax = 40

// drawMarker draws the next mark.
func (w *world) drawMarker() generate.Message {
	users := w.traffic.Users()
	key := users[w.source.IntN(len(users))]
	name := markerName(len(w.markers) + 1)
	doc := map[string]any{"type": "track", "userId": key, "event": name, "messageId": name}
	w.stamp(doc)
	m := message(key, doc)
	w.markers = append(w.markers, marker{key: membership.UserKey(key), payload: string(m.Payload), drawn: w.now})
	if w.chance(25) {
		w.retries = append(w.retries, m) // it comes again, much later maybe
	}
	return m
}

// marker is an event that no other is like.
type marker struct {
	key     membership.UserKey
	payload string
	at      int64 // when it happened
	drawn   int64 // Unix nanoseconds
	stale   bool  // it came when its key may have been forgotten, with its links and messageIds
	stored  bool
	first   int64 // when it was stored first, Unix nanoseconds
	again   bool  // it came again so late that an edit may count it twice, see rules.Margin
	counts  bool  // its audience was known where it was stored first
	logged  int64 // log time of the message by which it counted
	// retries are the event times of duplicates logged over [rules.Margin] later. Without a
	// timestamp, that is a duplicate's own log time.
	retries []int64
}

// noteMarker notes that a message was stored, if it is a mark.
func (w *world) noteMarker(p int, m *generate.Message) {
	i := slices.IndexFunc(w.markers, func(k marker) bool { return k.payload == string(m.Payload) })
	if i < 0 || partitionOf(m.Key) != p {
		return
	}
	if w.now-w.markers[i].drawn > int64(idleRetention)/2*millisecond {
		w.markers[i].stale = true
	}
	if w.markers[i].stored {
		w.markers[i].again = w.markers[i].again || w.now-w.markers[i].first > (int64(rules.Margin(logRetention))-clockStepMax)*millisecond
		return
	}
	w.markers[i].stored, w.markers[i].first = true, w.now
	for _, m := range w.fullLog(p) {
		if m.Kind == partition.RulesMessage {
			revision, _ := partition.DecodeRules(m.Payload)
			w.markers[i].counts = w.markers[i].counts || revision >= knownFrom(i)
		}
	}
}

func markerName(n int) string { return fmt.Sprintf("mark-%d", n) }

// knownFrom is the revision with which the audiences of the n-th mark come.
func knownFrom(n int) uint64 { return uint64(1 + n%2) }

// ledgerAudiences are the audiences of the marks at a revision: who has one, and who has it
// twice. Every other window is edited with each revision, and still holds everything.
func ledgerAudiences(revision uint64) []audience.Versioned {
	var out []audience.Versioned
	for n := range markersMax {
		if revision < knownFrom(n) {
			continue
		}
		name := markerName(n + 1)
		within := audience.Window{Lifetime: true}
		if n%4 < 2 {
			within = audience.Window{Last: audience.DurationMax - audience.Millis(revision)}
		}
		for times, key := range []string{name, "twice-" + name} {
			out = append(out, audience.Versioned{Version: 1, Definition: &audience.Definition{
				Audience: membership.AudienceKey(key),
				When: &audience.Count{
					Match:  audience.Match{Call: audience.Track, Names: []string{name}},
					Count:  []audience.Operator{{Op: audience.OpGte, Operand: float64(times + 1)}},
					Within: within,
				},
			}})
		}
	}
	return out
}

// linkModel is who signed in as whom, by the calls alone.
type linkModel struct {
	calls     []linkCall
	counted   map[string]uint64            // the message by which a messageId counted last, by key
	last      map[membership.UserKey]int64 // instant, or rank, of the last link that a key had to do with
	reordered map[membership.UserKey]bool  // who had to do with links that overtook each other, or with what was recalled too late
	// expiredAt is when a key came back last that had been forgotten, with its links, and anew has
	// the messages by which one did.
	expiredAt   map[membership.UserKey]int64
	recreatedBy map[membership.UserKey][]uint64
}

// linkCall is one by which a key signed in.
type linkCall struct {
	key, user membership.UserKey
	at        int64 // when it happened
	renames   bool  // the key was the previousId of an alias call
}

// noteCall writes a call down that signs a key in, when it comes first, or again after its key
// had been forgotten.
func (t *reference) noteCall(m *partition.Message) {
	e, err := t.current.DecodeEvent(m.Payload, m.Encoding)
	if m.Kind != partition.EventMessage || err != nil || e.MessageID == "" {
		return
	}
	b, name := &t.w.links, string(e.Key)+" "+e.MessageID
	since := b.counted[name]
	duplicate := since > 0 && !slices.ContainsFunc(b.recreatedBy[e.Key], func(seq uint64) bool { return since < seq && seq <= m.Seq })
	logTime := partition.LogTime(t.at, m)
	at := min(partition.Occurred(e.Timestamp, logTime, m), logTime)
	for i := range t.w.markers {
		switch k := &t.w.markers[i]; {
		case markerName(i+1) != e.MessageID:
		case !duplicate:
			k.at, k.logged = at, logTime
		case logTime-k.logged > int64(rules.Margin(logRetention)):
			k.retries = append(k.retries, at)
		}
	}
	if duplicate {
		return
	}
	if _, erased := t.w.removed[logPlace{t.p, m.Seq}]; !erased { // an erased key forgets its messageIds
		b.counted[name] = m.Seq
	}
	ids := []string{e.AnonymousID, e.PreviousID}
	if e.UserID == "" || e.Call != audience.Identify && e.Call != audience.Alias || e.Public { // marks are users'
		return
	}
	for i, id := range ids {
		if id != "" && id != e.UserID && (i == 0 || id != ids[0]) {
			b.calls = append(b.calls, linkCall{membership.UserKey(id), e.Key, at, e.Call == audience.Alias && id == e.PreviousID})
		}
	}
}

// arrived notes in which order a key learns of links. One that comes after a higher rank
// is given a higher one still, as if it had happened then.
func (b *linkModel) arrived(t *rules.Transfer) {
	if t.Kind == rules.AnswerTransfer {
		return
	}
	last, known := b.last[t.To]
	if known && t.Link.At < last && !t.Late {
		b.reordered[t.To] = true
	}
	b.last[t.To] = max(last, t.Link.At, t.Link.Rank)
}

// route tells the way of what a key did at an instant to whom it belongs: along
// the first call after it, and from there along the first that is not before that one.
// Of a circle of one instant the first key by name has it. It is not sure where links have
// overtaken each other or two of one instant lead apart, or where a key may have forgotten
// its link before this came to it.
func (b *linkModel) route(key membership.UserKey, at int64) (way []membership.UserKey, sure bool) {
	sure = true
	instant := 0 // where in the way the calls of the last one's instant begin
	for since := int64(-1); ; {
		way, sure = append(way, key), sure && !b.reordered[key]
		if to, renamed := b.forwarded(key, max(at, since)); renamed && to != "" {
			return append(way, to), sure && !b.reordered[to]
		} else if renamed {
			return way, false
		}
		next, apart := linkCall{at: membership.Never}, false
		for _, c := range b.calls {
			if c.key != key || c.at < max(at, since) || c.at > next.at {
				continue
			}
			if c.at == since && closes(way[instant:], c.user) {
				sure = sure && b.expiredAt[c.user] <= c.at // who forgot its link keeps what comes back
				continue
			}
			apart = c.at == next.at && (apart || c.user != next.user)
			next = c
		}
		if next.at == membership.Never {
			return way, sure
		}
		if next.at > since {
			instant = len(way) - 1
		}
		sure = sure && !apart && (len(way) == 1 || b.expiredAt[key] <= next.at)
		key, since = next.user, next.at
	}
}

// closes reports whether a call leads back to a key on the way, and the last there is the
// first by name of those between.
func closes(way []membership.UserKey, user membership.UserKey) bool {
	i := slices.Index(way, user)
	return i >= 0 && slices.Min(way[i:]) == way[len(way)-1]
}

// checkLedger demands that every mark is one key's, the right one's, and counted
// once. Of marks that were an erased key's, or might have been, nothing is demanded, nor that a
// change of rules finds those from before it that the logs did not promise to keep for it.
func (w *world) checkLedger() []audit.Difference {
	holders := make(map[membership.AudienceKey][]membership.UserKey)
	for _, t := range w.bus.Transitions() {
		held := slices.DeleteFunc(holders[t.Audience], func(key membership.UserKey) bool { return key == t.Key })
		if t.Kind == membership.Entered {
			held = append(held, t.Key)
		}
		holders[t.Audience] = held
	}
	var out []audit.Difference
	for i, m := range w.markers {
		name := markerName(i + 1)
		way, sure := w.links.route(m.key, m.at)
		among := way
		if !sure { // whose it is depends on which link came first
			among = w.links.related(m.key)
		}
		if m.stale || slices.ContainsFunc(among, func(k membership.UserKey) bool { return w.unverifiable[k] || slices.Contains(w.listed, k) }) {
			continue
		}
		w.faults["mark in the ledger"]++
		have, twice := holders[membership.AudienceKey(name)], holders[membership.AudienceKey("twice-"+name)]
		right := way[len(way)-1]
		_, forwarded := w.links.forwarded(m.key, m.at) // a change may overtake the link that forwards it
		missable := !m.counts && (!sure || len(way) > 2 || w.links.renamed(right, m.at) || forwarded || !w.retainedForBackfill(i))
		// A backfill that misses the original still counts a late retry (change.backfill).
		lacks := missable && !slices.Contains(have, right) && w.links.retriesExplain(&m, have)
		once := len(have) == 1 || len(have) > 1 && m.again // whoever has the repetition
		if !once && !lacks || len(twice) > 0 && !m.again || sure && !lacks && !slices.Contains(have, right) {
			out = append(out, audit.Difference{Kind: audit.Wrong, Register: name, Detail: fmt.Sprintf("of %q: had by %q, twice by %q, belongs to %q (%t)", m.key, have, twice, right, sure)})
		}
		if sure && right != m.key {
			w.faults["mark handed on to the right one"]++
			if !m.counts && !lacks {
				w.faults["mark found in another log by a change of rules"]++
			}
		}
	}
	return out
}

// retriesExplain reports whether each holder of a mark may own a late retry of it, and the
// retries suffice for all holders.
func (b *linkModel) retriesExplain(m *marker, holders []membership.UserKey) bool {
	for _, holder := range holders {
		owns := func(at int64) bool {
			way, sure := b.route(m.key, at)
			return way[len(way)-1] == holder || !sure && slices.Contains(b.related(m.key), holder)
		}
		if !slices.ContainsFunc(m.retries, owns) {
			return false
		}
	}
	return len(holders) <= len(m.retries)
}

// retainedForBackfill reports whether the logs promised to keep a mark for the change of rules by which
// its audience came. That finds it then, also if it was somebody's who signed in, but not of
// who was renamed since.
func (w *world) retainedForBackfill(n int) bool {
	since := membership.Never
	for p := range partitions {
		for _, m := range w.fullLog(p) {
			if m.Kind != partition.RulesMessage {
				continue
			}
			if revision, _ := partition.DecodeRules(m.Payload); revision >= knownFrom(n) {
				from := m.Time/millisecond - int64(logRetention) + clockStepMax
				if since == membership.Never || from > since {
					since = from
				}
				break
			}
		}
	}
	return min(w.markers[n].at, w.markers[n].first/millisecond) > since
}

// renamed reports whether a key signed in as another at an instant or since.
func (b *linkModel) renamed(key membership.UserKey, since int64) bool {
	return slices.ContainsFunc(b.calls, func(c linkCall) bool { return c.key == key && c.at >= since })
}

// related returns all keys that a key has to do with by sign-ins, itself among
// them.
func (b *linkModel) related(key membership.UserKey) []membership.UserKey {
	out := []membership.UserKey{key}
	for i := 0; i < len(out); i++ {
		for _, c := range b.calls {
			for _, pair := range [][2]membership.UserKey{{c.key, c.user}, {c.user, c.key}} {
				if pair[0] == out[i] && !slices.Contains(out, pair[1]) {
					out = append(out, pair[1])
				}
			}
		}
	}
	return out
}
