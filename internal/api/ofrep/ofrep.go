// Package ofrep serves the OpenFeature Remote Evaluation Protocol (OFREP). Audiences are
// boolean flags, and attributes are flags of their value's type. The caller authenticates.
package ofrep

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// The routes, as patterns of an [http.ServeMux].
const (
	BulkRoute   = "POST /ofrep/v1/evaluate/flags"
	SingleRoute = BulkRoute + "/{key}"
)

// bodyMax bounds a request. Providers send the application's whole evaluation context.
const bodyMax = 64 << 10

const (
	codeParse      = "PARSE_ERROR"
	codeKeyMissing = "TARGETING_KEY_MISSING"
	codeContext    = "INVALID_CONTEXT"
	codeNotFound   = "FLAG_NOT_FOUND"
	codeGeneral    = "GENERAL"

	reasonMatch   = "TARGETING_MATCH"
	reasonDefault = "DEFAULT"
)

// The errors of a [Source] that are shown to the caller, as is [errors.ErrUnsupported]. Any
// other is a 503 without details.
var (
	ErrContext   = errors.New("invalid evaluation context")
	ErrForbidden = errors.New("forbidden")
)

var (
	errParse      = errors.New(`the request body must be {"context": {"targetingKey": "..."}}`)
	errKeyMissing = errors.New("set targetingKey in the evaluation context to the user ID or anonymous ID")
)

// Target is the part of an evaluation context that Usher reads.
type Target struct {
	Key membership.UserKey
	// Token is the context's usherToken, with which a browser proves who is signed in.
	Token string
	// Consistent asks for flags that include the messages acknowledged under Key. Gateways ignore it.
	Consistent bool
}

// Source returns the flags of a target.
type Source func(context.Context, Target) (*Flags, error)

// Serve responds to a request on [BulkRoute] or [SingleRoute].
func Serve(w http.ResponseWriter, r *http.Request, source Source) {
	w.Header().Set("Cache-Control", "no-store")
	key := r.PathValue("key")
	var flags *Flags
	target, err := readTarget(http.MaxBytesReader(w, r.Body, bodyMax))
	if err == nil {
		flags, err = source(r.Context(), target)
	}
	switch {
	case err != nil:
		status, e := failure(err)
		e.Key = key
		respond(w, status, &e)
	case key == "":
		respondWithAll(w, r, flags)
	default:
		e := flags.one(key)
		respond(w, e.status(), &e)
	}
}

func readTarget(body io.Reader) (Target, error) {
	var request struct {
		Context map[string]any `json:"context"`
	}
	data, err := io.ReadAll(body)
	if err == nil && len(data) > 0 {
		err = json.Unmarshal(data, &request)
	}
	if err != nil {
		return Target{}, fmt.Errorf("%w, of at most %d KB", errParse, bodyMax>>10)
	}
	var texts [2]string
	for i, name := range [...]string{"targetingKey", "usherToken"} {
		var ok bool
		if texts[i], ok = request.Context[name].(string); !ok && request.Context[name] != nil {
			return Target{}, fmt.Errorf("%w: %s must be a string", ErrContext, name)
		}
	}
	if texts[0] == "" {
		return Target{}, errKeyMissing
	}
	if _, err := subject.Encode(texts[0]); err != nil {
		return Target{}, fmt.Errorf("%w: targetingKey: %w", ErrContext, err)
	}
	consistent, _ := request.Context["consistent"].(bool) // a value of another type is the application's own
	return Target{Key: membership.UserKey(texts[0]), Token: texts[1], Consistent: consistent}, nil
}

func failure(err error) (status int, e evaluation) {
	status, e = http.StatusBadRequest, evaluation{ErrorCode: codeGeneral, ErrorDetails: err.Error()}
	switch {
	case errors.Is(err, errParse):
		e.ErrorCode = codeParse
	case errors.Is(err, errKeyMissing):
		e.ErrorCode = codeKeyMissing
	case errors.Is(err, ErrContext):
		e.ErrorCode = codeContext
	case errors.Is(err, ErrForbidden):
		status = http.StatusForbidden
	case errors.Is(err, errors.ErrUnsupported):
		status = http.StatusNotImplemented
	default:
		status, e.ErrorDetails = http.StatusServiceUnavailable, "the user's profile is unavailable: retry later"
	}
	return status, e
}

func (e *evaluation) status() int {
	switch e.ErrorCode {
	case "":
		return http.StatusOK
	case codeNotFound:
		return http.StatusNotFound
	default:
		return http.StatusBadRequest
	}
}

// respond writes one evaluation.
func respond(w http.ResponseWriter, status int, e *evaluation) {
	data, err := json.Marshal(e)
	if err != nil {
		http.Error(w, notEncoded, http.StatusInternalServerError)
		return
	}
	writeJSON(w, status, data)
}

// notEncoded is the response if a value has no JSON.
const notEncoded = "cannot encode the response"

// bulkBuffers holds buffers for bulk responses, which take about 90 bytes for each audience.
var bulkBuffers = sync.Pool{New: func() any { return new([]byte) }}

// respondWithAll writes all flags. Their ETag is the hash of the body.
func respondWithAll(w http.ResponseWriter, r *http.Request, flags *Flags) {
	buffer := bulkBuffers.Get().(*[]byte)
	defer bulkBuffers.Put(buffer)
	data, err := flags.appendAll((*buffer)[:0])
	if err != nil {
		http.Error(w, notEncoded, http.StatusInternalServerError)
		return
	}
	*buffer = data
	sum := sha256.Sum256(data)
	tag := `"` + hex.EncodeToString(sum[:16]) + `"`
	w.Header().Set("ETag", tag)
	if strings.Contains(r.Header.Get("If-None-Match"), tag) { // also in a list, or weakened by a proxy
		w.WriteHeader(http.StatusNotModified)
		return
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(data))) // chunks would take a further write
	writeJSON(w, http.StatusOK, data)
}

func writeJSON(w http.ResponseWriter, status int, data []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(data) // the client has gone
}
