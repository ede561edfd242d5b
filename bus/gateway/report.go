package gateway

import (
	"net/http"
	"time"
)

// Observer is called after every response, for metrics. It is called concurrently.
type Observer interface {
	Observe(r *Report)
}

// Report describes one request.
type Report struct {
	Key      string // the name of its write key; "" if it had no valid one
	Status   int
	Reason   string // the code of the error response; "" if there is none
	Duration time.Duration
	// Events counts its events by outcome. It is nil unless the request carried
	// events and succeeded: a client that retries is then not counted twice.
	Events map[Outcome]int
}

// Outcome says what became of an event, and why.
type Outcome struct {
	Result Result
	Reason string // one of a small fixed set, such as "no_key" or "crawler"; or ""
}

// Result says whether an event was stored and whether it counts.
type Result string

// The results of an event.
const (
	Accepted Result = "accepted" // stored and valid; it has a reason if its identity merge is invalid
	Rejected Result = "rejected" // stored but invalid: a node copies it to the REJECTED stream
	Dropped  Result = "dropped"  // not stored, because of an option of the write key
)

// recorder fills in a report while a response is written.
type recorder struct {
	http.ResponseWriter
	report Report
}

func (r *recorder) WriteHeader(status int) {
	r.report.Status = status
	r.ResponseWriter.WriteHeader(status)
}

// Unwrap gives [http.ResponseController] access to the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// reportOf returns the report of a response, or a throwaway one if the gateway has
// no observer.
func reportOf(w http.ResponseWriter) *Report {
	if r, ok := w.(*recorder); ok {
		return &r.report
	}
	return new(Report)
}
