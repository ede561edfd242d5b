package routes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
	"github.com/usher-audiences/usher/ushertest"
)

const campaignText = `
audience: offer
when: {event: Viewed, within: 1d}
carry: {views: {event: Viewed, within: 1d}}
holdout: {percent: 50}
goal: {event: Bought, within: 1d, sum: total}
---
audience: follower
when: {audience: offer}
---
audience: plain
when: {event: Viewed, within: 1d}
`

// campaign is a node on which some users have entered "offer", or were held out of it.
type campaign struct {
	*ushertest.Installation
	t                *testing.T
	api              *api.API
	treated, heldOut []string
}

func startCampaign(t *testing.T) *campaign {
	t.Helper()
	in := ushertest.Start(t, func(c *node.Config) { c.CheckpointEvery = 10 * time.Millisecond })
	c := &campaign{Installation: in, t: t, api: New(Config{Node: in.Node})}
	in.Apply(campaignText)
	nc, entries := in.Node.Conn().NATS(), make(chan *nats.Msg, 100)
	for _, pattern := range []string{subject.HeldOutAll, "audiences.offer.*"} {
		if _, err := nc.ChanSubscribe(pattern, entries); err != nil {
			t.Fatal(err)
		}
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		key := fmt.Sprint("user", i)
		if err := in.Client.Publish(t.Context(), usher.Event{UserID: key, Event: "Viewed"}); err != nil {
			t.Fatal(err)
		}
		m := <-entries
		held := m.Subject == "usher.holdout.offer."+key
		if held == strings.Contains(string(m.Data), `"data"`) {
			t.Fatalf("%s: %s", m.Subject, m.Data)
		}
		if held {
			c.heldOut = append(c.heldOut, key)
		} else {
			c.treated = append(c.treated, key)
			in.Await(usher.Entered, "follower", usher.UserKey(key))
		}
		in.Await(usher.Entered, "plain", usher.UserKey(key))
	}
	if len(c.treated) == 0 || len(c.heldOut) == 0 {
		t.Fatalf("treated %v, held out %v", c.treated, c.heldOut)
	}
	return c
}

func (c *campaign) call(method, path, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	ctx := auth.WithPrincipal(c.t.Context(), auth.Principal{Name: "ann", Kind: auth.KindToken, Scope: auth.Admin})
	c.api.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body)))
	return w
}

// awaitEnrolled polls the report until it has saved state with these group sizes.
func (c *campaign) awaitEnrolled(treated, heldOut int) (r measure.Report) {
	c.t.Helper()
	since := time.Now()
	testutil.Eventually(c.t, func() error {
		w := c.call(http.MethodGet, "/v1/audiences/offer/lift", "")
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil || w.Code != http.StatusOK {
			c.t.Fatalf("%d %s", w.Code, w.Body)
		}
		if r.AsOf.Before(since) {
			return fmt.Errorf("got a report as of %v, want %v or later", r.AsOf, since)
		}
		return nil
	})
	if r.Treated.Enrolled != treated || r.HeldOut.Enrolled != heldOut || r.Verdict != measure.TooEarly {
		c.t.Fatalf("got %+v, want %d treated and %d held out", r, treated, heldOut)
	}
	return r
}

func TestLiftLeavesOutAnAudience(t *testing.T) {
	t.Parallel()
	c := startCampaign(t)
	c.awaitEnrolled(len(c.treated), len(c.heldOut))
	lift := func(exclude string) (r measure.Report) {
		w := c.call(http.MethodGet, "/v1/audiences/offer/lift?exclude="+exclude, "")
		if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil || r.Excluded == nil {
			t.Fatalf("got %d %s, want a report with an exclusion", w.Code, w.Body)
		}
		return r
	}
	want := measure.Exclusion{Audience: "plain", Treated: len(c.treated), HeldOut: len(c.heldOut)}
	if r := lift("plain"); *r.Excluded != want || r.Treated.Enrolled+r.HeldOut.Enrolled != 0 {
		t.Errorf("got %+v and %+v, want %+v and nobody enrolled", r, r.Excluded, want)
	}

	for _, key := range []string{c.treated[0], c.heldOut[0]} {
		if err := c.Client.Publish(t.Context(), usher.Event{Type: "identify", UserID: key, Traits: map[string]any{"staff": true}}); err != nil {
			t.Fatal(err)
		}
	}
	c.Apply(campaignText + "---\naudience: staff\nwhen: {trait: staff, eq: true}")
	want = measure.Exclusion{Audience: "staff", Treated: 1, HeldOut: 1, Assumed: 2}
	testutil.Eventually(t, func() error {
		if r := lift("staff"); *r.Excluded != want || r.Treated.Enrolled != len(c.treated)-1 || !strings.Contains(r.Summary, "biased") {
			return fmt.Errorf("got %+v and %+v, want %+v and a warning", r, r.Excluded, want)
		}
		return nil
	})
	for exclude, code := range map[string]string{"follower": codeNotExcludable, "missing": api.CodeAudienceNotFound} {
		if w := c.call(http.MethodGet, "/v1/audiences/offer/lift?progress=true&exclude="+exclude, ""); !strings.Contains(w.Body.String(), code) {
			t.Errorf("%s: got %d %s, want the code %s", exclude, w.Code, w.Body, code)
		}
	}
}

// TestHeldOutUsersAreNotMembers checks every way to a membership. Pages, destinations and
// consumers read only the transitions stream and the public queries.
func TestHeldOutUsersAreNotMembers(t *testing.T) {
	t.Parallel()
	c := startCampaign(t)
	c.awaitEnrolled(len(c.treated), len(c.heldOut))
	js, _ := jetstream.New(c.Node.Conn().NATS()) // fails only for bad options
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter(">"))
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range slices.Concat(c.treated, c.heldOut) {
		seen := map[string]bool{}
		for _, name := range []string{"offer", "follower"} {
			seen["stream "+name] = info.State.Subjects["transitions."+name+"."+key] > 0
			seen["list "+name] = strings.Contains(postQuery(t, c.api, "members", `{"audience":"`+name+`"}`).Body.String(), key)
			seen["export "+name] = strings.Contains(c.call(http.MethodGet, "/v1/audiences/"+name+"/export?traits=plan", "").Body.String(), key)
			for _, query := range []string{"members", "explain"} {
				body := postQuery(t, c.api, query, fmt.Sprintf(`{"audience":%q,"key":%q}`, name, key)).Body.String()
				seen[query+" "+name] = strings.Contains(body, `"member":true`)
			}
		}
		for _, query := range []string{subject.RequestProfile, subject.RequestPublicProfile, subject.RequestPublicFlags, subject.RequestSession} {
			m, err := c.Node.Conn().NATS().Request(query, fmt.Appendf(nil, `{"key":%q}`, key), time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			_, rest, _ := strings.Cut(string(m.Data), `"memberships":[`)
			memberships, _, _ := strings.Cut(rest, "]")
			seen[query] = strings.Contains(memberships, "offer")
		}
		var explained membership.Explanation
		_ = json.Unmarshal(postQuery(t, c.api, "explain", `{"audience":"offer","key":"`+key+`"}`).Body.Bytes(), &explained) // checked below
		seen["no gate"] = len(explained.Gates) != 1 || explained.Gates[0].Rule != "holdout"
		for where, is := range seen {
			if is != slices.Contains(c.treated, key) {
				t.Errorf("%s: %s is %t; treated are %v", key, where, is, c.treated)
			}
		}
	}
	if counts, err := c.Node.Counts(t.Context()); err != nil || counts.Audiences["offer"].Members != len(c.treated) {
		t.Errorf("counts %+v, %v", counts, err)
	}
}

func TestLiftOverHTTP(t *testing.T) {
	t.Parallel()
	c := startCampaign(t)
	c.awaitEnrolled(len(c.treated), len(c.heldOut))
	for name, status := range map[string]int{"plain": http.StatusConflict, "missing": http.StatusNotFound} {
		if w := c.call(http.MethodGet, "/v1/audiences/"+name+"/lift?progress=true", ""); w.Code != status {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	lines := strings.Split(strings.TrimSpace(c.call(http.MethodGet, "/v1/audiences/offer/lift?progress=true", "").Body.String()), "\n")
	if !strings.HasPrefix(lines[0], `{"progress":{`) || !strings.HasPrefix(lines[len(lines)-1], `{"report":{`) {
		t.Errorf("got %q", lines)
	}

	if w := c.call(http.MethodPost, "/v1/erasures", `{"keys":["`+c.heldOut[0]+`"]}`); w.Code != http.StatusOK {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	c.awaitEnrolled(len(c.treated), len(c.heldOut)-1)

	for edit, ends := range map[[2]string]bool{{"views:", "n:"}: false, {"1d, sum", "24h, sum"}: false, {"1d, sum", "2d, sum"}: true, {"50", "50, salt: b"}: true} {
		body, _ := json.Marshal(applyRequest{Text: strings.Replace(campaignText, edit[0], edit[1], 1), DryRun: true}) // cannot fail
		w := c.call(http.MethodPost, "/v1/definitions", string(body))
		if w.Code != http.StatusOK || strings.Contains(w.Body.String(), `"endsMeasurements":["offer"]`) != ends {
			t.Errorf("%q: %d %s", edit, w.Code, w.Body)
		}
	}
	if w := c.call(http.MethodDelete, "/v1/definitions/plain?dryRun=true", ""); strings.Contains(w.Body.String(), "endsMeasurements") {
		t.Errorf("%s", w.Body)
	}

	c.Apply(strings.Replace(campaignText, "percent: 50", "percent: 0.01", 1))
	c.Await(usher.Entered, "follower", usher.UserKey(c.heldOut[1]))
	c.awaitEnrolled(len(c.treated)+len(c.heldOut)-1, 0)
}
