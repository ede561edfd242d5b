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

// Some events are markers. Each has a unique name, and an audience of the users who have it. Whichever merges
// happen, a marker must belong to exactly one user, the right one, and count once. The membership records of
// those audiences are the ledger.

// markersMax is how many markers a run has.
const markersMax = 40

// drawMarker draws the next marker.
func (w *world) drawMarker() generate.Message {
	users := w.traffic.Users()
	key := users[w.source.IntN(len(users))]
	name := markerName(len(w.markers) + 1)
	doc := map[string]any{"type": "track", "userId": key, "event": name, "messageId": name}
	w.stamp(doc)
	m := message(key, doc)
	w.markers = append(w.markers, marker{key: membership.UserKey(key), payload: string(m.Payload), drawn: w.now})
	if w.chance(25) {
		w.retries = append(w.retries, m) // it is sent again, possibly much later
	}
	return m
}

// marker is an event with a unique name.
type marker struct {
	key     membership.UserKey
	payload string
	at      int64 // event time
	drawn   int64 // Unix nanoseconds
	stale   bool  // it arrived when its key may have expired, with its links and messageIds
	stored  bool
	first   int64 // when it was stored first, Unix nanoseconds
	again   bool  // a duplicate came so late that an edit may count it twice; see rules.Margin
	counts  bool  // its audience was active in the log where it was first stored
	logged  int64 // log time of the message by which it counted
	// retries are the event times of duplicates logged over [rules.Margin] later. Without a
	// timestamp, that is a duplicate's own log time.
	retries []int64
}

// noteMarker records that a message was stored, if it is a marker.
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

// knownFrom returns the revision that adds the audiences of the n-th marker.
func knownFrom(n int) uint64 { return uint64(1 + n%2) }

// ledgerAudiences returns two audiences per marker: the users with it, and those with it twice. With edited,
// half of the windows change in each revision, and still cover the whole run.
func ledgerAudiences(revision uint64, edited bool) []audience.Versioned {
	var out []audience.Versioned
	for n := range markersMax {
		if revision < knownFrom(n) {
			continue
		}
		name := markerName(n + 1)
		within := audience.Window{Lifetime: true}
		if edited && n%4 < 2 {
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

// linkModel derives each event's owner from the merge calls alone.
type linkModel struct {
	calls     []linkCall
	counted   map[string]uint64            // by key and messageId, the sequence at which it last counted
	last      map[membership.UserKey]int64 // instant or rank of each key's latest link
	reordered map[membership.UserKey]bool  // keys that received links out of order, or a remote backfill too late
	// expiredAt is when each key last came back after it had expired, with its links. recreatedBy has the
	// sequences of the messages that brought it back.
	expiredAt   map[membership.UserKey]int64
	recreatedBy map[membership.UserKey][]uint64
}

// linkCall is a call that merges key into user.
type linkCall struct {
	key, user membership.UserKey
	at        int64 // event time
	renames   bool  // the key was the previousId of an alias call
}

// noteCall records a merge call. It skips a duplicate, unless the key has expired since the original.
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
	if _, erased := t.w.removed[logPlace{t.p, m.Seq}]; !erased { // an erasure drops the key's messageIds
		b.counted[name] = m.Seq
	}
	ids := []string{e.AnonymousID, e.PreviousID}
	if e.UserID == "" || e.Call != audience.Identify && e.Call != audience.Alias || e.Public { // markers have a userId, which a public key cannot merge
		return
	}
	for i, id := range ids {
		if id != "" && id != e.UserID && (i == 0 || id != ids[0]) {
			b.calls = append(b.calls, linkCall{membership.UserKey(id), e.Key, at, e.Call == audience.Alias && id == e.PreviousID})
		}
	}
}

// arrived records the order in which a key receives links. One that follows a higher rank gets a higher rank
// still, as if it had happened then.
func (b *linkModel) arrived(t *rules.Transfer) {
	if t.Kind != rules.LinkTransfer && t.Kind != rules.HistoryTransfer {
		return
	}
	last, known := b.last[t.To]
	if known && t.Link.At < last && !t.Late {
		b.reordered[t.To] = true
	}
	b.last[t.To] = max(last, t.Link.At, t.Link.Rank)
}

// route returns the keys through which a key's event of an instant reaches its owner. It follows the first
// call after the event, then the first that is not before that call, and so on. In a cycle of one instant,
// the key that sorts first keeps the event. sure is false if links arrived out of order, if two of one
// instant diverge, or if a key may have expired with its link before the event reached it.
func (b *linkModel) route(key membership.UserKey, at int64) (way []membership.UserKey, sure bool) {
	sure = true
	instant := 0 // index in way where the calls of the latest instant begin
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
				sure = sure && b.expiredAt[c.user] <= c.at // a key that expired with its link keeps an event that returns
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

// closes reports whether a call leads back to a key on the route, and the route's last key sorts first in
// that cycle.
func closes(way []membership.UserKey, user membership.UserKey) bool {
	i := slices.Index(way, user)
	return i >= 0 && slices.Min(way[i:]) == way[len(way)-1]
}

// checkLedger checks that every marker belongs to exactly one key, the right one, and counts once. It skips
// markers that may have belonged to an erased key. A backfill need not find those beyond the log's retention.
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
		if !sure { // the owner depends on which link arrived first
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
		once := len(have) == 1 || len(have) > 1 && m.again // another key may hold the duplicate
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

// retriesExplain reports whether each holder of a marker may own a late retry of it, and the retries suffice
// for all holders.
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

// retainedForBackfill reports whether a marker was within the logs' retention at the rule change that added
// its audience. The backfill must then find it, even after a merge, unless its user was renamed since.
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

// renamed reports whether a key was merged into another at or after an instant.
func (b *linkModel) renamed(key membership.UserKey, since int64) bool {
	return slices.ContainsFunc(b.calls, func(c linkCall) bool { return c.key == key && c.at >= since })
}

// related returns the keys that merges connect with a key, including itself.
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

// forwarded reports whether a key was renamed before an instant, and so forwards the events of that instant.
// The recipient is empty if it depends on the order in which links arrive: the key or its new id was merged
// again, the key became a current id again, or it expired.
func (b *linkModel) forwarded(key membership.UserKey, at int64) (to membership.UserKey, renamed bool) {
	i := slices.IndexFunc(b.calls, func(c linkCall) bool { return c.renames && c.key == key && c.at < at })
	if i < 0 {
		return "", false
	}
	rename := b.calls[i]
	interferes := func(c linkCall) bool {
		return c != rename && (c.key == key || c.key == rename.user || c.renames && c.user == key && c.at > rename.at)
	}
	if b.expiredAt[key] > rename.at || slices.ContainsFunc(b.calls, interferes) {
		return "", true
	}
	return rename.user, true
}
