package demo

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/internal/server/web"
)

// shopServer serves the shop page, with the gateway and the browser stream that any site uses.
type shopServer struct {
	listener *listener.Listener
	feed     *feed.Feed
	server   *gateway.Server // nil until it serves
}

func (s *shopServer) serve(d *Demo, mail *inbox) error {
	conn := d.node.Conn()
	events, err := gateway.New(gateway.Config{Log: conn, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	if s.feed, err = feed.New(feed.Config{Conn: conn.NATS(), Because: true}); err != nil {
		return err
	}
	ingress.MountFeed(events, s.feed)
	mux := http.NewServeMux()
	mux.Handle("/", web.Pages("shop.html"))
	mux.Handle("/v1/", events)
	mux.Handle("/ofrep/", events)
	mux.HandleFunc("GET /inbox/{key}", mail.list)
	mux.Handle("/console", http.RedirectHandler(d.ConsoleURL, http.StatusFound)) // the browser keeps the fragment
	s.listener.Limit(partitions, listener.GatewayShare)
	s.server = gateway.Serve(s.listener, d.usage.track(mux), conn.Connected, nil)
	return nil
}

func (s *shopServer) close() error {
	if s.server == nil {
		return s.listener.Stop()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return s.server.Stop(ctx, 0, s.feed.Close)
}

const (
	// The inbox keeps the latest remindersMax reminders, and shows a visitor shownMax.
	remindersMax     = 1000
	shownMax         = 3
	reminderBytesMax = 32 << 10
)

// reminder is the payload that campaign.yaml maps.
type reminder struct {
	ID      string          `json:"id"`
	To      usher.UserKey   `json:"to"`
	Subject string          `json:"subject"`
	Cart    json.RawMessage `json:"cart"`
}

// inbox stands in for an email provider: destinations post reminders, and the shop page lists them.
type inbox struct {
	// simulated takes the reminders of simulated visitors, and reports whether the key is one's.
	simulated func(usher.UserKey) bool

	mu        sync.Mutex
	reminders []reminder // newest first
}

// receive accepts a delivery. Delivery is at least once, so a repeated id is ignored.
func (in *inbox) receive(w http.ResponseWriter, r *http.Request) {
	var m reminder
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, reminderBytesMax)).Decode(&m); err != nil || m.ID == "" || m.To == "" {
		http.Error(w, "expected a JSON object with id, to, subject and cart", http.StatusBadRequest)
		return
	}
	if in.simulated(m.To) {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if !slices.ContainsFunc(in.reminders, func(other reminder) bool { return other.ID == m.ID }) {
		in.reminders = slices.Insert(in.reminders[:min(len(in.reminders), remindersMax-1)], 0, m)
	}
}

// list serves GET /inbox/{key}.
func (in *inbox) list(w http.ResponseWriter, r *http.Request) {
	found := []reminder{}
	in.mu.Lock()
	for _, m := range in.reminders {
		if string(m.To) == r.PathValue("key") && len(found) < shownMax {
			found = append(found, m)
		}
	}
	in.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(found) // the page has gone
}
