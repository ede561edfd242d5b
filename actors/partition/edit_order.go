package partition

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Most users whom a change affects only get a new record. A sweep begins with those who probably enter or exit:
//
//  1. The members of the edited audiences, after those of stopped ones ([sweeper.queueLeaving]).
//  2. The keys whose backfill is promising ([rules.Replay.Promising]). A save puts them on pages of their own.
//  3. The users whom the scan finds, and then those of the other pages.
//
// The first two passes load a user as a query would, so a wrong hint changes no result. Each pass keeps the order
// of the pages, and only the first can read a page that another reads too. A successor repeats the passes.

// hinter is the part of a [Replayed] result that judges the keys in memory.
type hinter interface {
	Promising(key membership.UserKey) bool
}

// membersFirstMax bounds the users of the first pass, because live events wait while they are sorted.
const membersFirstMax = 16_384

// queueLikely queues the first two passes.
func (sw *sweeper) queueLikely(s *sweep) {
	s.ordered = true
	for _, key := range sw.editedMembers(s.change) {
		s.keys.Push(string(key))
	}
	r := s.change.stored
	if r == nil {
		return
	}
	s.queuePromising()
	s.paged = r.store.wanted
	for _, p := range r.store.pages {
		if p.promising {
			s.pages = append(s.pages, p)
		}
	}
}

// editedMembers returns the members of the audiences that a change edits, in the order of their pages. It omits an
// audience whose members cost more to load than a scan does: their snapshots are replaced much faster in the order
// in which they are stored.
func (sw *sweeper) editedMembers(c *change) (members []membership.UserKey) {
	from := sw.m.ruleSets.byRevision[c.before]
	if from == nil || sw.m.cfg.Members == nil {
		return nil
	}
	edited, keepsRecords := rules.EditedAudiences(from, c.rules)
	if keepsRecords && c.stored == nil { // the scan loads little else
		return nil
	}
	most := min(membersFirstMax, loadsPerScan+sw.m.scanner.saved.hashes.Len()/probesPerLoad)
	for _, name := range edited {
		if !from.IsActive(name) || !c.rules.IsActive(name) {
			continue
		}
		if keys := sw.m.cfg.Members(name); len(members)+len(keys) <= most {
			members = append(members, keys...)
		}
	}
	if c.stored != nil {
		c.stored.store.sortByPage(members)
	}
	return members
}

// sortByPage orders keys so that each page is read once. Those without a page keep their order.
func (st *backfillStore) sortByPage(keys []membership.UserKey) {
	pages := make(map[membership.UserKey]int32, len(keys))
	for _, key := range keys {
		pages[key] = st.byHash[indexHash(key)].page
	}
	slices.SortStableFunc(keys, func(a, b membership.UserKey) int { return cmp.Compare(pages[a], pages[b]) })
}

// queuePromising queues the promising keys whose backfill is in memory.
func (s *sweep) queuePromising() {
	hints, ok := s.change.backfill.(hinter)
	if !ok {
		return
	}
	var keys []membership.UserKey
	for key := range s.unseen { // sorted below
		if hints.Promising(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		delete(s.unseen, key)
		s.keys.Push(string(key))
	}
}

// advance moves a sweep on to its next page or pass, if it has no user left to load.
func (sw *sweeper) advance(s *sweep) {
	if !s.ordered {
		if s.lacksIndexes() || sw.leaving.Len() > 0 { // the scan would load the leaving members twice
			return
		}
		sw.queueLikely(s)
	}
	if !s.begun {
		sw.queuePage(s)
		if s.keys.Len() > 0 || len(s.pages) > 0 {
			return
		}
		sw.beginLastPass(s)
	}
	if s.scanned {
		sw.queuePage(s)
	}
}

// beginLastPass starts the search for all other users.
func (sw *sweeper) beginLastPass(s *sweep) {
	left := s.paged
	sw.begin(s)
	s.paged = left
	s.pages = slices.DeleteFunc(slices.Clone(s.pages), func(p *storedPage) bool { return p.promising })
	if s.from != nil {
		s.removed = rules.NewRemovedFilter(s.from, s.change.rules)
	}
}
