package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const offerAudiences = `- {audience: subscribed, when: {trait: offers, eq: true}}
- {audience: offer, when: {event: Offer Earned, within: 1h}}
- {attribute: mailbox, value: {trait: mailbox}}
`

const offerMail = `{destination: mail, audience: offer, url: %q, mode: trigger, require: subscribed, map: {to: {formula: user.mailbox}}}`

// mailShop is a shop that mails offers to its subscribers.
type mailShop struct {
	*installation
	t *testing.T
}

func (s *mailShop) run(args ...string) string {
	s.t.Helper()
	out, _ := mustRun(s.t, append(args, "--nats", s.url)...)
	return strings.TrimSpace(out)
}

// identify sends a page's identify call.
func (s *mailShop) identify(key, user, members string) {
	s.t.Helper()
	exchange(s.t, s.err.await(s.t, `events +(http\S+)`)[1]+"/v1/identify?writeKey="+key, fmt.Sprintf(`{"userId": %q, %s}`, user, members))
}

func (s *mailShop) connect() *nats.Conn {
	s.t.Helper()
	nc, err := nats.Connect(s.url)
	testutil.Must(s.t, err)
	s.t.Cleanup(nc.Close)
	return nc
}

// checkReplays checks that the replay of a draft agrees with the live subscribers.
func (s *mailShop) checkReplays(subscribed map[string]bool) {
	s.t.Helper()
	for user, want := range subscribed {
		q := past.Question{Key: membership.UserKey(user), Draft: "{audience: draft, when: {trait: offers, eq: true}}", At: time.Now().UnixMilli()}
		if x, err := node.ExplainMore(s.t.Context(), s.connect(), q); err != nil || x.Member != want {
			s.t.Errorf("the replay of %s: got %+v, %v; want member %v", user, x, err, want)
		}
	}
}

func (s *mailShop) checkIgnored(user string) {
	s.t.Helper()
	line, err := node.Timeline(s.t.Context(), s.connect(), membership.UserKey(user), 0, 1)
	if err != nil || !strings.Contains(line.Events[0].Ignored, "offers") {
		s.t.Errorf("the timeline of a forged grant: got %+v, %v; want it marked as ignored", line, err)
	}
}

func (s *mailShop) awaitEvaluated() {
	s.t.Helper()
	nc := s.connect()
	testutil.Eventually(s.t, func() error { return aged.Evaluated(s.t.Context(), nc) })
}

func (i *installation) restarted(t *testing.T, flags []string) *installation {
	t.Helper()
	i.cancel(&interruption{syscall.SIGTERM})
	i.end(t)
	return serveOn(t, i.data, flags...)
}

func TestNoMailAfterMyOptOutOrToAGuestsAddress(t *testing.T) {
	t.Parallel()
	got := newTranscript()
	mail := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(got, "%s\n", body)
	}))
	t.Cleanup(mail.Close)
	old := agedtest.Start(t, agedtest.Config{Seed: 1, Definitions: offerAudiences})
	flags := []string{"--gateway", "127.0.0.1:0", "--gateway-notice", "0", "--destination-allow-private", mail.Listener.Addr().String(),
		"--partitions", fmt.Sprint(old.Node.Installation().Partitions)}
	old.Stop()
	s := &mailShop{serveOn(t, old.Data, flags...), t}
	page, strict := s.run("keys", "create", "page", "--public"), s.run("keys", "create", "strict", "--public", "--require-consent", "Ads")
	id := make(map[string]string)
	consents := map[string]any{"stays": true, "leaves": true, "untracked": true, "returns": true, "refused": false}
	for n, name := range []string{"stays", "leaves", "untracked", "returns", "refused", "forged-before", "forged-after"} {
		id[name] = workload.CustomerID(100 + n)
		s.run("publish", id[name], "--traits", fmt.Sprintf(`{"mailbox": "%s@example.com"}`, name))
		if consent, stated := consents[name]; stated {
			s.run("publish", id[name], "--traits", fmt.Sprintf(`{"offers": %v}`, consent))
		}
	}
	const grant, withdrawal = `"traits": {"offers": true}`, `"traits": {"offers": false}`
	s.identify(page, id["forged-before"], grant)
	s.awaitEvaluated()
	s.steps(t,
		step{[]string{"apply", write(t, "mail.yaml", fmt.Sprintf(offerMail, mail.URL))}, exitOK, `consent: offers`},
		step{[]string{"apply", "--yes", write(t, "consent.yaml", "consent: offers")}, exitOK, `subscribed: 5 members; 0 enter, 1 leave`},
		step{words("destinations pause mail"), exitOK, ``},
	)
	s.installation = s.restarted(t, flags) // a running node takes a moment to notice the pause
	for _, user := range id {
		s.run("publish", user, `{"event": "Offer Earned"}`)
	}

	s.identify(page, id["forged-after"], grant)
	s.identify(page, id["leaves"], withdrawal+`, "timestamp": "2020-01-01T00:00:00Z"`)
	s.identify(page, id["returns"], withdrawal)
	testutil.Eventually(t, func() error { // the gateway learns of the declaration a moment after the partitions
		s.identify(strict, id["untracked"], withdrawal)
		if members := s.run("members", "subscribed"); strings.Contains(members, id["untracked"]) {
			return fmt.Errorf("subscribers: got %s, want them without %s", members, id["untracked"])
		}
		return nil
	})
	for _, name := range []string{"stays", "refused"} {
		s.run("publish", "guest-"+name, `{"type": "identify", "anonymousId": "guest-`+name+`", "traits": {"offers": true, "mailbox": "guest@example.com"}}`)
		s.identify(page, id[name], `"anonymousId": "guest-`+name+`"`)
		s.until(t, id[name], "inspect", "guest-"+name)
	}
	s.installation = s.restarted(t, flags)

	s.run("sync", write(t, "crm.csv", "id,offers\n"+id["leaves"]+",true\n"), "--key", "id", "--state", t.TempDir())
	s.run("publish", id["returns"], "--traits", `{"offers": true}`)
	s.awaitEvaluated()
	s.run("destinations", "resume", "mail")
	s.until(t, `"delivered":2,.*"not_required_member":5`, "destinations", "list", "--json")
	want := []string{`{"to":"returns@example.com"}`, `{"to":"stays@example.com"}`}
	if sent := slices.Sorted(slices.Values(strings.Fields(got.String()))); !slices.Equal(sent, want) {
		t.Errorf("mail: got %v, want %v", sent, want)
	}
	s.until(t, `note .*trait_ignored.*offers`, "doctor")
	s.checkIgnored(id["forged-after"])
	s.checkReplays(map[string]bool{id["stays"]: true, id["leaves"]: false, id["untracked"]: false, id["forged-before"]: false})
}
