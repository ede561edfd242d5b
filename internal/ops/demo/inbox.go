package demo

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/usher-audiences/usher"
)

const (
	// The inbox keeps the latest messagesMax messages, and shows a visitor shownMax.
	messagesMax     = 1000
	shownMax        = 3
	messageBytesMax = 32 << 10

	// visitorDomain follows the ID in the address that the shop gives a visitor of its page.
	visitorDomain = "@visitors.example"
	// testAddress is that of the channel in campaign.yaml. Every visitor sees its messages.
	testAddress = "team@shop.example"
)

// subscription gives a visitor an address and the channel's consent. The shop's server sends it, because Usher
// takes neither from a page.
func subscription(anonymousID string) usher.Event {
	return usher.Event{
		Type: usher.Identify, AnonymousID: anonymousID,
		Traits: map[string]any{"email": anonymousID + visitorDomain, "newsletter": true},
	}
}

// message is what a destination of campaign.yaml sends, or a campaign on its channel.
type message struct {
	ID       string `json:"id"`
	To       string `json:"to"` // an address, or a visitor's ID
	Subject  string `json:"subject"`
	Campaign string `json:"campaign"` // the field that the console suggests instead of a subject
	Cart     []struct {
		Name  string  `json:"name"`
		Price float64 `json:"price"`
	} `json:"cart"`
	Test bool `json:"test"`
}

// inbox stands in for an email provider: destinations post messages, and the shop page lists them.
type inbox struct {
	// simulated takes the reminders of simulated visitors, and reports whether the key is one's.
	simulated func(usher.UserKey) bool

	mu       sync.Mutex
	messages []message // newest first
}

// receive accepts a delivery. Delivery is at least once, so a repeated ID is ignored.
func (in *inbox) receive(w http.ResponseWriter, r *http.Request) {
	var m message
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, messageBytesMax)).Decode(&m)
	if _, mistyped := errors.AsType[*json.UnmarshalTypeError](err); mistyped {
		err = nil // a campaign can map anything to a field, which is then not shown
	}
	m.ID = r.Header.Get("Webhook-Id")
	if err != nil || m.ID == "" || m.To == "" {
		http.Error(w, "expected the header webhook-id, and a JSON object with the recipient in to", http.StatusBadRequest)
		return
	}
	m.To = strings.TrimSuffix(m.To, visitorDomain)
	m.Subject = cmp.Or(m.Subject, m.Campaign, "(no subject)")
	m.Test = m.To == testAddress
	toCustomer := strings.Contains(m.To, "@") && !m.Test // of the customer list, who has no page
	if toCustomer || in.simulated(usher.UserKey(m.To)) {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if !slices.ContainsFunc(in.messages, func(other message) bool { return other.ID == m.ID }) {
		in.messages = slices.Insert(in.messages[:min(len(in.messages), messagesMax-1)], 0, m)
	}
}

// list serves GET /inbox/{key}.
func (in *inbox) list(w http.ResponseWriter, r *http.Request) {
	found := []message{}
	in.mu.Lock()
	for _, m := range in.messages {
		if (m.Test || m.To == r.PathValue("key")) && len(found) < shownMax {
			found = append(found, m)
		}
	}
	in.mu.Unlock()
	writeJSON(w, http.StatusOK, found)
}
