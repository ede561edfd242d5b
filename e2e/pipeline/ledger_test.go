//go:build languages

package pipeline

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// job is what the handler of an event's transition does.
type job struct {
	takes    time.Duration // when it succeeds
	failures int           // how often it fails first
}

// failingTakes is how long a handler takes to fail.
const failingTakes = 100 * time.Millisecond

// ledger records what happens around Usher. Every handler posts its transition to it and waits for the response,
// so the ledger decides how long a handler takes and whether it fails, and times all of them by one clock.
type ledger struct {
	began time.Time

	mu       sync.Mutex
	rows     rows
	jobs     map[string]*job      // by event
	handOuts map[string][]handOut // by transition: those for which no handler has begun
}

// handOut is a node's sending of a transition to a worker.
type handOut struct {
	node string
	at   time.Duration
}

// transition has the fields that the ledger reads.
type transition struct {
	ID, Key string
	N       uint64
	Event   struct{ MessageID string }
}

func newLedger() *ledger {
	return &ledger{began: time.Now(), jobs: make(map[string]*job), handOuts: make(map[string][]handOut)}
}

func (l *ledger) now() time.Duration { return time.Since(l.began) }

// read returns a copy of the rows.
func (l *ledger) read() rows {
	l.mu.Lock()
	defer l.mu.Unlock()
	copied := rows{events: slices.Clone(l.rows.events), faults: slices.Clone(l.rows.faults)}
	for _, r := range l.rows.runs {
		copied.runs = append(copied.runs, new(*r))
	}
	return copied
}

// addEvent records an event before it is written.
func (l *ledger) addEvent(user string, j job) event {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := event{id: fmt.Sprint("e", len(l.rows.events)+1), user: user, written: l.now(), deadLetter: j.failures >= attempts}
	l.rows.events = append(l.rows.events, e)
	l.jobs[e.id] = &j
	return e
}

// addOutage records that a process was dead or cut off from an instant until now.
func (l *ledger) addOutage(process string, from time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows.faults = append(l.rows.faults, &outage{process: process, from: from, to: l.now()})
}

func (l *ledger) addHandOut(node, transition string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handOuts[transition] = append(l.handOuts[transition], handOut{node: node, at: l.now()})
}

// ServeHTTP is the body of every handler. The path names the worker.
func (l *ledger) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var t transition
	body, err := io.ReadAll(request.Body) // only then does the server notice a closed connection
	if err != nil || json.Unmarshal(body, &t) != nil {
		http.Error(w, "no transition", http.StatusBadRequest)
		return
	}
	r, takes, outcome := l.begin(request.URL.Path[1:], t)
	select {
	case <-time.After(takes):
	case <-request.Context().Done():
		outcome = interrupted
	}
	l.mu.Lock()
	r.ended, r.result = l.now(), outcome
	l.mu.Unlock()
	if outcome != succeeded {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// begin records a run, and returns how it is to go on.
func (l *ledger) begin(worker string, t transition) (r *run, takes time.Duration, outcome result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r = &run{transition: t.ID, event: t.Event.MessageID, user: t.Key, n: t.N, worker: worker, began: l.now(), result: running}
	l.rows.runs = append(l.rows.runs, r)
	// Earlier hand-outs were lost, or are held up by a cut.
	if open := l.handOuts[t.ID]; len(open) > 0 {
		last := len(open) - 1
		r.node, r.handedOut = open[last].node, open[last].at
		l.handOuts[t.ID] = open[:last]
	}
	j := l.jobs[r.event]
	switch {
	case j == nil:
		return r, 0, succeeded
	case j.failures > 0:
		j.failures--
		return r, failingTakes, failed
	case strings.HasPrefix(worker, "python"): // the guide's program must finish within ack_wait
		return r, min(j.takes, takesMax), succeeded
	}
	return r, j.takes, succeeded
}
