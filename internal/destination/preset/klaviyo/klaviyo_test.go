package klaviyo_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/conformance"
	"github.com/usher-audiences/usher/internal/destination/preset/klaviyo"
	"github.com/usher-audiences/usher/internal/testutil"
)

const apiKey = "pk_test_0123456789"

type resource[T any] struct {
	Data struct {
		Type, ID   string
		Attributes T
	}
}

type event struct {
	Metric        resource[struct{ Name string }]
	Profile       resource[map[string]any]
	Properties    map[string]any
	Backfill      bool
	Time          time.Time
	UniqueID      string  `json:"unique_id"`
	Value         float64 `json:"value"`
	ValueCurrency string  `json:"value_currency"`
}

// vendor enforces the documented rules of POST /api/events.
func vendor(w http.ResponseWriter, r *http.Request) {
	var request resource[event]
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&request)
	e := request.Data.Attributes
	profile, metric := e.Profile.Data, e.Metric.Data
	for _, value := range e.Properties {
		if len(fmt.Sprint(value)) > 100_000 {
			err = fmt.Errorf("a field has %d bytes", len(fmt.Sprint(value)))
		}
	}
	switch {
	case r.Method != http.MethodPost || r.URL.Path != "/api/events":
		http.NotFound(w, r)
	case r.Header.Get("Authorization") != "Klaviyo-API-Key "+apiKey:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Header.Get("Content-Type") != "application/vnd.api+json":
		w.WriteHeader(http.StatusUnsupportedMediaType)
	case r.Header.Get("Revision") != "2026-04-15", err != nil, request.Data.Type != "event", e.Properties == nil, len(e.Properties) > 400,
		metric.Type != "metric", metric.Attributes.Name == "", len(metric.Attributes.Name) >= 128, profile.Type != "profile",
		profile.ID == "" && profile.Attributes["email"] == nil && profile.Attributes["external_id"] == nil && profile.Attributes["anonymous_id"] == nil:
		http.Error(w, fmt.Sprint("invalid input: ", err), http.StatusBadRequest)
	default:
		w.WriteHeader(http.StatusAccepted)
	}
}

func subject(mapped map[string]any) conformance.Subject {
	return conformance.Subject{
		New: klaviyo.New, Config: preset.Config{Credentials: "${KEY}", Map: mapped},
		Secret: func(string) string { return apiKey }, Vendor: vendor,
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	conformance.Run(t, subject(map[string]any{"properties": map[string]any{"note": conformance.Note}}))
}

func TestEvent(t *testing.T) {
	t.Parallel()
	r := subject(map[string]any{
		"metric": "Cart Abandoned", "value": preset.Formula("data.total"), "profile": map[string]any{"email": preset.Formula("data.email")},
	}).Start(t)
	transition := conformance.Transition(t, usher.Entered, "ann", map[string]any{"total": 12.5, "email": "ann@example.com"})
	r.Deliver(transition).Equal(t, `{"data": {"type": "event", "attributes": {
		"metric": {"data": {"type": "metric", "attributes": {"name": "Cart Abandoned"}}},
		"profile": {"data": {"type": "profile", "attributes": {"external_id": "ann", "email": "ann@example.com"}}},
		"properties": {"audience_key": "cart", "cause": "deadline", "position": "1795428000123-48213-0"},
		"time": "2026-11-23T10:00:00.123Z", "unique_id": "`+transition.ID()+`", "value": 12.5}}}`)
	r.Deliver(conformance.Transition(t, usher.Entered, "anon-1", map[string]any{"total": 1, "email": "bob@example.com"}))
	if rate := r.Limits().Rate; rate*60 > 3500.001 {
		t.Errorf("%v requests per second exceed the steady limit", rate)
	}
}

func TestInvalidEvents(t *testing.T) {
	t.Parallel()
	many := map[string]any{}
	for i := range 398 {
		many[fmt.Sprint("p", i)] = true
	}
	for name, mapped := range map[string]map[string]any{
		"no identifier":    {"profile": map[string]any{"external_id": "", "email": nil}},
		"no profile":       {"profile": "ann"},
		"long metric":      {"metric": strings.Repeat("m", 128)},
		"long text":        {"properties": map[string]any{"a": []any{strings.Repeat("x", 100_001)}}},
		"backfill as text": {"backfill": "yes"},
		"many properties":  {"properties": many},
	} {
		if _, err := subject(mapped).Start(t).Encode("id", conformance.Transition(t, usher.Entered, "ann", nil)); err == nil {
			t.Errorf("%s: the event was encoded", name)
		}
	}
}

func TestLargestEvent(t *testing.T) {
	t.Parallel()
	properties := map[string]any{}
	for i := range 397 { // and the preset's three
		properties[fmt.Sprint("p", i)] = strings.Repeat("x", 500)
	}
	subject(map[string]any{"properties": properties, "profile": map[string]any{"anonymous_id": preset.Formula("anonymousId")}}).
		Start(t).Deliver(conformance.Transition(t, usher.Entered, "anon-1", nil))
}

func TestHistoryStartsNoFlow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cause                   usher.Cause
		initial, imported, want bool
		mapped                  map[string]any
	}{
		{cause: usher.CauseEvent},
		{cause: usher.CauseEvent, initial: true, want: true},
		{cause: usher.CauseEvent, imported: true, want: true},
		{cause: usher.CauseRuleChanged, want: true},
		{cause: usher.CauseReconciled, want: true},
		{cause: usher.CauseImport, want: true},
		{cause: usher.CauseRuleChanged, mapped: map[string]any{"backfill": false}},
	} {
		r, transition := subject(c.mapped).Start(t), new(usher.Transition)
		const format = `{"type": "exited", "audience": "cart", "key": "ann", "userId": "ann", "n": 2, "position": %q,
			"at": "2026-11-23T10:00:00.123Z", "cause": %q, "imported": %t}`
		if err := transition.UnmarshalJSON(fmt.Appendf(nil, format, conformance.Position, c.cause, c.imported)); err != nil {
			t.Fatal(err)
		}
		encode := r.Encode
		if c.initial {
			encode = r.EncodeInitial
		}
		item, err := encode("id", transition)
		var request resource[event]
		if err != nil || json.Unmarshal(item.Body, &request) != nil || request.Data.Attributes.Backfill != c.want {
			t.Errorf("%+v: got %s (%v)", c, item.Body, err)
		}
	}
}

func TestRefusal(t *testing.T) {
	t.Parallel()
	r := subject(map[string]any{"properties": map[string]any{"friends": conformance.Note}}).Start(t)
	for pointer, want := range map[string]string{
		"/data/attributes/profile/data/attributes/phone_number": "invalid, field profile.phone_number",
		"/data/attributes/properties/friends/bob/age":           "invalid, field properties.friends",
		"/data": "invalid",
	} {
		r.Refuse(`{"errors": [{"code": "invalid", "detail": "555 0100 is invalid", "source": {"pointer": "`+pointer+`"}}]}`, want)
	}
	r.Refuse(`{"errors": "ann"}`, "")
}

func TestPhoneNumberIsE164OrLeftOut(t *testing.T) {
	t.Parallel()
	r := subject(map[string]any{"profile": map[string]any{
		"phone_number": preset.Formula("data.phone"), "location": map[string]any{"country": preset.Formula("data.country")},
	}}).Start(t)
	for _, c := range []struct{ phone, country, want any }{
		{"+44 (0)20 7946 0958", "US", "+442079460958"},
		{"+1 415 555 0101 x12", "", "+14155550101"},
		{"(415) 555-0101", "us", "+14155550101"},
		{4155550101, "US", "+14155550101"},
		{"(415) 555-0101", "", nil},
		{"n/a", "US", nil},
	} {
		data := map[string]any{"phone": c.phone, "country": c.country}
		item, err := r.Encode("id", conformance.Transition(t, usher.Entered, "ann", data))
		testutil.Must(t, err)
		var sent resource[event]
		testutil.Must(t, json.Unmarshal(item.Body, &sent))
		if got := sent.Data.Attributes.Profile.Data.Attributes["phone_number"]; got != c.want {
			t.Errorf("%v: got %v, want %v", data, got, c.want)
		}
		_, err = r.Encode("id", conformance.Transition(t, usher.Entered, "anon-1", data))
		if got, want := errors.Is(err, preset.ErrNoAddress), c.want == nil; got != want {
			t.Errorf("%v is skipped without another identifier: got %t, want %t", data, got, want)
		}
	}
}
