// Package activity decides which list of "usher serve --no-activity" applies to an event. That depends only on the
// event's ingestion time, so a recovery, a backfill and an explanation find the sessions that live evaluation did.
package activity

import "github.com/usher-audiences/usher/rules"

// Period is a list of non-activity events that has been replaced.
type Period struct {
	// Until is the last ingestion time to which Names applies, in Unix milliseconds.
	Until int64       `json:"until"`
	Names rules.Names `json:"names,omitempty"`
}

// Lists holds an installation's non-activity events over time.
type Lists struct {
	Earlier []Period // oldest first
	Current rules.Names
}

// Excludes reports whether an event that was ingested at a time is not activity.
func (l *Lists) Excludes(event string, at int64) bool {
	for _, p := range l.Earlier {
		if at <= p.Until {
			return p.Names.Has(event)
		}
	}
	return l.Current.Has(event)
}
