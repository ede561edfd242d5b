package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/rules"
)

func TestDocumentsHaveNoWarnings(t *testing.T) {
	t.Parallel()
	documents, err := parseDocuments("http://127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	if len(documents.Resources) != 5 {
		t.Errorf("%d resources, want two destinations, a channel and two syncs", len(documents.Resources))
	}
	for _, finding := range rules.Judge(documents.Definitions, 8000) {
		if !finding.Note {
			t.Errorf("%+v", finding)
		}
	}
}

func TestOnlyARemindedVisitorOrdersMoreOften(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := new(campaign)
		var mu sync.Mutex
		orders := map[bool]float64{} // by whether the visitor was reminded
		c.play(t.Context(), 1, func(a Action) {
			reminded := a.Key[len(a.Key)-1]%2 == 0
			mu.Lock()
			defer mu.Unlock()
			if a.Event.Event == "Order Completed" {
				orders[reminded]++
			} else if reminded && !c.remind(a.Key) {
				t.Errorf("%s is not recognized as simulated", a.Key)
			}
		})
		for reminded, want := range map[bool]float64{false: ordersAnyway, true: ordersReminded} {
			if rate := orders[reminded] / (abandonersMax / 2); math.Abs(rate-want) > 0.04 {
				t.Errorf("reminded %v: %.3f ordered, want about %v", reminded, rate, want)
			}
		}
	})
}

func TestInbox(t *testing.T) {
	t.Parallel()
	in := &inbox{simulated: new(campaign).remind}
	const reminder = `{"to": "me", "subject": "Hello", "cart": [{"name": "Hat", "price": 9}]}`
	for _, tc := range []struct {
		id, body string
		status   int
	}{
		{"1", reminder, 200},
		{"1", reminder, 200},
		{"2", `{"to": "other"}`, 200},
		{"3", `{"to": "simulated-0001"}`, 200},
		{"4", `{"to": "ada.archer@example.com"}`, 200},
		{"5", `{"to": "me@visitors.example", "campaign": "Welcome", "cart": 3}`, 200},
		{"6", `{"to": "team@shop.example"}`, 200},
		{"", `{"to": "me"}`, 400},
		{"7", `{}`, 400},
		{"8", `[`, 400},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(tc.body))
		r.Header.Set("Webhook-Id", tc.id)
		in.receive(w, r)
		if w.Code != tc.status {
			t.Errorf("%s: got status %d, want %d", tc.body, w.Code, tc.status)
		}
	}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	r.SetPathValue("key", "me")
	in.list(w, r)
	var listed []message
	if err := json.Unmarshal(w.Body.Bytes(), &listed); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range listed {
		got = append(got, fmt.Sprint(m.Subject, " ", m.Cart, " ", m.Test))
	}
	if want := []string{"(no subject) [] true", "Welcome [] false", "Hello [{Hat 9}] false"}; !slices.Equal(got, want) {
		t.Errorf("listed: got %q, want %q", got, want)
	}
	if len(in.messages) != 4 {
		t.Errorf("kept: got %d messages, want 4", len(in.messages))
	}
}

func TestDemoLastsWhileInUse(t *testing.T) {
	t.Parallel()
	for _, open := range []time.Duration{time.Second, 58 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var u usage
			start := time.Now()
			page := u.track(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
			ctx, cancel := context.WithTimeout(t.Context(), open)
			defer cancel()
			go page.ServeHTTP(nil, httptest.NewRequestWithContext(ctx, http.MethodGet, "/console/live", nil))
			u.awaitUnused(t.Context(), time.Minute)
			if ran, want := time.Since(start), max(time.Minute, open+unusedMin); ran != want {
				t.Errorf("with a page open for %v, the demo ran %v, want %v", open, ran, want)
			}
		})
	}
}
