package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestExportRoundTrip uploads an export, and erases its users, with keys that the export escapes.
func TestExportRoundTrip(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	users := map[string]bool{"+4700000001": true, "-Nq3": true, "'=x": true, "total": true}
	for id := range users {
		mustRun(t, "publish", "--nats", e.url, "--", id, `{"type": "identify", "traits": {"plan": "pro"}}`)
		e.inspect(id)
	}
	export := func(audience string) (text string) {
		e.until(audience+" has its members", func() bool {
			text = e.usher("members", audience)
			return strings.Count(text, "\n") == 1+len(users)
		})
		return write(t, "export.csv", text)
	}
	e.usher("upload", "first", write(t, "ids.txt", "+4700000001\n-Nq3\n''=x\ntotal\n"))
	if got := e.usher("upload", "second", export("first")); !strings.Contains(got, "4 added") || !strings.Contains(got, "known users: 4 of 4") {
		t.Errorf("got %q, want 4 known users", got)
	}
	file := export("second")
	if got := e.forget("--ids", file); !maps.Equal(got, users) {
		t.Errorf("erased %v, want %v", got, users)
	}
	out, said := mustRun(t, "upload", "third", write(t, "a.csv", "Name,User ID\nA,'-Nq3\nB,b@example.com\n"), "--column", "user_id", "--nats", e.url)
	if !strings.Contains(out, "1 added, 0 removed; 1 row left out") || !strings.Contains(said, `row 2, "-Nq3", is left out`) || !strings.Contains(said, "known users: 0 of 1") {
		t.Errorf("got %q and %q", out, said)
	}
}

const suppressedOffer = `---
audience: offer
when: {all: [{event: Viewed, within: 1h}, {audience: do-not-contact, is: not_member}]}
tests:
  - name: a listed user gets no offer
    timeline:
      - {at: 0s, identify: {list_do-not-contact: uploaded}}
      - {at: 1m, track: Viewed}
    expect: []
---
{destination: mail, audience: offer, mode: trigger, url: '%s', map: {user: {formula: key}}}
`

func TestSuppressedUsersGetNoOfferAfterADeploy(t *testing.T) {
	t.Parallel()
	received := newTranscript()
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(received, r.Body) }))
	t.Cleanup(receiver.Close)
	e := connectForErasure(t, serveForTest(t, "--destination-allow-private", receiver.URL))
	token := write(t, "token", createToken(t, e.installation, "deploy", "--scope", "edit"))
	overNATS, overHTTP := []string{"--nats", e.url}, []string{"--api", e.http, "--api-token-file", token}

	const reference = "audience: do-not-contact\nwhen: {trait: list_do-not-contact, eq: uploaded}\n"
	offer := fmt.Sprintf(suppressedOffer, receiver.URL)
	first := write(t, "files.yaml", reference+offer)
	mustRun(t, "validate", first, "--strict")
	mustRun(t, "test", first)
	e.usher("upload", "do-not-contact", write(t, "ids.txt", "first"))
	e.usher("apply", first)
	copied := e.usher("get", "do-not-contact")

	for _, c := range []struct {
		name, list string
		target     []string
	}{{"copy", copied, overNATS}, {"reference", reference, overHTTP}, {"omitted", "", overNATS}} {
		listed, other := "listed-"+c.name, "other-"+c.name
		e.usher("upload", "do-not-contact", write(t, "ids.txt", listed))
		files := write(t, "files.yaml", c.list+offer)
		mustRun(t, append([]string{"diff", files, "--prune"}, c.target...)...)
		mustRun(t, append([]string{"apply", files, "--prune", "--yes"}, c.target...)...)
		for _, key := range []string{listed, other} {
			e.send("events."+key, `{"userId": %q, "event": "Viewed"}`, key)
		}
		received.await(t, other)
		if got := e.inspect(listed).Memberships; len(got) != 1 || got[0].Audience != "do-not-contact" {
			t.Errorf("%s: got the memberships %+v, want only the list", c.name, got)
		}
		if got := received.String(); strings.Contains(got, listed) {
			t.Errorf("%s: got the offers %s, want none for %s", c.name, got, listed)
		}
		more := write(t, "more.yaml", buyersText)
		_, got, _ := usherRun(t, append([]string{"diff", files, more, "--prune"}, c.target...)...)
		if !strings.Contains(got, "+ buyers") || strings.Contains(got, "do-not-contact") || strings.Contains(got, "offer") {
			t.Errorf("%s: got the preview %q, want only buyers", c.name, got)
		}
	}
}
