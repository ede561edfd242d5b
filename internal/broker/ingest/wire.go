package ingest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// Limits of one batch.
const (
	batchMessagesMax = 2048
	batchBytesMax    = 500_000
	traceMax         = 512 // bytes of each trace header
)

// Headers of a batch and its response.
const (
	headerExpires   = "Usher-Expires" // Unix milliseconds by the servers' clock
	headerTimeout   = "Usher-Timeout" // milliseconds
	headerTime      = "Usher-Time"    // the servers' clock, Unix milliseconds
	headerStatus    = "Nats-Service-Error-Code"
	headerError     = "Nats-Service-Error"
	headerErrorCode = "Usher-Error-Code"
)

// Codes of a refused batch, and of messages that were not acknowledged.
const (
	codeInvalid     = "invalid_request"
	codeTooLarge    = "too_large"
	codeUnavailable = "unavailable"
	codeExpired     = "expired"
	codeRefused     = "refused"
	codeTimeout     = "timeout"
)

var (
	errTooLarge = errors.New("the batch is too large")
	errInvalid  = errors.New("invalid batch")
)

// Message is an event or a trait update.
type Message struct {
	Kind    subject.Kind // subject.KindEvents or subject.KindTraits
	Key     subject.Token
	Payload []byte
	// Header is optional. A batch carries only the headers of W3C Trace Context.
	Header nats.Header
}

// Subject returns the subject of a plain publish.
func (m *Message) Subject() string { return string(m.Kind) + "." + string(m.Key) }

// Subject returns the subject of batches of one kind. The subject alone decides the kind,
// so that NATS permissions apply.
func Subject(kind subject.Kind) string { return "usher.batch." + string(kind) + ".v1" }

// response is the body of the response to an accepted batch.
type response struct {
	Stored int       `json:"stored"`
	Failed []failure `json:"failed,omitempty"`
}

// failure lists the messages of a batch that failed for one reason.
type failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Indexes []int  `json:"indexes"`
}

// trace returns the trace headers that a batch can carry.
func (m *Message) trace() (parent, state string) {
	if len(m.Header) == 0 {
		return "", ""
	}
	parent = cmp.Or(m.Header.Get(subject.HeaderTraceParent), m.Header.Get("Traceparent"))
	state = cmp.Or(m.Header.Get(subject.HeaderTraceState), m.Header.Get("Tracestate"))
	if !validTrace(parent) || strings.Contains(parent, " ") {
		return "", ""
	}
	if !validTrace(state) {
		return parent, ""
	}
	return parent, state
}

func validTrace(value string) bool {
	return value != "" && len(value) <= traceMax && !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}

// recordSize returns an upper bound of the bytes that appendRecord adds.
func (m *Message) recordSize() int {
	const framing = 16
	parent, state := m.trace()
	return len(m.Key) + len(m.Payload) + len(parent) + len(state) + framing
}

// appendRecord appends "KEY LENGTH[ TRACEPARENT[ TRACESTATE]]\nPAYLOAD\n".
func appendRecord(body []byte, m *Message) []byte {
	body = append(append(body, m.Key...), ' ')
	body = strconv.AppendInt(body, int64(len(m.Payload)), 10)
	if parent, state := m.trace(); parent != "" {
		body = append(append(body, ' '), parent...)
		if state != "" {
			body = append(append(body, ' '), state...)
		}
	}
	return append(append(append(body, '\n'), m.Payload...), '\n')
}

// parseBatch appends the messages of a batch to list. Their payloads refer to body.
func parseBatch(list []Message, body []byte) ([]Message, error) {
	if len(body) > batchBytesMax {
		return list, fmt.Errorf("%w: %d bytes, the limit is %d", errTooLarge, len(body), batchBytesMax)
	}
	for len(body) > 0 {
		if len(list) == batchMessagesMax {
			return list, fmt.Errorf("%w: more than %d records", errTooLarge, batchMessagesMax)
		}
		m, rest, err := parseRecord(body)
		if err != nil {
			return list, fmt.Errorf("%w: record %d: %w", errInvalid, len(list), err)
		}
		list, body = append(list, m), rest
	}
	return list, nil
}

func parseRecord(body []byte) (m Message, rest []byte, err error) {
	const lineMax = 3*subject.KeyMax + 2*traceMax + 16
	end := bytes.IndexByte(body[:min(len(body), lineMax)], '\n')
	if end < 0 {
		return m, nil, errors.New(`expected a line "KEY LENGTH"`)
	}
	key, fields, _ := strings.Cut(string(body[:end]), " ")
	digits, trace, traced := strings.Cut(fields, " ")
	m.Key, rest = subject.Token(key), body[end+1:]
	if _, err := subject.Decode(m.Key); err != nil {
		return m, nil, err
	}
	length, err := strconv.ParseUint(digits, 10, 30)
	if err != nil {
		return m, nil, fmt.Errorf("expected the payload's length after the key, found %.20q", digits)
	}
	if int(length) >= len(rest) || rest[length] != '\n' {
		return m, nil, fmt.Errorf("expected a line feed after a payload of %d bytes", length)
	}
	m.Payload, rest = rest[:length], rest[length+1:]
	if !traced {
		return m, rest, nil
	}
	parent, state, hasState := strings.Cut(trace, " ")
	validState := !hasState || validTrace(state)
	if !validTrace(parent) || !validState {
		return m, nil, fmt.Errorf("traceparent and tracestate must be 1 to %d printable ASCII characters each", traceMax)
	}
	m.Header = nats.Header{subject.HeaderTraceParent: {parent}}
	if hasState {
		m.Header[subject.HeaderTraceState] = []string{state}
	}
	return m, rest, nil
}

// noResponders reports whether m is the server's notice that a request had no subscriber.
func noResponders(m *nats.Msg) bool { return len(m.Data) == 0 && m.Header.Get("Status") == "503" }

// ackError returns nil if m is JetStream's acknowledgement of a stored message.
func ackError(m *nats.Msg) error {
	if bytes.HasPrefix(m.Data, []byte(`{"stream":"LOG_`)) && !bytes.Contains(m.Data, []byte(`"error"`)) {
		return nil
	}
	if noResponders(m) {
		return jetstream.ErrNoStreamResponse
	}
	var ack struct {
		Error  *jetstream.APIError `json:"error"`
		Stream string              `json:"stream"`
	}
	switch err := json.Unmarshal(m.Data, &ack); {
	case err == nil && ack.Error != nil:
		return ack.Error
	case err != nil || ack.Stream == "":
		return jetstream.ErrInvalidJSAck
	default:
		return nil
	}
}
