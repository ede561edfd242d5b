package actors

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// inexactFor is how long, in log time, a definition is reported after an inexact result.
	inexactFor = 24 * time.Hour
	// inexactMax bounds the definitions that a partition reports, so that the cluster's status fits one message.
	inexactMax = 20
)

// inexactDefinitions remembers which definitions have had an inexact result in a partition. A change of definitions may
// have cured them, so it counts only results since the last edit. A load cures nothing.
type inexactDefinitions struct {
	mu       sync.Mutex
	revision uint64
	latest   map[membership.AudienceKey]int64 // log time
}

func (d *inexactDefinitions) note(keys []membership.AudienceKey, revision uint64, at int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if revision < d.revision {
		return
	}
	if revision > d.revision || d.latest == nil {
		d.revision, d.latest = revision, make(map[membership.AudienceKey]int64)
	}
	for _, key := range keys {
		d.latest[key] = max(d.latest[key], at)
	}
}

// list returns the definitions to report at a revision and a log time, sorted.
func (d *inexactDefinitions) list(revision uint64, now int64) []membership.AudienceKey {
	d.mu.Lock()
	defer d.mu.Unlock()
	if revision > d.revision {
		return nil
	}
	maps.DeleteFunc(d.latest, func(_ membership.AudienceKey, at int64) bool { return now-at >= inexactFor.Milliseconds() })
	keys := slices.Sorted(maps.Keys(d.latest))
	return keys[:min(len(keys), inexactMax)]
}
