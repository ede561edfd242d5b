package audit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// messageIDsMax is how many messageIds a key retains.
const messageIDsMax = 1024

// entry is one event or trait update in a user's history. It keeps its original log position when a merge
// moves it to another key.
type entry struct {
	*body
	o              int64 // event time
	at             int64 // log time
	partition      int
	seq            uint64
	revision       uint64 // of the definitions that were active in its log
	untrustedMerge bool   // a merge by a public key brought it
	confirmed      string // the trait, if the entry is only its value as a server's sign-in has confirmed it
	countOnly      bool   // a state may have reduced its session to a count

	declared declarations // the consents that were declared at its ingestion
	struck   []string     // the traits of its message that it no longer sets
	declines []string     // the consents that it withdraws only for its anonymous id
	consent  string       // the trait, if the entry is only the value of a consent
	consentValue

	lostZone bool    // a server's timezone has erased its own, before level 24
	oldZones bool    // it was matched at level 22
	models   *models // of the revision under which it was read
}

// compare orders entries by event time, then by log position.
func (e *entry) compare(other *entry) int {
	return cmp.Or(cmp.Compare(e.o, other.o), cmp.Compare(e.at, other.at),
		cmp.Compare(e.partition, other.partition), cmp.Compare(e.seq, other.seq), cmp.Compare(e.consent, other.consent), cmp.Compare(e.confirmed, other.confirmed))
}

// list is sorted entries without duplicates.
type list []*entry

// with returns the list with an entry inserted in order.
func (l list) with(e *entry) list {
	i, there := slices.BinarySearchFunc(l, e, (*entry).compare)
	if there {
		return l
	}
	return slices.Insert(l, i, e)
}

// from returns the entries whose event time is at or after an instant.
func (l list) from(o int64) list {
	i, _ := slices.BinarySearchFunc(l, o, func(e *entry, o int64) int { return cmp.Compare(e.o, o) })
	return l[i:]
}

// after returns the entries that sort after an entry.
func (l list) after(e *entry) list {
	i, there := slices.BinarySearchFunc(l, e, (*entry).compare)
	if there {
		i++
	}
	return l[i:]
}

// session is a run of activity without a gap of the idle timeout.
type session struct {
	begin, last int64
	activity    list
}

// history is all of a user's entries, and the sessions and traits derived from them.
type history struct {
	key        membership.UserKey
	idle       int64
	noActivity []string

	list       list // events and trait updates
	events     list // the events in list
	sessions   []session
	messageIDs []string
	firsts     firsts

	setBy         map[string]*entry // of each trait
	pageZone      *entry            // see [list.latestPageZone]
	keepsPageZone bool              // the key is a user, from level 24 on

	userID, anonymousID string // the latest that a message carried
}

// seen reports whether a messageId is a recent duplicate, and records it.
func (h *history) seen(id string) bool {
	if id == "" {
		return false
	}
	if slices.Contains(h.messageIDs[max(0, len(h.messageIDs)-messageIDsMax):], id) {
		return true
	}
	h.messageIDs = append(h.messageIDs, id)
	return false
}

// insert adds an entry.
func (h *history) insert(e *entry) {
	h.list = h.list.with(e)
	if !e.update {
		h.events = h.events.with(e)
		h.sessions = h.findSessions()
	}
	if e.setsTraits() {
		h.readTraits()
	}
}

// reset replaces all entries.
func (h *history) reset(l list) {
	h.list, h.events = l, nil
	for _, e := range l {
		if !e.update {
			h.events = append(h.events, e)
		}
	}
	h.sessions = h.findSessions()
	h.readTraits()
}

// traits returns the latest value of each trait.
func (l list) traits() map[string]any {
	out := make(map[string]any)
	for name, e := range l.setters() {
		out[name] = e.traits[name]
	}
	return out
}

// setters returns the entry that set each trait. A value counts only if no source of a higher standing has ever
// set that trait.
func (l list) setters() map[string]*entry {
	out := make(map[string]*entry)
	for standing := range 3 {
		for _, e := range l {
			if e.standing() != standing || !e.setsTraits() {
				continue
			}
			for name := range e.traits {
				if e.sets(name) {
					out[name] = e
				}
			}
		}
	}
	return out
}

// standing is 0 for a public key's entry, 1 for a server's that a public key's merge brought, and otherwise 2.
func (e *entry) standing() int {
	switch {
	case e.public:
		return 0
	case e.untrustedMerge:
		return 1
	}
	return 2
}

// isActivity reports whether an event starts or extends a session.
func (h *history) isActivity(e *entry) bool {
	if e.update || e.at-e.o >= h.idle || e.context["active"] == false || e.context["active"] == "false" {
		return false
	}
	return e.call != audience.Track || len(h.noActivity) == 0 || !named(e.name, h.noActivity)
}

// findSessions divides the activity into sessions.
func (h *history) findSessions() []session {
	var out []session
	for _, e := range h.events {
		if !h.isActivity(e) {
			continue
		}
		if n := len(out); n == 0 || e.o-out[n-1].last >= h.idle {
			out = append(out, session{begin: e.o})
		}
		v := &out[len(out)-1]
		v.last, v.activity = e.o, append(v.activity, e)
	}
	return out
}

// openSession returns the session that is open at now, or nil.
func (h *history) openSession(now int64) *session {
	if n := len(h.sessions); n > 0 && now < h.sessions[n-1].last+h.idle {
		return &h.sessions[n-1]
	}
	return nil
}

// property returns the open session's value at the path of a session: condition.
func (h *history) property(v *session, path string, now int64) any {
	switch path {
	case "events":
		return float64(len(h.events.from(v.begin)))
	case "pages":
		pages := 0
		for _, e := range h.events.from(v.begin) {
			if e.call == audience.Page {
				pages++
			}
		}
		return float64(pages)
	case "number":
		return float64(len(h.sessions))
	case "duration":
		return float64(v.last - v.begin)
	case "age":
		return float64(now - v.begin)
	case "idle":
		return float64(now - v.last)
	case "id":
		if id := v.id(); id != "" {
			return id
		}
		return missing
	}
	if name, isEntry := strings.CutPrefix(path, "entry."); isEntry {
		return v.entry().page(name)
	}
	return at(v.entry().context, path) // campaign.*, device.type
}

// id returns the latest sessionId of the session's events, or "".
func (v *session) id() string {
	for _, e := range slices.Backward(v.activity) {
		if e.sessionID != "" {
			return e.sessionID
		}
	}
	return ""
}

// entry is the first activity that names a page, or else the first.
func (v *session) entry() *entry {
	for _, e := range v.activity {
		if e.page("page") != missing {
			return e
		}
	}
	return v.activity[0]
}

// page is the page that an event was sent from, by its path or else its URL,
// or the referrer.
func (e *entry) page(name string) any {
	paths := []string{"path", "url"}
	if name != "page" {
		paths = []string{name}
	}
	if e.call == audience.Page {
		for _, path := range paths {
			if v := at(e.properties, path); v != missing {
				return v
			}
		}
	}
	for _, path := range paths {
		if v := at(e.context, "page."+path); v != missing {
			return v
		}
	}
	return missing
}

// standingAt returns the highest standing that has set a path, or a name above it.
func (h *history) standingAt(path string) int {
	highest := 0
	for name, e := range h.setBy {
		if strings.HasPrefix(path, name) && (path == name || path[len(name)] == '.') {
			highest = max(highest, e.standing())
		}
	}
	return highest
}

// trait returns the trait at a path. Values are ignored at or below a name that a higher standing has set.
func (h *history) trait(path string) any {
	if path == zoneTrait && h.fallbackZone() != "" {
		return h.fallbackZone()
	}
	highest := h.standingAt(path)
	counted := make(map[string]any)
	first, _, _ := strings.Cut(path, ".")
	for _, name := range []string{path, first} {
		if e := h.setBy[name]; e != nil && e.standing() == highest {
			counted[name] = e.traits[name]
		}
	}
	return at(counted, path)
}

// readTraits finds the entry that set each trait.
func (h *history) readTraits() {
	h.setBy = h.list.setters()
	h.pageZone = h.list.latestPageZone()
}

// firsts are the events that counted for each dedupId. The auditor does not model their limit.
type firsts map[string]*entry

// replaces reports whether another event has counted in place of this one.
func (f firsts) replaces(e *entry) bool {
	first := f[e.dedupID]
	return first != nil && first.compare(e) != 0
}

// repeatsID records an event's dedupId, and reports whether it was known.
func (h *history) repeatsID(e *entry) bool {
	if e.dedupID == "" || h.firsts[e.dedupID] != nil {
		return e.dedupID != ""
	}
	if h.firsts == nil {
		h.firsts = make(firsts)
	}
	h.firsts[e.dedupID] = e
	return false
}

// joinFirsts takes in the dedupIds of a merged id. An event that both have counted is taken
// back from one of them, which cannot restore the events that it had displaced.
func (k *keyAudit) joinFirsts(others firsts) {
	for id, theirs := range others {
		if !k.repeatsID(theirs) || !k.firsts.replaces(theirs) {
			continue
		}
		both := list{k.firsts[id], theirs}
		k.firsts[id] = slices.MinFunc(both, func(a, b *entry) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.partition, b.partition), cmp.Compare(a.seq, b.seq))
		})
		for identity, c := range k.rules.distinct {
			if matchesAny(c, both[0]) || matchesAny(c, both[1]) {
				k.markInexact(map[string]bool{identity: true, inexactRepeat: true})
			}
		}
		k.manyGoals = true
	}
}
