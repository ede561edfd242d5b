package console_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

// page sends requests as the console's page does.
type page struct {
	t          *testing.T
	url, token string
}

func openPage(t *testing.T, url string) *page {
	t.Helper()
	p := &page{t: t, url: url}
	var who struct{ Token string }
	p.ask(http.MethodGet, "session", nil, http.StatusOK, &who)
	p.token = who.Token
	return p
}

func (p *page) ask(method, path string, body any, want int, into any) {
	p.t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		p.t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.url+"/console/"+path, strings.NewReader(string(data)))
	if err != nil {
		p.t.Fatal(err)
	}
	r.Header.Set("Usher-Token", p.token)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		p.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if err := json.NewDecoder(response.Body).Decode(into); err != nil || response.StatusCode != want {
		p.t.Fatalf("%s %s: got %d, %+v, %v; want %d", method, path, response.StatusCode, into, err, want)
	}
}

type done struct {
	Version uint64
	InForce bool
	Message string
	Theirs  *struct {
		YAML    string
		Version uint64
	}
}

// TestApply: a stored definition is active, and comes back as it was written. An edit of an outdated version
// gets a conflict, and changes nothing.
func TestApply(t *testing.T) {
	t.Parallel()
	n, server := start(t)
	p := openPage(t, server.URL)
	apply := func(text string, version uint64, status int) (d done) {
		t.Helper()
		p.ask(http.MethodPost, "change/apply", map[string]any{"text": text, "version": version}, status, &d)
		return d
	}
	stored := func() (d struct {
		YAML    string
		Version uint64
	}) {
		t.Helper()
		p.ask(http.MethodGet, "definition?key=carts", nil, http.StatusOK, &d)
		return d
	}
	const first = "# why\naudience: carts\nwhen:   {event: Cart Viewed} # as laid out\n"
	if d := apply(first, 0, http.StatusOK); d.Version != 1 || !d.InForce {
		t.Errorf("a new one: %+v", d)
	}
	if got := stored(); got.YAML != first || got.Version != 1 {
		t.Errorf("stored is %+v, want what was written", got)
	}
	second := strings.Replace(first, "Cart Viewed", "Product Added", 1)
	if d := apply(second, 0, http.StatusConflict); d.Theirs == nil || d.Theirs.YAML != first || d.Theirs.Version != 1 {
		t.Errorf("as if it were new: %+v, want theirs", d)
	}
	if d := apply(second, 1, http.StatusOK); d.Version != 2 {
		t.Errorf("a change: %+v", d)
	}
	commented := "# because\n" + second
	if d := apply(commented, 2, http.StatusOK); d.Version != 2 || stored().YAML != commented {
		t.Errorf("another comment: %+v, %+v; want it with no new version", d, stored())
	}
	apply("audience: carts\nwhen: {evnt: x}\n", 2, http.StatusBadRequest)
	apply(first+"---\n"+buyersText, 2, http.StatusBadRequest)

	// A deletion by another client, which stores no text.
	if _, err := n.Conn().Definitions().Delete(t.Context(), "carts"); err != nil {
		t.Fatal(err)
	}
	if d := apply(first, 2, http.StatusConflict); d.Theirs != nil || d.Message == "" {
		t.Errorf("one that was deleted: %+v", d)
	}
	var d done
	p.ask(http.MethodPost, "change/delete", map[string]any{"audience": "buyers", "version": 7}, http.StatusConflict, &d)
	p.ask(http.MethodPost, "change/delete", map[string]any{"audience": "buyers", "version": 1}, http.StatusOK, &d)
	if manifest, _, err := n.Conn().Definitions().Current(t.Context()); err != nil || len(manifest.Audiences) != 0 {
		t.Errorf("there are %+v, %v; want none", manifest, err)
	}
	p.token = ""
	p.ask(http.MethodPost, "change/apply", map[string]any{"text": first}, http.StatusForbidden, &d)
}
