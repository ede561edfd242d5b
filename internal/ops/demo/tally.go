package demo

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// sentMax bounds the events whose publishing time is remembered, and delaysMax the delays of a percentile.
	sentMax   = 4096
	delaysMax = 10_000
)

// Tally counts a demo's events and transitions. It is safe for concurrent use.
type Tally struct {
	mu        sync.Mutex
	start     time.Time
	events    int
	audiences map[usher.AudienceKey]*Row
	sent      map[string]time.Time // by message id
	sentIDs   []string             // oldest first
	latencies []time.Duration      // from publishing to the transition
	lateness  []time.Duration      // from a deadline to the transition
}

// Row holds one audience's counts.
type Row struct {
	Key                      usher.AudienceKey
	Description              string
	Members, Entered, Exited int
	Exits                    map[usher.Cause]int
	LastEntered, LastExited  usher.Transition
}

// Figures are the totals over all audiences.
type Figures struct {
	Elapsed             time.Duration
	Events, Transitions int
	P50, P99            time.Duration // from publishing to the transition
	Late99              time.Duration // from a deadline to the transition
}

// NewTally returns a tally of the audiences among the definitions.
func NewTally(definitions ...*audience.Definition) *Tally {
	t := &Tally{audiences: map[usher.AudienceKey]*Row{}, sent: map[string]time.Time{}, start: time.Now()}
	for _, d := range definitions {
		if d.IsAudience() {
			t.audiences[d.Audience] = &Row{Key: d.Audience, Description: d.Description, Exits: map[usher.Cause]int{}}
		}
	}
	return t
}

// Published counts an event or trait update.
func (t *Tally) Published(messageID string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events++
	if messageID == "" {
		return
	}
	t.sent[messageID] = at
	t.sentIDs = append(t.sentIDs, messageID)
	if len(t.sentIDs) > sentMax {
		delete(t.sent, t.sentIDs[0])
		t.sentIDs = t.sentIDs[1:]
	}
}

// Received counts a transition, unless its audience is unknown.
func (t *Tally) Received(tr usher.Transition, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.audiences[tr.Audience]
	if a == nil {
		return
	}
	if tr.Type == usher.Entered {
		a.Entered++
		a.Members++
		a.LastEntered = tr
	} else {
		a.Exited++
		a.Members--
		a.Exits[tr.Cause]++
		a.LastExited = tr
	}
	if tr.Cause.ByTime() {
		t.lateness = appendDelay(t.lateness, now.Sub(tr.At))
	} else if sent, ok := t.sent[tr.MessageID]; ok {
		t.latencies = appendDelay(t.latencies, now.Sub(sent))
	}
}

func appendDelay(delays []time.Duration, d time.Duration) []time.Duration {
	return append(delays[max(0, len(delays)+1-delaysMax):], d)
}

// Figures returns the totals so far.
func (t *Tally) Figures() Figures {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := Figures{Elapsed: time.Since(t.start), Events: t.events}
	for _, a := range t.audiences {
		f.Transitions += a.Entered + a.Exited
	}
	f.P50, f.P99 = percentiles(t.latencies)
	_, f.Late99 = percentiles(t.lateness)
	return f
}

// percentiles returns the median and the 99th percentile, or zeros without delays.
func percentiles(d []time.Duration) (p50, p99 time.Duration) {
	if len(d) == 0 {
		return 0, 0
	}
	sorted := slices.Sorted(slices.Values(d))
	return sorted[(len(sorted)-1)/2], sorted[(len(sorted)-1)*99/100]
}

// Rows returns a copy of each audience's counts, in order of key.
func (t *Tally) Rows() []Row {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := make([]Row, 0, len(t.audiences))
	for _, key := range slices.Sorted(maps.Keys(t.audiences)) {
		row := *t.audiences[key]
		row.Exits = maps.Clone(row.Exits)
		rows = append(rows, row)
	}
	return rows
}
