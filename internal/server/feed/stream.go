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
	"strings"
	"sync/atomic"
	"time"

	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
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

// Change is one entry or exit as a browser receives it. Instants are RFC 3339.
type Change struct {
	ID        string               `json:"id"`
	Audience  usher.AudienceKey    `json:"audience"`
	Type      usher.TransitionType `json:"type"`
	At        time.Time            `json:"at"`     // when it happened
	Stored    time.Time            `json:"stored"` // when Usher had stored the transition
	Cause     usher.Cause          `json:"cause"`
	Live      bool                 `json:"live"`
	Event     string               `json:"event,omitempty"`     // name of the event that caused it
	MessageID string               `json:"messageId,omitempty"` // of that event
	ExpiresAt *time.Time           `json:"expiresAt,omitempty"` // time alone does not end the membership before this instant
	Because   []usher.Reason       `json:"because,omitempty"`
}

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
	if err = s.begin(r.Context(), lastEventID); err == nil {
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
	last    position    // of the last transition that was sent or skipped as hidden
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
	case work.behind || slices.ContainsFunc(work.changes, s.last.isOverwrittenBy):
		err = s.resume(ctx, s.eventID()) // it reads work.changes again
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

// begin sends the memberships, or the changes since the browser's last event ID.
func (s *stream) begin(ctx context.Context, lastEventID string) error {
	select {
	case s.feed.reading <- struct{}{}:
		defer func() { <-s.feed.reading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.resume(ctx, lastEventID); err != nil || !s.concealed {
		return err
	}
	s.buffered = nil // it may hold transitions from before the ID became a user's
	return s.resume(ctx, lastEventID)
}

// resume sends the changes after an event ID. If the ID names no stored transition of the
// visitor, or other audiences were hidden then, the memberships come first.
func (s *stream) resume(ctx context.Context, eventID string) error {
	if err := s.readVisibility(); err != nil {
		return err
	}
	eventID, epoch, _ := strings.Cut(eventID, "-")
	last, found, err := s.locate(ctx, eventID)
	if err != nil {
		return err
	}
	if s.last, s.sent = last, last; !found || epoch != s.epoch() {
		s.last, s.sent = position{}, position{}
		if err := s.sendMemberships(ctx); err != nil {
			return err
		}
	}
	return s.catchUp(ctx)
}

func (s *stream) sendMemberships(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	messages, err := jetstreamext.GetLastMsgsFor(ctx, s.feed.js, subject.StreamTransitions, []string{subject.UserTransitions(s.user)})
	if err != nil {
		return err
	}
	var latest []change
	for m, err := range messages {
		if errors.Is(err, jetstreamext.ErrNoMessages) {
			break // the visitor has no transitions
		}
		if err != nil {
			return err
		}
		latest = append(latest, change{m.Sequence, m.Time, m.Data})
	}
	if err := s.readVisibility(); err != nil { // after the transitions, so that it covers them
		return err
	}
	if s.concealed || slices.ContainsFunc(latest, s.isOthers) {
		s.concealed, latest = true, nil
	}
	memberships := []*Change{}
	for _, stored := range latest {
		c, err := s.decode(stored)
		if err != nil {
			return err
		}
		if s.advance(stored, c) && c.Type == usher.Entered {
			memberships = append(memberships, c)
		}
	}
	return s.send("memberships", memberships)
}

// advance moves the stream past a transition and reports whether the browser may see it.
func (s *stream) advance(stored change, c *Change) bool {
	at, visible := position{stored.sequence, stored.stored}, !s.visible.Hides(c.Audience)
	if at.sequence > s.last.sequence {
		s.last = at
	}
	if visible && at.sequence > s.sent.sequence {
		s.sent = at
	}
	return visible
}

// catchUpMax bounds the transitions that share one read of the visibility record.
const catchUpMax = 64

// catchUp sends the transitions after the last one that the browser has. It asks the
// stream's leader, which has them all.
func (s *stream) catchUp(ctx context.Context) error {
	for {
		var batch []change
		for after := s.last.sequence; len(batch) < catchUpMax; {
			c, err := s.next(ctx, after+1)
			if err != nil {
				return err
			}
			if c == nil {
				break
			}
			batch, after = append(batch, *c), c.sequence
		}
		if len(batch) == 0 {
			return nil
		}
		if err := s.sendChanges(ctx, batch...); err != nil || len(batch) < catchUpMax {
			return err
		}
	}
}

// next reads the visitor's first transition at or after a sequence, nil if there is none.
func (s *stream) next(ctx context.Context, from uint64) (*change, error) {
	if s.concealed {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	m, err := leader.Get(ctx, s.feed.cfg.Conn, subject.StreamTransitions, leader.Query{Seq: from, Next: subject.UserTransitions(s.user)})
	if err != nil || m == nil {
		return nil, err
	}
	return &change{m.Seq, m.Time, m.Data}, nil
}

// sendChanges sends each change once, unless its audience is hidden.
func (s *stream) sendChanges(ctx context.Context, changes ...change) error {
	if err := s.refresh(ctx); err != nil {
		return err
	}
	for _, c := range changes {
		if s.concealed || c.sequence <= s.last.sequence {
			continue
		}
		if s.isOthers(c) {
			return s.conceal(ctx)
		}
		decoded, err := s.decode(c)
		if err == nil && s.advance(c, decoded) {
			err = s.send(string(decoded.Type), decoded)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOthers reports whether a transition shows that the visitor's ID is an entity's key, or that an anonymous
// visitor's is a user ID.
func (s *stream) isOthers(c change) bool {
	var t usher.Transition
	return t.UnmarshalJSON(c.data) == nil && (t.Scope != "" || s.visitor.anonymous && t.UserID == string(s.visitor.key))
}

// conceal stops following the visitor's ID, and withdraws the memberships that the browser has received.
func (s *stream) conceal(ctx context.Context) error {
	if s.concealed = true; s.sent.sequence == 0 {
		return nil
	}
	return s.resume(ctx, "")
}

// decode converts a stored transition to the form that a browser receives.
func (s *stream) decode(c change) (*Change, error) {
	var t usher.Transition
	if err := t.UnmarshalJSON(c.data); err != nil {
		return nil, fmt.Errorf("transition %d: %w", c.sequence, err)
	}
	out := &Change{
		ID: t.ID(), Audience: t.Audience, Type: t.Type, At: t.At, Stored: c.stored, Cause: t.Cause, Live: t.Live,
		Event: t.Event, MessageID: t.MessageID,
	}
	if !t.ExpiresAt.IsZero() {
		out.ExpiresAt = &t.ExpiresAt
	}
	if s.feed.cfg.Because {
		out.Because = t.Because
	}
	return out, nil
}

func (s *stream) send(event string, data any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	return s.write(fmt.Appendf(nil, "event: %s\nid: %s\ndata: %s\n\n", event, s.eventID(), text))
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
