package segment_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
	"github.com/usher-audiences/usher/internal/destination/preset/segment"
)

const writeKey = "test-write-key-0123456789"

// vendor enforces the documented rules of POST /v1/batch. It refuses the calls
// that Segment drops silently.
func vendor(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var request struct{ Batch []json.RawMessage }
	user, password, _ := r.BasicAuth()
	switch {
	case r.Method != http.MethodPost || r.URL.Path != "/v1/batch":
		http.NotFound(w, r)
	case user != writeKey || password != "":
		http.Error(w, "invalid write key", http.StatusUnauthorized)
	case r.Header.Get("Content-Type") != "application/json" || json.Unmarshal(body, &request) != nil:
		http.Error(w, "invalid JSON", http.StatusBadRequest)
	case len(body) > 500_000 || len(request.Batch) == 0 || len(request.Batch) > 2500:
		http.Error(w, "invalid batch size", http.StatusBadRequest)
	}
	for _, raw := range request.Batch {
		var call struct{ Type, Event, UserID, AnonymousID, MessageID string }
		if json.Unmarshal(raw, &call) != nil || len(raw) > 32_000 || call.UserID+call.AnonymousID == "" || call.MessageID == "" ||
			call.Type != "identify" && (call.Type != "track" || call.Event == "") {
			http.Error(w, "invalid call", http.StatusBadRequest)
			return
		}
	}
}

func subject(body string, mapped map[string]any) conformance.Subject {
	return conformance.Subject{
		New: segment.New, Config: preset.Config{Credentials: "${KEY}", Body: body, Map: mapped},
		Secret: func(string) string { return writeKey }, Vendor: vendor,
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for body, field := range map[string]string{"track": "properties", "identify": "traits"} {
		t.Run(body, func(t *testing.T) {
			t.Parallel()
			conformance.Run(t, subject(body, map[string]any{field: map[string]any{"note": conformance.Note}}))
		})
	}
}

func TestCalls(t *testing.T) {
	t.Parallel()
	transition := conformance.Transition(t, usher.Entered, "ann", map[string]any{"email": "ann@example.com"})
	common := `"userId": "ann", "messageId": "` + transition.ID() + `-e3b0c44298fc", "timestamp": "2026-11-23T10:00:00.123Z",
		"context": {"active": false, "personas": {"computation_class": "audience", "computation_id": "cart", "computation_key": "cart"},
			"usher": {"cause": "deadline", "position": "1795428000123-48213-0"}}`
	subject("", nil).Start(t).Deliver(transition).Equal(t, `{"batch": [{"type": "track", "event": "Audience Entered",
		"properties": {"audience_key": "cart", "cart": true, "cause": "deadline", "position": "1795428000123-48213-0"}, `+common+`}]}`)
	subject("identify", map[string]any{"traits": map[string]any{"email": preset.Formula("data.email")}}).Start(t).Deliver(transition).
		Equal(t, `{"batch": [{"type": "identify", "traits": {"cart": true, "email": "ann@example.com"}, `+common+`}]}`)
}

func TestCallsThatSegmentWouldDrop(t *testing.T) {
	t.Parallel()
	for _, field := range []string{"userId", "event"} {
		r := subject("", map[string]any{field: ""}).Start(t)
		if _, err := r.Encode("id", conformance.Transition(t, usher.Entered, "ann", nil)); err == nil {
			t.Errorf("an empty %s was encoded", field)
		}
	}
}

func TestWrongEndpointBlocks(t *testing.T) {
	t.Parallel()
	s := subject("", nil)
	s.Config.URL = "/v2/other"
	if got := s.Start(t).Send(conformance.Transition(t, usher.Entered, "ann", nil)); got.Outcome != preset.Blocked {
		t.Errorf("got %+v", got)
	}
}

func TestEachDestinationHasItsOwnMessageIDs(t *testing.T) {
	t.Parallel()
	ids := map[string]bool{}
	for _, name := range []string{"events", "traits", "events"} {
		s := subject("", nil)
		s.Config.Name = name
		var request struct{ Batch []struct{ MessageID string } }
		if err := json.Unmarshal(s.Start(t).Deliver(conformance.Transition(t, usher.Entered, "ann", nil)).Body, &request); err != nil {
			t.Fatal(err)
		}
		ids[request.Batch[0].MessageID] = true
	}
	if len(ids) != 2 {
		t.Errorf("got %v, want one for each name", ids)
	}
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	r := subject("", nil).Start(t)
	r.Refuse(`{"code": "invalid_request", "message": "ann"}`, "invalid_request")
	r.Refuse(`{"code": "ann@example.com"}`, "")
}

func TestOnlyTheDefaultRateCountsCalls(t *testing.T) {
	t.Parallel()
	for rate, want := range map[float64]float64{0: 2, 100: 100, 1000: 1000} {
		s := subject("", nil)
		s.Config.Rate = rate
		limits := s.Start(t).Limits()
		if got := limits.RequestRate(limits.Items); got != want {
			t.Errorf("rate %v: got %v full batches a second, want %v", rate, got, want)
		}
	}
}

func TestMappingCanMakeACallActive(t *testing.T) {
	t.Parallel()
	mapped := map[string]any{"context": map[string]any{"active": true}}
	call := subject("", mapped).Start(t).Deliver(conformance.Transition(t, usher.Entered, "ann", nil))
	if got := string(call.Body); !strings.Contains(got, `"active":true`) || !strings.Contains(got, `"usher":`) {
		t.Errorf("got %s, want context.active true beside context.usher", got)
	}
}
