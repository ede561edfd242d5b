package partition

// appender appends to the log the revisions that it lacks (rule 12).
//
// It assumes that each revision follows the one before. A pause or deletion can make the logs skip some
// (rule 27), so it asks the driver whenever more than one is pending. The driver also refuses to append a
// revision that is skipped.
type appender struct {
	m *Machine

	newest    uint64    // latest revision in the definitions bucket
	successor uint64    // the highest that the driver has named; it follows the active one if it is higher
	asked     [2]uint64 // the active and the newest revision at the last request for it
	appended  uint64    // last revision that this machine appended
	appendAt  int64     // when it did, by the wall clock
	appending bool      // an AppendRules is unanswered
}

func (ap *appender) onRevisionAvailable(in RevisionAvailable) {
	ap.newest = max(ap.newest, in.Revision)
}

func (ap *appender) onSuccessor(revision uint64) { ap.successor = max(ap.successor, revision) }

// appendTimeout is the time, in milliseconds, after which a revision that has not come back through the log
// is appended again. Duplicates are ignored.
const appendTimeout = 10_000

// pump appends the next revision. It waits until the previous one is active, because the backfill cannot be
// read ahead before then.
func (ap *appender) pump() {
	active := ap.m.editor.active.Revision()
	next := max(active+1, ap.successor)
	if !ap.m.steady() || ap.m.editor.blocked != nil || next > ap.newest {
		return
	}
	if now := [2]uint64{active, ap.newest}; next < ap.newest && ap.asked != now {
		ap.asked = now
		ap.m.emit(ReadRuleSet{Revision: active + 1, Evaluation: ap.m.cfg.Evaluation, Successor: true})
	}
	ready := ap.m.backfiller.prepare(next) // also while it waits for other partitions, in case the backfill was cancelled
	recentlyAppended := next <= ap.appended && ap.m.now < ap.appendAt+appendTimeout
	if ap.appending || recentlyAppended {
		return
	}
	if ready {
		ap.appending = true
		ap.m.emit(AppendRules{Revision: next, Skips: next - active - 1, Keep: ap.m.cfg.Keep, Together: !ap.m.without(RuleTogether)})
	}
}

func (ap *appender) onAppended(in RulesAppended) {
	ap.appending = false
	ap.onSuccessor(in.Successor)
	if in.Outcome == Stored {
		ap.appended, ap.appendAt = in.Revision, ap.m.now
	}
}

// onTailLost allows the next append at once: the last one may have been lost with the log's tail.
func (ap *appender) onTailLost() { ap.appended = 0 }

func (ap *appender) rewindClock(back int64) { rewind(back, &ap.appendAt) }
