package braze_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/braze"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
)

const apiKey = "test-rest-key-0123456789"

// vendor enforces the documented rules of POST /users/track. Like Braze, it
// reports invalid objects in a successful response.
func vendor(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var request map[string][]map[string]any
	switch {
	case r.Method != http.MethodPost || r.URL.Path != "/users/track":
		http.NotFound(w, r)
		return
	case r.Header.Get("Authorization") != "Bearer "+apiKey:
		http.Error(w, `{"message": "Invalid API key"}`, http.StatusUnauthorized)
		return
	case len(body) > 2<<20:
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return
	case json.Unmarshal(body, &request) != nil || len(request["attributes"])+len(request["events"]) > 75:
		http.Error(w, `{"message": "Max input length exceeded"}`, http.StatusBadRequest)
		return
	}
	var failures []any
	for array, objects := range request {
		for i, object := range objects {
			if problem := invalid(array, object); problem != "" {
				failures = append(failures, map[string]any{"type": problem, "input_array": array, "index": i})
			}
		}
	}
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(map[string]any{"message": "success", "errors": failures})
}

func invalid(array string, object map[string]any) string {
	_, badTime := time.Parse(time.RFC3339, fmt.Sprint(object["time"]))
	switch {
	case object["external_id"] == nil && object["user_alias"] == nil && object["email"] == nil && object["phone"] == nil:
		return "an identifier is required"
	case object["external_id"] != nil && object["user_alias"] != nil:
		return "only one primary identifier is allowed"
	case object["email_subscribe"] != nil && object["email_subscribe"] != "subscribed":
		return "email_subscribe is invalid"
	case array == "events" && (object["name"] == nil || badTime != nil || len(fmt.Sprint(object["properties"])) > 100<<10):
		return "the event is invalid"
	default:
		return ""
	}
}

func subject(mode preset.Mode, mapped map[string]any) conformance.Subject {
	return conformance.Subject{
		New: braze.New, Config: preset.Config{Credentials: "${KEY}", Mode: mode, Map: mapped},
		Secret: func(string) string { return apiKey }, Vendor: vendor, StateOnly: mode == preset.Mirror,
	}
}

func TestConformanceOfAttributes(t *testing.T) {
	t.Parallel()
	conformance.Run(t, subject(preset.Mirror, map[string]any{"note": conformance.Note}))
}

func TestConformanceOfEvents(t *testing.T) {
	t.Parallel()
	conformance.Run(t, subject(preset.Trigger, map[string]any{"properties": map[string]any{"note": conformance.Note}}))
}

func TestObjects(t *testing.T) {
	t.Parallel()
	ann, bob := conformance.Transition(t, usher.Entered, "ann", nil), conformance.Transition(t, usher.Exited, "bob", nil)
	subject(preset.Mirror, nil).Start(t).Deliver(ann, bob).
		Equal(t, `{"attributes": [{"external_id": "ann", "cart": true}, {"external_id": "bob", "cart": false}]}`)
	subject(preset.Trigger, map[string]any{"name": "Cart Abandoned"}).Start(t).Deliver(ann).
		Equal(t, `{"events": [{"external_id": "ann", "name": "Cart Abandoned", "time": "2026-11-23T10:00:00.123Z",
			"properties": {"audience_key": "cart", "cause": "deadline", "position": "1795428000123-48213-0"}}]}`)
}

func TestAnonymousUsers(t *testing.T) {
	t.Parallel()
	visitor := conformance.Transition(t, usher.Entered, "anon-1", nil)
	if _, err := subject(preset.Mirror, nil).Start(t).Encode("id", visitor); err == nil {
		t.Error("an object without an identifier was encoded")
	}
	ann := conformance.Transition(t, usher.Entered, "ann", nil)
	var mapped map[string]any
	for _, name := range []preset.Formula{"anonymousId", "key"} {
		mapped = map[string]any{"user_alias": map[string]any{"alias_label": "usher", "alias_name": name}}
		subject(preset.Mirror, mapped).Start(t).Deliver(visitor, ann).Equal(t, `{"attributes": [
			{"user_alias": {"alias_label": "usher", "alias_name": "anon-1"}, "_update_existing_only": false, "cart": true},
			{"external_id": "ann", "cart": true}]}`)
	}
	mapped["external_id"], mapped["_update_existing_only"] = nil, true
	subject(preset.Mirror, mapped).Start(t).Deliver(ann).
		Equal(t, `{"attributes": [{"user_alias": {"alias_label": "usher", "alias_name": "ann"}, "_update_existing_only": true, "cart": true}]}`)
}

func TestPartialFailure(t *testing.T) {
	t.Parallel()
	r := subject(preset.Mirror, map[string]any{"email_subscribe": preset.Formula("data.state")}).Start(t)
	var batch []*usher.Transition
	for i, state := range []string{"subscribed", "maybe", "subscribed"} {
		batch = append(batch, conformance.Transition(t, usher.Entered, fmt.Sprint("user-", i), map[string]any{"state": state}))
	}
	if got := r.Send(batch...); got.Outcome != preset.Delivered || len(got.Failed) != 1 || fmt.Sprint(got.Failed[1]) != "refused by Braze: field email_subscribe" {
		t.Errorf("got %+v, want only item 1 to fail", got)
	}
	for _, failure := range []string{`"no index"`, `{"type": "x", "index": 3}`, `{"type": "x", "index": -1}`} {
		r.Respond(http.StatusCreated, `{"message": "success", "errors": [`+failure+`]}`)
		if got := r.Send(batch...); len(got.Failed) != len(batch) {
			t.Errorf("%s: got %+v, want every item to fail", failure, got)
		}
	}
	r.Respond(http.StatusCreated, `{"message": "success", "errors": [{"type": "bad `+apiKey+`", "index": 0}]}`)
	if got := r.Send(batch...); got.Failed[0] == nil || strings.Contains(got.Failed[0].Error(), apiKey) {
		t.Errorf("got %+v, want a failure without the key", got)
	}
	r.Respond(http.StatusOK, "<html>the dashboard</html>")
	if got := r.Send(batch...); got.Outcome != preset.Retry {
		t.Errorf("another site's page: got %+v", got)
	}
}

func TestRateLimitReset(t *testing.T) {
	t.Parallel()
	r := subject(preset.Mirror, nil).Start(t)
	r.Respond(http.StatusTooManyRequests, "", "X-RateLimit-Reset", fmt.Sprint(time.Now().Add(30*time.Minute).Unix()))
	got := r.Send(conformance.Transition(t, usher.Entered, "ann", nil))
	if got.Outcome != preset.Throttled || got.RetryAfter < 20*time.Minute || got.RetryAfter > 30*time.Minute {
		t.Errorf("got %+v, want a pause of 30 minutes", got)
	}
}

func TestRateLimitRetryAfterPrecedesTheReset(t *testing.T) {
	t.Parallel()
	r := subject(preset.Mirror, nil).Start(t)
	reset := fmt.Sprint(time.Now().Add(30 * time.Minute).Unix())
	r.Respond(http.StatusTooManyRequests, "", "X-RateLimit-Retry-After", "42", "X-RateLimit-Reset", reset)
	got := r.Send(conformance.Transition(t, usher.Entered, "ann", nil))
	if got.Outcome != preset.Throttled || got.RetryAfter != 42*time.Second {
		t.Errorf("got %+v, want a pause of 42 seconds", got)
	}
}

func TestOnlyAMirrorsAttributesAreSpaced(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode preset.Mode
		body string
		want bool
	}{{preset.Mirror, "", true}, {preset.Mirror, "event", false}, {preset.Trigger, "", false}, {preset.Trigger, "attribute", false}} {
		s := subject(c.mode, nil)
		s.Config.Body = c.body
		if got := s.Start(t).Limits().Spacing; (got > 0) != c.want {
			t.Errorf("%+v: got a spacing of %v", c, got)
		}
	}
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	r := subject(preset.Mirror, nil).Start(t)
	r.Refuse(`{"message": "failed", "errors": [{"type": "EMAIL_BAD_FORMAT"}]}`, "EMAIL_BAD_FORMAT")
	r.Refuse(`{"message": "'external_id' ann is too long"}`, "field external_id")
	r.Refuse(`{"message": "ANN", "errors": ["ann"]}`, "")
}
