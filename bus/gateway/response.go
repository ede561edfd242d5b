package gateway

import (
	"encoding/json"
	"net/http"
	"time"
)

// The codes of error responses. SDKs act on the status, and one also on the presence of a code.
const (
	codeNotJSON     = "invalid_json"
	codeTooLarge    = "payload_too_large"
	codeKey         = "invalid_write_key"
	codeOrigin      = "origin_not_allowed"
	codeRate        = "rate_limited"
	codeUnavailable = "unavailable"
	codeNotFound    = "not_found"
)

// Refuse sends an error response: JSON with a code and a message. Without both, one SDK treats a refusal as
// transient and retries for minutes. SDKs retry after 429 and 5xx, and drop the events after any other
// status.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	reportOf(w).Reason = code
	writeJSON(w, status, struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}{code, message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	data, _ := json.Marshal(body) // cannot fail: strings and numbers
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n')) // a client that misses it retries
}

// preflightAge is how long a browser may cache a preflight response, in seconds. It is Chromium's maximum.
const preflightAge = "7200"

// allowOrigin sets the CORS headers that let any origin read the response, including errors: a key's origins
// are checked with the key. If the request is a preflight, it responds and returns true.
func allowOrigin(w http.ResponseWriter, r *http.Request) (preflight bool) {
	h := w.Header()
	h.Add("Vary", "Origin")
	if origin := r.Header.Get("Origin"); origin != "" {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Expose-Headers", "Retry-After")
	}
	if r.Method != http.MethodOptions {
		return false
	}
	// Allow any requested header: each SDK has its own, and adds more on retries.
	if asked := r.Header.Get("Access-Control-Request-Headers"); asked != "" {
		h.Set("Access-Control-Allow-Headers", asked)
	}
	h.Add("Vary", "Access-Control-Request-Headers")
	h.Set("Access-Control-Allow-Methods", "GET, POST, OPTIONS")
	h.Set("Access-Control-Max-Age", preflightAge)
	w.WriteHeader(http.StatusNoContent)
	return true
}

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
	// DroppedTraits counts the server-only traits that were removed from its accepted events.
	DroppedTraits int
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
	Dropped  Result = "dropped"  // not stored, usually because of an option of the write key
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
