package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/internal/tracker/useragent"
)

func (g *Gateway) addEvents() {
	for _, path := range []string{"/v1/batch", "/v1/b", "/v1/import", "/v1/webhook", "/api/s/s2s/batch", "/api/s/s2s/event"} {
		g.routes.HandleFunc("POST "+path, g.events(segment("")))
	}
	for _, kind := range []string{"track", "page", "screen", "identify", "group", "alias"} {
		for _, path := range []string{"/v1/" + kind, "/v1/" + kind[:1], "/api/s/" + kind, "/api/s/s2s/" + kind} {
			g.routes.HandleFunc("POST "+path, g.events(segment(kind)))
		}
	}
	// A browser SDK's own metrics, which carry no event and no key.
	g.routes.HandleFunc("POST /v1/m", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, accepted{Success: true})
	})
}

// protocol holds what differs between the routes that accept events.
type protocol struct {
	kind      string // the call type that the route implies, if any
	parse     func(r *http.Request, body []byte) (*upload, error)
	tooLarge  int  // the status at which the clients give up an oversized request
	backlogs  bool // after an outage, a server sends all its buffered events in one request
	keyInBody bool // the body has the write key, unless the headers or the URL do
}

// upload holds the calls of a request.
type upload struct {
	sdkevent.Batch
	translation *snowplow.Batch // nil unless the calls are translated; its Calls match Events
	hideAddress bool            // the client asks that no IP address be stored
}

// segment returns the protocol of Segment, RudderStack and Jitsu, for one event of a kind or for a batch.
func segment(kind string) protocol {
	parse := func(_ *http.Request, body []byte) (*upload, error) {
		batch, err := sdkevent.ParseBatch(body)
		if err != nil {
			return nil, err
		}
		return &upload{Batch: *batch}, nil
	}
	return protocol{kind: kind, parse: parse, tooLarge: http.StatusRequestEntityTooLarge, keyInBody: true}
}

// events returns the handler that stores the events of a request.
func (g *Gateway) events(p protocol) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		received := time.Now()
		ctx, cancel := context.WithDeadline(r.Context(), received.Add(requestTimeout))
		defer cancel()
		r = r.WithContext(ctx)
		// This fails only without a connection, and then the body is already available.
		_ = http.NewResponseController(w).SetReadDeadline(received.Add(requestTimeout - time.Second))
		var key Key
		var admitted bool
		if sent := sentKey(r); sent != "" || !p.keyInBody {
			key, admitted = g.admit(w, r, sent)
			if !admitted {
				drainUnread(r)
				return
			}
		}
		body, free, err := g.bodies.read(r, p.bodyLimit(r, &key))
		defer free()
		var batch *upload
		if err == nil {
			batch, err = p.parse(r, body)
		}
		if err != nil {
			g.refuseBody(w, r, err, p.tooLarge)
			return
		}
		if !admitted {
			key, admitted = g.admit(w, r, batch.WriteKey)
			if !admitted {
				return
			}
		}
		if wait := g.rates.take(&key, batch.Sender(), len(batch.Events), received); wait > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
			Refuse(w, http.StatusTooManyRequests, codeRate, fmt.Sprintf("rate limit exceeded: this write key allows %d events per second", key.Rate))
			return
		}
		src := g.source(r, &key, p.kind, received)
		src.KeepAddress = src.KeepAddress && !batch.hideAddress
		in := g.newIntake(&key, src)
		if err = in.addAll(ctx, batch); err == nil {
			err = g.store(ctx, in.order.stages(in.events))
		}
		if err != nil {
			g.log.Warn("cannot store events", "key", key.Name, "events", len(batch.Events), "err", err)
			Refuse(w, http.StatusServiceUnavailable, codeUnavailable, "the events could not be stored: retry later")
			return
		}
		reportOf(w).Events = in.outcomes
		reportOf(w).DroppedTraits = in.droppedTraits
		writeJSON(w, http.StatusOK, in.response)
	}
}

// bodyLimit returns the size limit of a request's body.
func (p protocol) bodyLimit(r *http.Request, key *Key) int {
	if p.backlogs && !key.Public && r.ContentLength > bodyMax {
		return backlogMax
	}
	return bodyMax
}

func (g *Gateway) refuseBody(w http.ResponseWriter, r *http.Request, err error, tooLarge int) {
	if key, unknown := g.cfg.Keys.Check(r.Context(), sentKey(r)); unknown == nil {
		reportOf(w).Key = key.Name
	}
	switch {
	case errors.Is(err, errTooLarge), errors.Is(err, sdkevent.ErrTooMany), errors.Is(err, sdkevent.ErrCopies):
		Refuse(w, tooLarge, codeTooLarge, err.Error())
	case errors.Is(err, errBusy), errors.Is(err, errSlow):
		Refuse(w, http.StatusServiceUnavailable, codeUnavailable, err.Error())
	default:
		Refuse(w, http.StatusBadRequest, codeNotJSON, err.Error())
	}
}

func (g *Gateway) source(r *http.Request, key *Key, kind string, received time.Time) *sdkevent.Source {
	agent := r.UserAgent()
	agent = agent[:min(len(agent), useragent.TextMax)] // each event may read it
	src := &sdkevent.Source{
		Type: kind, ReceivedAt: received.UnixMilli(), UserAgent: agent, NewMessageID: rand.Text,
		// Browsers write a new sentAt each time.
		Retried: r.Header.Get("X-Retry-Count") != "" && r.Header.Get("Origin") == "",
		Public:  key.Public, KeepAddress: g.cfg.Addresses, Country: g.country(r),
	}
	if key.Public && g.cfg.Addresses {
		src.Address = visitorAddress(r)
	}
	return src
}
