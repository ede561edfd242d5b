package gateway

import (
	"encoding/json"
	"net/http"
)

// The codes of refusals. SDKs look at the status, and one at whether there is a
// code at all.
const (
	codeNotJSON     = "invalid_json"
	codeTooLarge    = "payload_too_large"
	codeKey         = "invalid_write_key"
	codeOrigin      = "origin_not_allowed"
	codeRate        = "rate_limited"
	codeUnavailable = "unavailable"
	codeNotFound    = "not_found"
)

// Refuse answers with an error: JSON with a code and a message, without both of
// which an SDK takes a refusal for a failure and sends the same again for
// minutes. The status decides what SDKs do: after 429 and 5xx they send it
// again, after anything else the events are lost.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	reportOf(w).Reason = code
	answer(w, status, struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}{code, message})
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	data, _ := json.Marshal(body) // cannot fail: texts and numbers
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n')) // who does not read it asks again
}
