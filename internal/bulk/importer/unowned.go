package importer

import "slices"

// unowned counts anonymous events of the log that their user lacks. An import cannot add them, because it
// skips events that arrived live.
type unowned struct {
	backfilled int // the backfill of some condition did not give them to the user
	unmerged   int // only the source has the login
}

// noteUnowned classifies an anonymous event of the log, given its id's logins there.
func (b *Batch) noteUnowned(r *record, logins []record, loginInSource bool) {
	u := b.usages[eventName{r.call, r.name}]
	if u == nil {
		return
	}
	i := slices.IndexFunc(logins, func(login record) bool { return login.at >= r.at })
	switch {
	case i < 0 && loginInSource:
		b.unowned.unmerged++
	case i >= 0 && slices.ContainsFunc(u.targets, func(t *target) bool {
		backfilled := r.ingested >= t.live && max(r.ingested, logins[i].ingested) < b.history.Added(t.ID)
		return backfilled && (t.AddsUp || r.at < t.live && r.at >= b.now-int64(t.Span))
	}):
		b.unowned.backfilled++
	}
}
