//go:build network && linux

package network

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

// hold is how long a checkout must stay unpaid before its reminder is due.
const hold = time.Second

// campaign returns the definitions of the reminder, and of a mirror of its audience.
func campaign(receiver string) string {
	return fmt.Sprintf(`audience: cart
when: {event: Checkout Started, since: Order Completed, within: lifetime}
hold_for: %v
---
{destination: reminder, audience: cart, mode: trigger, url: "%s/reminder"}
---
{destination: mirror, audience: cart, from: members, url: "%[2]s/mirror"}
`, hold, receiver)
}

// customer is the model's state of one user, who checks out once.
type customer struct {
	checkout time.Time // when it was first sent
	pays     bool
	prompt   bool // the order was stored within the hold, so no reminder is due

	reminder   string // the id of the message that they got
	remindedAt time.Time
}

// model receives the destinations' requests, and knows which are due. Each unpaid checkout gets one reminder,
// and an order within the hold prevents it. A request may be repeated after a fault, but only with its id.
type model struct {
	t *testing.T
	*httptest.Server

	mu        sync.Mutex
	customers map[string]*customer
	mirrored  map[string]mirrorRecord
	repeats   int
}

// mirrorRecord is the latest transition of a user that the mirror has received.
type mirrorRecord struct {
	n      uint64
	member bool
}

const receiverAddress = clientAddress + ":9000"

// newModel needs the network of [newHosts].
func newModel(t *testing.T) *model {
	t.Helper()
	m := &model{t: t, customers: map[string]*customer{}, mirrored: map[string]mirrorRecord{}}
	listener, err := net.Listen("tcp", receiverAddress)
	testutil.Must(t, err)
	m.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: m, ReadHeaderTimeout: attemptMax}}
	m.Start()
	t.Cleanup(m.Close)
	return m
}

func (m *model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Key, Type string
		N         uint64
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil { // a fault has cut the request short
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.URL.Path == "/mirror" {
		if body.N > m.mirrored[body.Key].n {
			m.mirrored[body.Key] = mirrorRecord{body.N, body.Type == "entered"}
		}
		return
	}
	c, id := m.customers[body.Key], r.Header.Get("Webhook-Id")
	switch {
	case c == nil || id == "":
		m.t.Errorf("%s got a reminder with id %q, want an id and a checkout", body.Key, id)
	case c.reminder == "":
		c.reminder, c.remindedAt = id, time.Now()
	case c.reminder == id:
		m.repeats++
	default:
		m.t.Errorf("%s got reminders %s and %s, want one", body.Key, c.reminder, id)
	}
}

// checkingOut must be called before the event is sent.
func (m *model) checkingOut(key string, pays bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.customers[key] = &customer{checkout: time.Now(), pays: pays}
}

// paid must be called after the order is stored.
func (m *model) paid(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.customers[key]
	c.prompt = time.Since(c.checkout) < hold
}

// delivered returns nil once these customers, who do not pay, have their reminder and are in the mirror.
func (m *model) delivered(keys []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range keys {
		reminded := m.customers[key] != nil && m.customers[key].reminder != ""
		if !reminded || !m.mirrored[key].member {
			return fmt.Errorf("%s: reminded %t, mirrored %t; want both", key, reminded, m.mirrored[key].member)
		}
	}
	return nil
}

// members returns the customers who must end up in the audience, sorted.
func (m *model) members() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.customers)), func(key string) bool { return m.customers[key].pays })
}

// settled returns nil once every due request has arrived. No customer may be active.
func (m *model) settled() error {
	if err := m.delivered(m.members()); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, record := range m.mirrored {
		if c := m.customers[key]; record.member && (c == nil || c.pays) {
			return fmt.Errorf("%s is in the mirror, but has no unpaid checkout", key)
		}
	}
	return nil
}

// judge fails the test for each reminder that was not due, and logs the longest delay of one that was.
func (m *model) judge() {
	m.mu.Lock()
	defer m.mu.Unlock()
	var reminded, prompt int
	var latest time.Duration
	for key, c := range m.customers {
		if c.prompt {
			prompt++
		}
		if c.reminder == "" {
			continue
		}
		if c.prompt {
			m.t.Errorf("%s paid within the hold and got a reminder, want none", key)
		}
		reminded++
		latest = max(latest, c.remindedAt.Sub(c.checkout)-hold)
	}
	m.t.Logf("model: %d customers, %d paid promptly, %d reminded, %d requests repeated; the latest reminder was %.1f s late",
		len(m.customers), prompt, reminded, m.repeats, latest.Seconds())
	if prompt == 0 || reminded == 0 {
		m.t.Errorf("got %d prompt orders and %d reminders, want some of each", prompt, reminded)
	}
}
