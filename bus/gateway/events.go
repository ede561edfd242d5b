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

	"github.com/usher-audiences/usher/internal/wire/sdkevent"
)

func (g *Gateway) addEvents() {
	for _, path := range []string{"/v1/batch", "/v1/b", "/v1/import", "/v1/webhook", "/api/s/s2s/batch", "/api/s/s2s/event"} {
		g.routes.HandleFunc("POST "+path, g.events(""))
	}
	for _, kind := range []string{"track", "page", "screen", "identify", "group", "alias"} {
		for _, path := range []string{"/v1/" + kind, "/v1/" + kind[:1], "/api/s/" + kind, "/api/s/s2s/" + kind} {
			g.routes.HandleFunc("POST "+path, g.events(kind))
		}
	}
	// A browser SDK's own metrics, which carry no event and no key.
	g.routes.HandleFunc("POST /v1/m", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, accepted{Success: true})
	})
}

// events returns the handler that stores one event of a kind, or a batch.
func (g *Gateway) events(kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		received := time.Now()
		ctx, cancel := context.WithDeadline(r.Context(), received.Add(requestTimeout))
		defer cancel()
		r = r.WithContext(ctx)
		// This fails only without a connection, and then the body is already available.
		_ = http.NewResponseController(w).SetReadDeadline(received.Add(requestTimeout - time.Second))
		body, free, err := g.bodies.read(r)
		defer free()
		var batch *sdkevent.Batch
		if err == nil {
			batch, err = sdkevent.ParseBatch(body)
		}
		if err != nil {
			g.refuseBody(w, r, err)
			return
		}
		sent := sentKey(r)
		if sent == "" {
			sent = batch.WriteKey
		}
		key, ok := g.admit(w, r, sent)
		if !ok {
			return
		}
		if wait := g.rates.take(&key, batch.Sender(), len(batch.Events), received); wait > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
			Refuse(w, http.StatusTooManyRequests, codeRate, fmt.Sprintf("rate limit exceeded: this write key allows %d events per second", key.Rate))
			return
		}
		in := g.newIntake(&key, g.source(r, &key, kind, received))
		if err = in.addAll(ctx, batch.Events); err == nil {
			err = g.store(ctx, in.order.stages(in.events))
		}
		if err != nil {
			g.log.Warn("cannot store events", "key", key.Name, "events", len(batch.Events), "err", err)
			Refuse(w, http.StatusServiceUnavailable, codeUnavailable, "the events could not be stored: retry later")
			return
		}
		reportOf(w).Events = in.outcomes
		writeJSON(w, http.StatusOK, in.response)
	}
}

func (g *Gateway) refuseBody(w http.ResponseWriter, r *http.Request, err error) {
	if key, unknown := g.cfg.Keys.Check(r.Context(), sentKey(r)); unknown == nil {
		reportOf(w).Key = key.Name
	}
	switch {
	case errors.Is(err, errTooLarge), errors.Is(err, sdkevent.ErrTooMany):
		Refuse(w, http.StatusRequestEntityTooLarge, codeTooLarge, err.Error())
	case errors.Is(err, errBusy), errors.Is(err, errSlow):
		Refuse(w, http.StatusServiceUnavailable, codeUnavailable, err.Error())
	default:
		Refuse(w, http.StatusBadRequest, codeNotJSON, err.Error())
	}
}

func (g *Gateway) source(r *http.Request, key *Key, kind string, received time.Time) *sdkevent.Source {
	src := &sdkevent.Source{
		Type: kind, ReceivedAt: received.UnixMilli(), UserAgent: r.UserAgent(), NewMessageID: rand.Text,
		// Browsers write a new sentAt each time.
		Retried: r.Header.Get("X-Retry-Count") != "" && r.Header.Get("Origin") == "",
		Public:  key.Public, KeepAddress: g.cfg.Addresses,
	}
	if key.Public && g.cfg.Addresses {
		src.Address = visitorAddress(r)
	}
	return src
}
