package gateway

import (
	"encoding/json"
	"net/http"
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
