package demo

import (
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	"github.com/usher-audiences/usher"
)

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
