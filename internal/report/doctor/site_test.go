package doctor_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules/audience"
)

// shop is a node with a site's checks.
type shop struct {
	*testnode.Node
	t    *testing.T
	site *doctor.Site
}

func startShop(t *testing.T, documents string, allowed ...string) *shop {
	t.Helper()
	policy := outbound.Policy{Env: func(string) (string, bool) { return "", false }}
	for _, host := range allowed {
		testutil.Must(t, policy.AllowPrivateHost(host))
	}
	c := node.Config{
		Kinds:           control.Kinds{catalog.Resource(), traitsync.Resource(), catalog.ChannelResource()},
		OpenDestination: func(cfg preset.Config) (preset.Sender, error) { return catalog.Open(cfg, policy) },
	}
	s := &shop{Node: testnode.Start(t, c), t: t}
	s.site = doctor.NewSite(s.Control())
	s.apply(documents)
	return s
}

func (s *shop) apply(text string) *control.Documents {
	s.t.Helper()
	documents, err := s.Control().Kinds().Parse(map[string][]byte{"shop.yaml": []byte(text)})
	testutil.Must(s.t, err)
	plan, err := s.Control().Apply(s.t.Context(), control.Actor{Name: "test"}, &control.Request{Documents: documents})
	testutil.Must(s.t, err)
	s.Activated(s.t.Context(), plan.Definitions.Revision)
	return documents
}

// send stores an event for each number below n, which replaces # in the key and in the members.
func (s *shop) send(n int, key, members string) {
	s.t.Helper()
	events := make([]bus.Event, n)
	for i := range events {
		numbered := strings.NewReplacer("#", fmt.Sprint(i))
		token, err := subject.Encode(numbered.Replace(key))
		testutil.Must(s.t, err)
		events[i] = bus.Event{Key: token, Payload: []byte("{" + numbered.Replace(members) + "}")}
	}
	testutil.Must(s.t, s.Conn().Ingest(s.t.Context(), events))
}

// warnings examines the site anew.
func (s *shop) warnings() []bus.Finding {
	return slices.DeleteFunc(doctor.NewSite(s.Control()).Examine(s.t.Context()), func(f bus.Finding) bool { return f.Severity == bus.Fine })
}

// affecting returns the findings of an audience, with the site's cache.
func (s *shop) affecting(key usher.AudienceKey) []bus.Finding {
	s.t.Helper()
	found, err := s.site.Affecting(s.t.Context(), key, s.Destinations().Examine(s.t.Context()))
	testutil.Must(s.t, err)
	return found
}

// matchFindings compares findings in order. Each wanted text has parts that are separated by *.
func matchFindings(got []bus.Finding, want ...string) error {
	matches := func(f bus.Finding, parts string) bool {
		text := fmt.Sprintf("%s %s %s: %s -> %s", f.Severity, f.Check, f.About, f.Found, f.Remedy)
		return !slices.ContainsFunc(strings.Split(parts, "*"), func(part string) bool { return !strings.Contains(text, part) })
	}
	if !slices.EqualFunc(got, want, matches) {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}

func wantFindings(t *testing.T, got []bus.Finding, want ...string) {
	t.Helper()
	if err := matchFindings(got, want...); err != nil {
		t.Error(err)
	}
}

func TestInexactResultsNameTheirDefinition(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {attribute: hourly, value: {sum: rows, of: Upload, within: 1h}}
- {audience: heavy, when: {attribute: hourly, gte: 5000}}
- {audience: exact, when: {sum: rows, of: Upload, within: {this: month}, gte: 5000}}
`)
	s.send(5, "ann", `"userId":"ann","event":"Upload","properties":{"rows":[`+strings.Repeat("1,", 999)+`1]}`)
	want := []string{"warning definitions attribute:hourly: *inexact", "warning definitions heavy: *inexact"}
	isOther := func(f bus.Finding) bool { return !strings.Contains(f.Found, "inexact") }
	testutil.Eventually(t, func() error { return matchFindings(slices.DeleteFunc(s.warnings(), isOther), want...) })
	wantFindings(t, slices.DeleteFunc(s.affecting("heavy"), isOther), want...)
	wantFindings(t, s.affecting("exact"))
}

func TestRenamedEvent(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {audience: unpaid, when: {event: Product Added, within: 1d, since: Order Completed}}
- {audience: both-names, when: {event: [Order Completed, order_completed], within: 1d}}
- {attribute: orders, value: {event: Order Completed, within: 1d}}
- {audience: loyal, when: {attribute: orders, gte: 3}}
- {audience: browsing, when: {event: "Product *", within: 1d}}
- {audience: paused, status: paused, when: {event: Signed Up, within: 1d}}
`)
	for _, name := range []string{"Order Completed", "Order Complete", "Production Started", "signedUp"} {
		s.send(1, "u", `"userId":"u","event":"`+name+`"`)
	}
	s.send(1, "u", `"userId":"u","type":"page","name":"order_completed"`)
	wantFindings(t, s.warnings())
	s.send(6, "u#", `"userId":"u#","event":"order_completed"`)
	s.send(5, "u#", `"userId":"u#","event":"product_viewed"`)
	const renamed = `warning events conditions: event Order Completed misses 6 of 7 events, such as "order_completed"`
	wantFindings(t, s.warnings(), renamed+"*affects attribute:orders ->", `"product_viewed"*affects browsing ->`, renamed+"*enter wrongly*affects unpaid ->")
	wantFindings(t, s.affecting("unpaid"), renamed)
	wantFindings(t, s.affecting("loyal"), renamed)
	wantFindings(t, s.affecting("both-names"))
}

func TestPageIsNoMisspelledEventOfAnEntity(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{entity: order, id: order_id, events: ["Order *"]}`)
	misspelled := func() []bus.Finding {
		return slices.DeleteFunc(s.warnings(), func(f bus.Finding) bool { return f.About != "conditions" })
	}
	s.send(5, "u", `"userId":"u","type":"page","name":"order-history"`)
	wantFindings(t, misspelled())
	s.send(5, "u", `"userId":"u","event":"order_shipped"`)
	wantFindings(t, misspelled(), `"order_shipped"*affects entity:order ->`)
}

func TestSampleIsReusedUntilAnEdit(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{audience: cart, when: {event: Product Added, within: 1d}}`)
	wantFindings(t, s.affecting("cart"))
	s.send(5, "u", `"userId":"u","event":"productAdded"`)
	wantFindings(t, s.affecting("cart"))
	s.apply(`{audience: cart, when: {event: Product Added, within: 2d}}`)
	wantFindings(t, s.affecting("cart"), `"productAdded"`)
}

func TestSampleIsTheEndOfEachLog(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{audience: cart, when: {event: Product Added, within: 1d}}`)
	s.send(5, "u", `"userId":"u","event":"productAdded"`)
	for range 26 {
		s.send(1000, "u", `"userId":"u","event":"Scrolled"`)
	}
	s.send(5, "u", `"userId":"u","event":"product_added"`)
	wantFindings(t, s.warnings(), `misses 5 of 5 events, such as "product_added"`, `the id "u" has sent`)
}

func TestIDsOfManyPeople(t *testing.T) {
	t.Parallel()
	s := startShop(t, `[{audience: cart, when: {event: Added, within: 1d}}, {audience: readers, when: {event: Read, within: 1d}}]`)
	s.send(20, "ann", `"userId":"ann","anonymousId":"device-#","event":"Added"`)
	wantFindings(t, s.warnings())
	s.send(21, "0", `"userId":0,"anonymousId":"page-#","event":"Added","origin":"public"`)
	s.send(21, "api", `"userId":"api","anonymousId":"server-#","event":"Read"`)
	s.send(2, "NaN", `"anonymousId":"NaN","event":"Added"`)
	const zero, shared = `user id "0" comes from 21 devices*affects cart ->`, `anonymous id "NaN" (events: 2)*affects cart ->`
	wantFindings(t, s.warnings(), zero, `user id "api"*affects readers ->`, shared)
	for i := range 3 { // so the server makes up its anonymous ids
		s.send(10, "u#", fmt.Sprintf(`"userId":"u#","anonymousId":"random-#-%d","event":"Read"`, i))
	}
	wantFindings(t, s.warnings(), zero, shared)
}

func TestOrderFromPageAndServer(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {audience: bought, when: {event: Order, within: 1d}, goal: {event: Order, within: 1d}}
- {audience: repeat, when: {event: Order, count: 2, within: 1d}}
- {audience: spent, when: {sum: total, of: Order, within: 1d, gte: 100}}
- {audience: confirmed, when: {event: Order, where: {source: backend}, count: 2, within: 1d}}
`)
	const fromPage, fromServer = `"origin":"public","anonymousId":"a#",`, `"userId":"u#",`
	s.send(2, "a#", fromPage+`"event":"Order","dedupId":"once-#","properties":{"order_id":"once-#","total":5}`)
	s.send(2, "u#", fromServer+`"event":"Order","dedupId":"once-#","properties":{"order_id":"once-#","total":5}`)
	s.send(2, "a#", fromPage+`"event":"Order","properties":{"order_id":"undefined","total":5}`)
	s.send(2, "u#", fromServer+`"event":"Order","properties":{"order_id":"undefined","total":5}`)
	s.send(3, "a#", fromPage+`"event":"Order","properties":{"order_id":"10#","total":5}`)
	s.send(3, "u#", fromServer+`"event":"Shipped","properties":{"order_id":10#}`)
	wantFindings(t, s.warnings())
	s.send(3, "u#", fromServer+`"event":"Order","properties":{"order_id":10#,"total":5,"source":"backend"}`)
	s.send(1, "a#", fromPage+`"event":"Shipped","properties":{"order_id":10#}`)
	wantFindings(t, s.warnings(), `warning events orders:*"Order"*orders: 3,*affects repeat, spent ->*--deduplicate-by order_id`, `note events orders:*"Shipped"`)
}

func TestSeveralCurrencies(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {audience: measured, when: {event: Viewed, within: 1d}, goal: {event: Order, within: 1d, sum: total}}
- {audience: euros, when: {sum: total, of: Order, where: {currency: EUR}, within: 1d, gte: 500}}
- {entity: account, id: account, events: [Order]}
- {audience: key-account, scope: account, when: {sum: total, of: Order, within: 1d, gte: 500}}
`)
	s.send(2, "u#", `"userId":"u#","event":"Order","properties":{"total":80,"currency":"EUR","account":"acme"}`)
	wantFindings(t, s.warnings())
	s.send(1, "u#", `"userId":"u#","event":"Order","properties":{"total":900,"currency":"JPY","account":"acme"}`)
	wantFindings(t, s.affecting("measured"), `warning events measured:*2 in "EUR", 1 in "JPY"`)
	wantFindings(t, s.affecting("key-account"), `warning events key-account:*"JPY"`)
	wantFindings(t, s.affecting("euros"))
}

func TestStoredWarningsAreThoseOfValidate(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {entity: account, id: account, events: [Task]}
- {audience: intended, scope: account, when: {event: Task, within: session}}
`)
	wantFindings(t, s.warnings())
	documents := s.apply(`
{entity: order, id: order_id, events: [Placed, Shipped], owned: true}
---
{audience: shipped, scope: order, when: {event: Shipped}}
---
{audience: impossible, when: {all: [{trait: age, gt: 5, lt: 3}, {event: “Placed”, within: 1d}]}}
---
{destination: mail, audience: shipped, mode: trigger, url: 'https://example.invalid/', map: {to: {formula: data.email}}}
`)
	var want, got []string
	for _, w := range documents.Warnings(audience.SessionIdle) {
		if !w.Note {
			want = append(want, w.Message)
		}
	}
	for _, f := range slices.Concat(s.affecting("shipped"), s.affecting("impossible")) {
		if f.Check == "definitions" {
			got = append(got, f.Found)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) || len(want) < 4 || len(s.warnings()) != len(want) {
		t.Errorf("got %q on the audiences and %q in all, want %q, which are at least 4", got, s.warnings(), want)
	}
}

func TestWarningOfTwoConditionsIsReportedOnce(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {entity: account, id: account, events: [Task]}
- {audience: busy, scope: account, when: {any: [{event: Reply, within: 1h}, {event: Reply, count: 5, within: 2h}]}}
`)
	if got := s.warnings(); len(got) != 1 {
		t.Errorf("got %q, want one warning that Reply is not copied", got)
	}
}

func TestBlockedCampaignExpires(t *testing.T) {
	t.Parallel()
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	t.Cleanup(vendor.Close)
	s := startShop(t, fmt.Sprintf(`
- {channel: email, url: '%s', address: {trait: email}, consent: none}
- {audience: checkout, when: {event: Checkout, within: 4h}}
- {audience: mirrored, when: {event: Checkout, within: 4h}}
- {destination: reminder, audience: checkout, channel: email, max_age: 10m}
- {destination: crm, audience: mirrored, url: '%[1]s'}
`, vendor.URL), vendor.Listener.Addr().String())
	testutil.Eventually(t, func() error {
		s.send(1, "u", `"userId":"u","type":"identify","traits":{"email":"u@example.com"}`)
		return matchFindings(s.Destinations().Examine(t.Context()), "ok destinations crm: running", "ok destinations reminder: running")
	})
	s.send(1, "u", `"userId":"u","event":"Checkout"`)
	testutil.Eventually(t, func() error {
		return matchFindings(s.affecting("checkout"), "error destinations reminder: blocked*max_age of 10m expire unsent")
	})
	testutil.Eventually(t, func() error {
		return matchFindings(s.affecting("mirrored"), "error destinations crm: blocked*nothing is lost")
	})
}

func TestLaterSpellingIsReportedUnlessItIsAStray(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {audience: pricing, when: {page: /pricing}}
- {audience: paying, when: {trait: plan, eq: pro}}`)
	send := func(n int, path, plan string) {
		s.send(n, "u#", `"type":"page","userId":"u#","properties":{"path":"`+path+`"}`)
		s.send(n, "u#", `"type":"identify","userId":"u#","traits":{"plan":"`+plan+`"}`)
	}
	send(5, "/pricing", "pro")
	send(2, "/pricing/", "PRO")
	wantFindings(t, s.warnings())
	send(3, "/pricing/", "PRO")
	wantFindings(t, s.warnings(),
		`plan misses 5 of 10 values, such as "PRO": add ci: true; this affects paying -> *the edit loses no history`,
		`page /pricing misses 5 of 10 views, such as "/pricing/"`)
}
