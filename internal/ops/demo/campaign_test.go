package demo

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/rules"
)

func TestDocumentsHaveNoWarnings(t *testing.T) {
	t.Parallel()
	documents, err := parseDocuments(nodeconfig.Kinds(), "http://127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	if len(documents.Resources) != 3 {
		t.Errorf("%d resources, want two destinations and a sync", len(documents.Resources))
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
	mine := `{"id": "1", "to": "me", "subject": "Hello", "cart": [{"name": "Hat"}]}`
	for _, tc := range []struct {
		body   string
		status int
	}{{mine, 200}, {mine, 200}, {`{"id": "2", "to": "other"}`, 200}, {`{"id": "3", "to": "simulated-0001"}`, 200}, {`{"to": "me"}`, 400}, {`[`, 400}} {
		w := httptest.NewRecorder()
		if in.receive(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(tc.body))); w.Code != tc.status {
			t.Errorf("%s: status %d, want %d", tc.body, w.Code, tc.status)
		}
	}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	r.SetPathValue("key", "me")
	in.list(w, r)
	var got []reminder
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got) != 1 || string(got[0].Cart) != `[{"name":"Hat"}]` || len(in.reminders) != 2 {
		t.Errorf("listed %s of %d reminders: %v", w.Body, len(in.reminders), err)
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
