package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// mergeTimeout is how long a key waits for the history of another id, in milliseconds.
const mergeTimeout = 10_000

// wait lasts from a merge call until every link has its response, or until a deadline. No audience is
// evaluated meanwhile.
type wait struct {
	until   int64
	awaited []transfer // the responses, by from and at
	owed    []transfer // responses to send once those have arrived
	why     cause
}

// nextInstant is next, or the end of the wait if that is earlier.
func (k *keyAudit) nextInstant() int64 {
	if k.wait == nil {
		return k.next()
	}
	return min(k.next(), k.wait.until)
}

// await has the key wait for another's response to the link of an instant.
func (k *keyAudit) await(from membership.UserKey, at int64) {
	if k.backfill {
		return
	}
	if k.wait == nil {
		k.wait = &wait{until: k.now + mergeTimeout}
	}
	if answer := (transfer{from: from, at: at}); !slices.Contains(k.wait.awaited, answer) {
		k.wait.awaited = append(k.wait.awaited[max(0, len(k.wait.awaited)+1-linksMax):], answer)
	}
}

// withhold postpones the responses among the transfers while the key waits, and marks its histories as
// partial. Neither applies to a recipient that the key waits for.
func (k *keyAudit) withhold(sent []transfer) (now []transfer) {
	for _, g := range sent {
		w := k.wait
		if w == nil || len(w.awaited) == 0 || g.link != nil || slices.ContainsFunc(w.awaited, func(a transfer) bool { return a.from == g.to }) {
			now = append(now, g)
			continue
		}
		if i := slices.IndexFunc(w.owed, func(o transfer) bool { return o.to == g.to && o.at == g.at }); i >= 0 {
			w.owed[i].optional = w.owed[i].optional && g.optional
		} else {
			w.owed = append(w.owed[max(0, len(w.owed)+1-linksMax):], transfer{from: k.key, to: g.to, at: g.at, optional: g.optional})
		}
		if g.partial = true; g.history != nil {
			now = append(now, g)
		}
	}
	return now
}

// settle decides an optional response, once the logs show whether the engine sent the partial history that it
// follows. Responses are sent in the order in which they became owed. w may be nil.
func (w *wait) settle(history transfer, omitted bool) {
	if w == nil {
		return
	}
	i := slices.IndexFunc(w.owed, func(o transfer) bool { return o.to == history.to && o.at == history.at })
	switch {
	case omitted && i >= 0 && w.owed[i].optional:
		w.owed = slices.Delete(w.owed, i, i+1)
	case !omitted && i >= 0:
		w.owed[i].optional = false
	case !omitted: // an omitted part of the same history has just removed it
		w.owed = append(w.owed, transfer{from: history.from, to: history.to, at: history.at})
	}
}

// arrived stops waiting for a response.
func (k *keyAudit) arrived(from membership.UserKey, at int64) {
	if w := k.wait; w != nil {
		w.awaited = slices.DeleteFunc(w.awaited, func(a transfer) bool { return a.from == from && a.at == at })
	}
}

// takeResponse receives a response. After the last it evaluates, and returns the responses owed.
func (k *keyAudit) takeResponse(from membership.UserKey, at int64) []transfer {
	k.arrived(from, at)
	w := k.wait
	if w == nil || len(w.awaited) > 0 {
		return nil
	}
	k.resume(cause{old: k.now-at > importedAfter})
	return w.owed
}

// resume ends the wait with one evaluation.
func (k *keyAudit) resume(why cause) {
	deferred := k.wait.why
	deferred.old, deferred.ended, deferred.noSession = why.old, why.ended, k.openSession(k.now) == nil
	if k.wait = nil; len(k.list) > 0 {
		k.evaluate(deferred)
	}
}

// note keeps the cause of the deferred evaluation: the latest import, else merge, else message.
func (w *wait) note(why cause) {
	ranked := []membership.Cause{membership.CauseMerge, membership.CauseImport}
	replace := func(c *cause) {
		if why.word != "" && slices.Index(ranked, why.word) >= slices.Index(ranked, c.word) {
			*c = why
		}
	}
	replace(&w.why)
	for i := range w.why.or {
		replace(&w.why.or[i])
	}
}

// keepCause precedes the merge of a part of a history of which the engine may retain nothing. It then
// merges nothing, and the wait keeps its cause. The result is called after the merge. w may be nil.
func (w *wait) keepCause() (after func()) {
	if w == nil {
		return func() {}
	}
	kept := w.why
	kept.or = nil
	earlier := append(slices.Clip(w.why.or), kept)
	return func() { w.why.or = earlier }
}

// moveRecord moves a waiting member whose audience became a shadow, or ceased to be one.
func (k *keyAudit) moveRecord(key membership.AudienceKey, why cause) {
	if k.audiences[key].member {
		k.move(key, why, false)
	}
}

// isResponse reports whether a transfer only says that nothing more follows.
func (g *transfer) isResponse() bool { return g.link == nil && g.history == nil }
