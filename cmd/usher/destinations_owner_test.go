package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

const customersText = `audience: reachable
when: {trait: consent, eq: true}
---
attribute: email
value: {trait: email}
`

const reviewsText = `entity: order
id: order_id
events: [Order Fulfilled, Order Refunded]
owned: true
---
audience: review
scope: order
when:
  sequence: [{event: Order Fulfilled}, {absent: Order Refunded, for: 1s}]
  within: lifetime
  lasts: 1d
---
destination: review-mail
audience: review
url: %s
mode: trigger
require: reachable
map: {to: {formula: user.email}, order: {formula: key}, user: {formula: "userId + '/' + anonymousId"}}
`

const oldOrder = `{"event": "Order Fulfilled", "anonymousId": "phone", "properties": {"order_id": "old"}, "timestamp": "2020-01-01T00:00:00Z"}
{"event": "Order Refunded", "userId": "dee", "properties": {"order_id": "old"}, "timestamp": "2020-01-02T00:00:00Z"}
`

// step is a command, the exit code that it must have, and a pattern of its output and messages.
type step struct {
	args []string
	code int
	want string
}

func (i *installation) steps(t *testing.T, steps ...step) {
	t.Helper()
	for _, s := range steps {
		code, out, said := usherRun(t, append(s.args, "--nats", i.url)...)
		if code != s.code || !regexp.MustCompile(s.want).MatchString(out+said) {
			t.Errorf("usher %s: exit code %d, want %d and %s\n%s%s", strings.Join(s.args, " "), code, s.code, s.want, out, said)
		}
	}
}

// until repeats a command until its output has a pattern.
func (i *installation) until(t *testing.T, want string, args ...string) {
	t.Helper()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	for deadline, out := time.Now().Add(testutil.Timeout), ""; !regexp.MustCompile(want).MatchString(out); <-tick.C {
		if _, out, _ = usherRun(t, append(args, "--nats", i.url)...); time.Now().After(deadline) {
			t.Fatalf("usher %s never printed %s:\n%s", strings.Join(args, " "), want, out)
		}
	}
}

// TestTriggersReachOwners changes the owners of orders in every way while their messages wait.
func TestTriggersReachOwners(t *testing.T) {
	t.Parallel()
	got := newTranscript()
	mail := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(got, "%s\n", body)
	}))
	t.Cleanup(mail.Close)
	flags := []string{"--gateway", "127.0.0.1:0", "--gateway-notice", "0", "--destination-allow-private", mail.Listener.Addr().String()}
	i := serveForTest(t, flags...)
	run := func(args ...string) string {
		out, _ := mustRun(t, append(args, "--nats", i.url)...)
		return out
	}
	run("apply", write(t, "customers.yaml", customersText))
	run("sync", write(t, "crm.jsonl", `{"id":"ann","email":"ann@old.example","consent":true}
{"id":"bob","email":"bob@example.com","consent":true}
{"id":"cy","email":"cy@example.com","consent":true}
{"id":"dee","email":"dee@example.com","consent":true}
{"id":"eve","email":"eve@example.com","consent":true}
{"id":"fay","consent":true}
`), "--key", "id", "--state", t.TempDir())
	key := strings.TrimSpace(run("keys", "create", "shop", "--public"))
	browser := func(event string) string {
		return exchange(t, i.err.await(t, `events +(http\S+)`)[1]+"/v1/batch?writeKey="+key, "["+event+"]")
	}
	run("apply", write(t, "reviews.yaml", fmt.Sprintf(reviewsText, mail.URL)))
	run("destinations", "pause", "review-mail")
	i = i.restarted(t, flags) // a running node takes a moment to notice the pause

	for _, order := range [][2]string{{"ann", "A"}, {"ann", "B"}, {"ann", "refunded"}, {"bob", "C"}, {"eve", "E"}, {"fay", "F"}} {
		run("publish", order[0], fmt.Sprintf(`{"event": "Order Fulfilled", "properties": {"order_id": %q}}`, order[1]))
	}
	run("publish", "ann", `{"event": "Order Refunded", "properties": {"order_id": "refunded"}}`)
	browser(`{"event": "Order Fulfilled", "anonymousId": "tablet", "properties": {"order_id": "guest"}}`)
	i.until(t, `(?s)order:A.*order:B.*order:C.*order:E.*order:F.*order:guest`, "members", "review")

	run("publish", "ann", "--traits", `{"email": "ann@new.example"}`)
	run("publish", "bob", "--traits", `{"consent": false}`)
	browser(`{"type": "identify", "userId": "fay", "traits": {"email": "thief@example.com"}}`)
	run("publish", "cy", `{"type": "identify", "anonymousId": "tablet"}`)
	run("publish", "dee", `{"type": "identify", "anonymousId": "tablet"}`)
	run("forget", "eve")
	i.cancel(&interruption{syscall.SIGTERM})
	i.end(t)

	i = serveOn(t, i.data, flags...)
	run("destinations", "resume", "review-mail")
	i.until(t, `"delivered":3,.*"no_address":1,"not_required_member":1`, "destinations", "list", "--json")
	i.until(t, `"pending":0,`, "destinations", "list", "--json")
	want := []string{
		`{"order":"order:A","to":"ann@new.example","user":"ann/"}`,
		`{"order":"order:B","to":"ann@new.example","user":"ann/"}`,
		`{"order":"order:guest","to":"cy@example.com","user":"cy/tablet"}`,
	}
	if sent := slices.Sorted(slices.Values(strings.Fields(got.String()))); !slices.Equal(sent, want) {
		t.Errorf("sent %v, want %v", sent, want)
	}
	checkOwnerCommands(t, i, want[2])
}

// checkOwnerCommands runs commands on the orders of [TestTriggersReachOwners], given the guest's message.
func checkOwnerCommands(t *testing.T, i *installation, guest string) {
	test := func(args ...string) []string {
		return append([]string{"destinations", "test", "review-mail", "--dry-run"}, args...)
	}
	mirror := "{destination: crm, audience: review, to: segment, credentials: '${KEY}'}"
	i.steps(t,
		step{test("--user-key", "order:guest"), exitOK, regexp.QuoteMeta(guest)},
		step{test("--user-key", "order:C"), exitUsage, `not_required_member`},
		step{test("--attributes", `{"email": "me@example.com"}`), exitOK, `"order:usher-test","to":"me@example.com"`},
		step{[]string{"apply", write(t, "crm.yaml", mirror)}, exitUsage, `one state for each person`},
		step{[]string{"delete", "reachable"}, exitFailed, `review-mail uses audience reachable`},
		step{[]string{"inspect", "order:A"}, exitOK, `belongs to ann`},
		step{words("import --entity order " + write(t, "old.jsonl", oldOrder)), exitOK, `imported 2 events`},
		step{words("inspect order:old"), exitOK, `belongs to dee`},
	)
	i.until(t, `has written to order:old`, "inspect", "dee")
	i.steps(t, step{words("forget dee"), exitOK, ``}, step{words("inspect order:old"), exitOK, `unknown order`})
}
