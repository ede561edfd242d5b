package session

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A page can sign a guest in as anybody, so its merge distrusts the guest's traits and drops their grants. When the
// server signs in the same two ids, the guest has nothing left to give. So the user sets the trusted traits aside,
// and joins them as the server's merge would have.
//
// The server's call and the page's history come from different logs, in either order. So the user remembers both.
// Neither needs a deadline: an expired record is never used, and leaves with the user's next event.

const (
	// asideFor is how long a user remembers either kind of record, in milliseconds.
	asideFor = 24 * 60 * 60 * 1000
	// asideMax bounds the records of each kind. The oldest are dropped.
	asideMax = 8
)

// aside is a user's record of recent sign-ins, oldest first. A stored value is never modified.
type aside struct {
	byPage   []signIn // one for each history that had trusted traits
	byServer []signIn // one for each guest
}

// signIn is a record of an aside.
type signIn struct {
	guest  uint64       // the hash of its key
	until  int64        // the ingestion time at which the record expires
	at     int64        // of a server's call: its event time
	traits rules.Traits // of a page's history
}

func (a *aside) empty() bool { return len(a.byPage)+len(a.byServer) == 0 }

func withSignIn(all []signIn, latest signIn) []signIn {
	return append(slices.Clone(all[max(0, len(all)-asideMax+1):]), latest)
}

func (s *Session) storeAside(a aside) {
	ls := s.links()
	ls.aside = a
	s.linked = &ls
}

// expireAside drops the expired records.
func (st *step) expireAside() {
	if st.s.linked == nil {
		return
	}
	a := st.s.linked.aside
	expired := func(in signIn) bool { return in.until <= st.in.At }
	if slices.ContainsFunc(a.byPage, expired) || slices.ContainsFunc(a.byServer, expired) {
		a.byPage = slices.DeleteFunc(slices.Clone(a.byPage), expired)
		a.byServer = slices.DeleteFunc(slices.Clone(a.byServer), expired)
		st.s.storeAside(a)
	}
}

// setsAside reports whether the key keeps records. One that was merged into another does not, because the traits may
// have to follow its links. A backfill reads no merged traits.
func (s *Session) setsAside() bool { return !s.inBackfill && len(s.links().known) == 0 }

// setAside keeps the trusted traits of a history that the user has just joined.
func (st *step) setAside(t *rules.Transfer) {
	if len(t.TrustedTraits()) == 0 || !st.s.setsAside() {
		return
	}
	st.expireAside()
	a := st.s.links().aside
	a.byPage = withSignIn(a.byPage, signIn{guest: hashID(string(t.From)), until: st.in.At + asideFor, traits: t.TrustedTraits()})
	st.s.storeAside(a)
	st.joinAside(t.From)
}

// confirmMerges records the merges of a server's call that the user has just counted, and evaluates the user on the
// traits that those release.
func (st *step) confirmMerges(e *rules.Event, eventTime int64) {
	st.expireAside()
	if e.Public || !st.s.setsAside() {
		return
	}
	guests, _ := Config{LinkCalls: st.s.linkCalls}.SignsIn(e) // awaitMerges has reported the rejection
	for _, guest := range guests {
		a := st.s.links().aside
		latest := signIn{guest: hashID(string(guest)), until: st.in.At + asideFor, at: eventTime}
		if i := a.indexByServer(latest.guest); i >= 0 {
			latest.at = max(latest.at, a.byServer[i].at)
			a.byServer = slices.Delete(slices.Clone(a.byServer), i, i+1)
		}
		a.byServer = withSignIn(a.byServer, latest)
		st.s.storeAside(a)
		if st.joinAside(guest) {
			on := st.onMessage(membership.CauseMerge)
			on.other, on.imported = guest, st.imported(eventTime)
			st.evaluate(on)
		}
	}
}

func (a *aside) indexByServer(guest uint64) int {
	return slices.IndexFunc(a.byServer, func(in signIn) bool { return in.guest == guest })
}

// joinAside joins the traits that a guest had at a server's sign-in, and reports whether there were any.
func (st *step) joinAside(guest membership.UserKey) (joined bool) {
	a := st.s.links().aside
	i := a.indexByServer(hashID(string(guest)))
	if i < 0 {
		return false
	}
	server := a.byServer[i]
	var kept []signIn
	for _, page := range a.byPage {
		var covered rules.Traits
		if page.guest == server.guest {
			covered, page.traits = page.traits.Split(server.at)
		}
		if len(page.traits) > 0 {
			kept = append(kept, page)
		}
		if len(covered) == 0 {
			continue
		}
		t := rules.NewHistory(guest, rules.Link{User: st.s.key, At: server.at}, &rules.State{Traits: covered})
		t.Late = true // like a late trait update, it has no memberships
		st.rejected = cmp.Or(st.rejected, st.ev.MergeHistory(t))
		joined = true
	}
	a.byPage = kept
	st.s.storeAside(a)
	return joined
}

// traits returns the traits that are set aside, including those that have expired and are still stored.
func (a *aside) traits() (all []rules.Traits) {
	for _, page := range a.byPage {
		all = append(all, page.traits)
	}
	return all
}

// signInFields is the number of stored fields of a signIn.
const signInFields = 3

func (a *aside) write(w *rules.SnapshotWriter) {
	w.List(signInFields * len(a.byPage))
	for _, in := range a.byPage {
		w.Uint(in.guest)
		w.Int(in.until)
		rules.WriteTraits(w, in.traits)
	}
	w.List(signInFields * len(a.byServer))
	for _, in := range a.byServer {
		w.Uint(in.guest)
		w.Int(in.until)
		w.Int(in.at)
	}
}

func (a *aside) read(r *rules.SnapshotReader) {
	records := func() int {
		n := r.List()
		if n%signInFields != 0 || n > signInFields*asideMax {
			r.Fail("sign-ins of %d fields", n)
			return 0
		}
		return n / signInFields
	}
	for range records() {
		a.byPage = append(a.byPage, signIn{guest: r.Uint(), until: r.Int(), traits: rules.ReadTraits(r)})
	}
	for range records() {
		a.byServer = append(a.byServer, signIn{guest: r.Uint(), until: r.Int(), at: r.Int()})
	}
}
