package feed

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // of the script
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/visibility"
)

//go:embed usher.js
var script []byte

// ServeScript serves GET /v1/usher.js.
func (f *Feed) ServeScript(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("Cache-Control", "public, max-age=3600")
	_, _ = w.Write(script) // the browser has gone
}

// tokenBodyMax bounds the body of a request for a token.
const tokenBodyMax = 4096

// ServeToken serves POST /v1/me/token {"anonymousId": "..."}, and responds with {"token": "..."}.
func (f *Feed) ServeToken(w http.ResponseWriter, r *http.Request, site Site) {
	var request struct {
		AnonymousID string `json:"anonymousId"`
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, tokenBodyMax)).Decode(&request); err != nil {
		refuse(w, fmt.Errorf("%w: the request body must be {\"anonymousId\": \"...\"}: %w", ErrToken, err))
		return
	}
	token, err := signAnonymous(site.Secret, request.AnonymousID)
	if err != nil {
		refuse(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(map[string]string{"token": token}) // the browser has gone
}

const (
	// writeMax bounds one write. The socket's buffer holds many changes, so a write blocks only if the
	// browser has stopped reading.
	writeMax = time.Second
	// readMax bounds each read from the transitions stream.
	readMax = 10 * time.Second
)

// ServeStream answers GET /v1/me/stream: an event "memberships" with the list of
// audiences that the visitor is in, then an event "entered" or "exited" each time
// that changes. It resumes after a Last-Event-ID, or starts with "memberships" again
// if that transition is no longer stored, as after a restore. The token comes in the
// query: a browser's EventSource sets no headers. Hidden audiences are left out. If the
// installation has public attributes, an event "attributes" has them all at each change.
func (f *Feed) ServeStream(w http.ResponseWriter, r *http.Request, site Site) {
	v, err := verify(site.Secret, r.URL.Query().Get("token"))
	if err != nil {
		refuse(w, err)
		return
	}
	token, err := subject.Encode(string(v.key))
	if err != nil {
		refuse(w, fmt.Errorf("%w: %w", ErrToken, err))
		return
	}
	// A new EventSource can name an event only in its URL. When it reconnects, its header names a later one.
	lastEventID := cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("lastEventId"))
	s := &stream{feed: f, valid: site.Valid, visitor: v, user: token, lastHeartbeat: time.Now(), resumed: lastEventID != ""}
	h, err := f.join(s)
	if err != nil {
		refuse(w, err)
		return
	}
	var shared *response
	if err = s.resume(r.Context(), lastEventID); err == nil {
		shared, err = s.hijack(r.Context(), h, w)
	}
	if err != nil {
		h.leave(s)
		refuse(w, err)
		return
	}
	if err := s.followAttributes(h, false); err != nil {
		h.leave(s)
	}
	s.established = true
	h.serve(f.closing, s)
	if shared != nil {
		shared.wait()
		h.leave(s)
	}
}

// refuse writes an error. A bad token gets 403, so that the browser does not retry forever: it reconnects
// only after a server error.
func refuse(w http.ResponseWriter, err error) {
	status, code := http.StatusServiceUnavailable, "unavailable"
	switch {
	case errors.Is(err, ErrToken):
		status, code = http.StatusForbidden, "token"
	case errors.Is(err, errFull):
		w.Header().Set("Retry-After", "30")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"code": code, "message": err.Error()}) // the browser has gone
}

// stream is one browser's connection. Only the goroutine that is serving it may use its fields, except as
// noted.
type stream struct {
	feed    *Feed
	valid   func(context.Context) bool // checks the write key; nil means always valid
	visitor visitor
	user    subject.Token
	resumed bool        // the browser sent an event ID
	sent    position    // of the last transition that was sent
	pending pendingWork // guarded by the hub's lock
	polling polling     // guarded by the hub's lock
	// concealed is set once an anonymous visitor's ID turns out to be a user's. The stream then behaves as
	// for an unknown ID, because a refusal would reveal that the ID is a customer's.
	concealed bool

	visible     *visibility.Record // as last read
	followed    map[string]uint64  // the public attributes when polling last started
	established bool               // the first events have been sent
	sentHash    uint64             // of the last attributes that were sent

	buffered      []byte // output buffered until there is a connection
	connection    net.Conn
	open          atomic.Bool // connection is set
	lastHeartbeat time.Time   // last heartbeat; used only by the hub's sweep
}

// hijack takes the connection from net/http, which would keep 30 KB and two goroutines for it. An HTTP/2
// connection is shared, so hijack then returns a response, for which the caller must wait.
func (s *stream) hijack(ctx context.Context, to *hub, w http.ResponseWriter) (*response, error) {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx buffers the stream otherwise
	connection, _, err := http.NewResponseController(w).Hijack()
	early := s.buffered
	s.buffered = nil
	if errors.Is(err, http.ErrNotSupported) {
		shared := newResponse(ctx, w)
		if !to.connect(s, shared) {
			return nil, context.Canceled
		}
		return shared, s.write(early)
	}
	if err != nil {
		return nil, err
	}
	var head bytes.Buffer
	head.WriteString("HTTP/1.1 200 OK\r\n")
	h.Set("Connection", "close") // closing delimits the body
	_ = h.Write(&head)           // a buffer cannot fail
	head.WriteString("\r\n")
	head.Write(early)
	if !to.connect(s, connection) {
		return nil, errors.Join(context.Canceled, connection.Close())
	}
	if err := connection.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	return nil, s.write(head.Bytes())
}

// do carries out a batch of pending work.
func (s *stream) do(ctx context.Context, h *hub, work *pendingWork) error {
	if s.concealed {
		work.changes = nil
	}
	var err error
	switch {
	case work.rewound: // the nodes may not know yet
		err = s.resumeInTurn(ctx, s.eventID(s.sent))
	case work.behind || slices.ContainsFunc(work.changes, s.hasPassed):
		err = s.resume(ctx, s.eventID(s.sent)) // it covers work.changes
	case work.review || len(work.changes) > 0:
		err = s.sendChanges(ctx, work.changes...)
	}
	if err == nil {
		err = s.followAttributes(h, work.behind)
	}
	if err == nil && work.attributes != nil {
		err = s.sendAttributes(work.attributes)
	}
	if err != nil {
		return err
	}
	if !work.heartbeat {
		return nil
	}
	if s.valid != nil && !s.valid(ctx) {
		return ErrToken
	}
	return s.write([]byte(":\n\n"))
}

// sendChanges sends each change once, unless its audience is hidden.
func (s *stream) sendChanges(ctx context.Context, changes ...change) error {
	if err := s.refresh(ctx); err != nil {
		return err
	}
	for _, c := range changes {
		if s.concealed || s.hasPassed(c) {
			continue
		}
		t, err := s.decode(c)
		switch {
		case err != nil:
			return err
		case t.others:
			return s.conceal(ctx)
		case s.visible.Hides(t.Audience):
			continue
		}
		if err := s.sendTransition(t); err != nil {
			return err
		}
	}
	return nil
}

// hasPassed reports whether the browser has a change's sequence or a later one. Either the change was stored while the
// stream resumed, or the sequence has been reused.
func (s *stream) hasPassed(c change) bool { return c.sequence <= s.sent.sequence }

// conceal stops following the visitor's ID, and withdraws the memberships that the browser has received.
func (s *stream) conceal(ctx context.Context) error {
	s.concealed = true
	if s.sent.sequence == 0 {
		return nil
	}
	return s.sendMemberships(ctx, nil)
}

func (s *stream) sendTransition(t *transition) error {
	s.sent.moveTo(t)
	s.sent.toggle(t)
	return s.send(string(t.Type), t.Change)
}

func (s *stream) send(event string, data any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	return s.write(fmt.Appendf(nil, "event: %s\nid: %s\ndata: %s\n\n", event, s.eventID(s.sent), text))
}

func (s *stream) write(text []byte) error {
	if s.connection == nil {
		s.buffered = append(s.buffered, text...)
		return nil
	}
	if err := s.connection.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
		return err
	}
	_, err := s.connection.Write(text)
	return err
}
