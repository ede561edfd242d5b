package partition

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// LongSessions summarizes when a partition's long sessions began, in a size that does not depend on their number.
// It bounds the backfill of conditions on the open session (rule 21):
//
//  1. Every step reports its [rules.Extent], and every checkpoint stores the summary.
//  2. The writer of a revision combines the summaries of all partitions with [OpenSessions], because a session's
//     first events may be in the log of a merged id.
//  3. The manifest stores the result, and each rules message repeats it.
//
// After a crash, the replay reports the steps since the checkpoint again.
type LongSessions struct {
	Cohorts []SessionCohort `json:"cohorts,omitempty"`
	// Unlisted is the latest [rules.Extent.Unlisted].
	Unlisted int64 `json:"unlisted,omitempty"`
	// Upgraded is the ingestion time up to which another evaluation version took the steps, which may be missing.
	Upgraded int64 `json:"upgraded,omitempty"`
}

// SessionCohort has the greatest [rules.Extent.Idles] among the sessions with one Final. 255 stands for any number.
type SessionCohort struct {
	Final  int64   `json:"final"`
	Groups []uint8 `json:"groups"`           // by [rules.KeyGroup]
	Merged uint8   `json:"merged,omitempty"` // of the users with merged ids
}

// keyGroups returns the number of key groups: a multiple of the partition count, near 1,024.
func keyGroups(partitions int) int { return partitions * max(1, 1024/partitions) }

// Note adds the extent that a key's step reported.
func (l *LongSessions) Note(key membership.UserKey, x *rules.Extent, partitions int) {
	l.Unlisted = max(l.Unlisted, x.Unlisted)
	if x.Final == 0 {
		return
	}
	i := slices.IndexFunc(l.Cohorts, func(c SessionCohort) bool { return c.Final == x.Final })
	if i < 0 {
		i = len(l.Cohorts)
		l.Cohorts = append(l.Cohorts, SessionCohort{Final: x.Final, Groups: make([]uint8, keyGroups(partitions))})
	}
	c, idles := &l.Cohorts[i], uint8(min(x.Idles, math.MaxUint8))
	c.raise(key, idles)
	for _, merged := range x.Merged {
		c.raise(merged, idles)
		c.Merged = max(c.Merged, idles)
	}
}

func (c *SessionCohort) raise(key membership.UserKey, idles uint8) {
	g := rules.KeyGroup(key, len(c.Groups))
	c.Groups[g] = max(c.Groups[g], idles)
}

// before returns the last instant before a session of the cohort began.
func (c *SessionCohort) before(idles uint8, idle audience.Millis) int64 {
	if idles == math.MaxUint8 {
		return 0
	}
	return c.Final - int64(idles)*int64(idle) - 1
}

// at returns a copy without the sessions that are final at an ingestion time.
func (l *LongSessions) at(logTime int64) LongSessions {
	open := LongSessions{Unlisted: l.Unlisted, Upgraded: l.Upgraded}
	for _, c := range l.Cohorts {
		if c.Final > logTime {
			c.Groups = slices.Clone(c.Groups)
			open.Cohorts = append(open.Cohorts, c)
		}
	}
	return open
}

// OpenSessions bounds the sessions that are open at an instant or later. all has each partition's summary, which
// must cover its messages before that instant.
func OpenSessions(all []LongSessions, at int64, idle audience.Millis) rules.OpenSessions {
	since := at - int64(rules.ShortReach(idle))
	groups := slices.Repeat([]int64{since}, keyGroups(len(all)))
	merged, unlisted := since, int64(0)
	for _, l := range all {
		if l.Upgraded >= since {
			return rules.OpenSessions{}
		}
		unlisted = max(unlisted, l.Unlisted, l.Upgraded)
		for _, c := range l.at(at).Cohorts {
			merged = min(merged, c.before(c.Merged, idle))
			for g, idles := range c.Groups {
				groups[g] = min(groups[g], c.before(idles, idle))
			}
		}
	}
	if merged < unlisted { // any key may have events of such a session
		since = merged
	}
	return rules.NewOpenSessions(since, groups)
}
