package gateway_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestServerOnlyTraitsAreDropped(t *testing.T) {
	t.Parallel()
	large := `"bio":"` + strings.Repeat("x", 40_000) + `"`
	for _, c := range []struct {
		lock, kind, sent string
		want             string // the stored traits, then the context
		count            int
	}{
		{"", "identify", `"traits":{"status":1}`, `{"status":1}`, 0},
		{"status", "identify", `"traits":{"statuses": 1, "a": {"status": 1}}`, `{"statuses": 1, "a": {"status": 1}}`, 0},
		{"status", "identify", `"traits":{"status":1,"n":1.50,"st\u0061tus":null,"status.x":1}`, `{"n":1.50}`, 2},
		{"plan_*", "group", `"groupId":"g","traits":{"plan":1,"plan_id":1}`, `{"plan":1}`, 1},
		{"a.b", "identify", `"traits":{"a.b":1,"a":{"b":{"c":1},"c":2}}`, `{"a":{"c":2}}`, 1},
		{"a.*", "identify", `"traits":{"a":[{"b":1},[{"c":1}],3]}`, `{"a":[{},[{}],3]}`, 2},
		{"status", "identify", `"context":{"traits":{"status":1,"n":1}}`, `{"n":1}{"traits":{"n":1}}`, 1},
		{"status", "identify", `"traits":{},"context":{"tr\u0061its":{"status":1}}`, `{}{"tr\u0061its":{}}`, 1},
		{"status", "identify", `"traits":{"status":1},"context":{"traits":{"news":false},"n":1}`, `{}{"n":1}`, 1},
		{"status", "page", `"traits":{"status":1},"context":{"traits.status":1,"status":1}`, `{}{"status":1}`, 1},
		{"*", `IDENTIF\u0059`, `"traits":{"news":"false","sms":true,"ads":"never","paid":false}`, `{"news":"false","ads":"never"}`, 2},
		{"*", "identify", `"withdrawal":true,"traits":{"news":false,"status":1}`, `{"news":false}`, 0},
		{"*", "group", `"groupId":"g","traits":{"news":false}`, `{}`, 1},
		{"email,news", "identify", `"traits":{"news":false,"email":"e",` + large + `}`, `{"news":false,` + large + `}`, 0},
	} {
		var all reports
		log := &store{}
		key := fixedKey{Public: true, ServerOnlyTraits: strings.FieldsFunc(c.lock, func(r rune) bool { return r == ',' })}
		g := newGateway(t, gateway.Config{Log: log, Keys: key, Observer: &all, Placeholders: declaredConsents{}})
		reason := dropReason(t, post(t, g, "/v1/batch", `{"type":"`+c.kind+`","userId":"u",`+c.sent+`}`))
		var stored struct{ Traits, Context json.RawMessage }
		if err := json.Unmarshal(log.events[0].Payload, &stored); err != nil {
			t.Fatal(err)
		}
		got := string(stored.Traits) + string(stored.Context)
		if got != c.want || all[0].DroppedTraits != c.count || (reason == "server_only_trait") != (c.count > 0) {
			t.Errorf("%s in %.99s: got %.99s with %d dropped (%q), want %.99s with %d", c.lock, c.sent, got, all[0].DroppedTraits, reason, c.want, c.count)
		}
	}
}

func TestServerOnlyTraitsOnOtherPaths(t *testing.T) {
	t.Parallel()
	const secret = "the secret of the public key"
	token, err := usher.SignVisitor(secret, "u", time.Now().Add(time.Hour))
	testutil.Must(t, err)
	context := `{"traits":{"status":1,"n":1},"visitorToken":"` + token + `"}`
	entities := `{"data":[{"schema":"iglu:usher/context/jsonschema/1-0-0","data":` + context + `}]}`
	for path, body := range map[string]string{
		"/api/s/identify": `{"userId":"u","context":` + context + `}`,
		"/v1/webhook":     `{"batch":[{"type":"identify","userId":"u"}],"context":` + context + `}`,
		snowplow.Path:     trackerBatch(fmt.Sprintf(`{"e":"pv","uid":"u","co":%q}`, entities)),
	} {
		log := &store{}
		key := fixedKey{Public: true, Secret: secret, ServerOnlyTraits: []string{"status"}}
		post(t, newGateway(t, gateway.Config{Log: log, Keys: key}), path, body)
		got := string(log.events[0].Payload)
		if strings.Contains(got, "status") || !strings.Contains(got, `{"n":1}`) || !strings.Contains(got, `"verified":true`) {
			t.Errorf("%s: got %s, want a verified call with only the trait n", path, got)
		}
	}
}

// randomJSON draws an object with dotted, escaped and repeated names. Below the top it also draws other values.
func randomJSON(r *rand.Rand, depth int) string {
	names := []string{"a", "b", "c", "a.b", "a.c", "a.b.c", `\u0061`, `a\u002eb`, "traits", `tr\u0061its`, "traits.a.b"}
	var members []string
	for range r.IntN(5) {
		value := []string{"1", "1", "null"}[r.IntN(3)]
		if depth > 0 && r.IntN(3) > 0 {
			value = fmt.Sprintf([]string{"%s", "%s", "[%s, 1]"}[r.IntN(3)], randomJSON(r, depth-1))
		}
		members = append(members, `"`+names[r.IntN(len(names))]+`" : `+value)
	}
	return "{" + strings.Join(members, ", ") + "}"
}

// The engine is the judge: no rule sees the locked path, and its neighbors count as they do without the lock.
func TestPropertyNoRuleReadsALockedTrait(t *testing.T) {
	t.Parallel()
	definitions, err := rules.Parse("a.yaml", []byte(`
- {entity: team, id: team, events: [Seen], groups: true}
- {audience: locked-trait, when: {trait: a.b, exists: true}}
- {audience: locked-child, when: {trait: a.b.c, exists: true}}
- {audience: locked-row, when: {trait: a, some: {b: 1}}}
- {audience: locked-entity, scope: team, when: {trait: a.b, exists: true}}
- {audience: locked-call, when: {event: Seen, where: {traits.a.b: 1}}}
- {audience: locked-context, when: {event: Seen, where: {context.traits.a.b: 1}}}
- {audience: sibling, when: {trait: a.c, exists: true}}
- {audience: other, when: {trait: b, exists: true}}
`))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range definitions {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	log := &store{}
	open := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true}})
	locked := newGateway(t, gateway.Config{Log: log, Keys: fixedKey{Public: true, ServerOnlyTraits: []string{"a.b"}}})
	reached := make(map[membership.AudienceKey]bool)
	entered := func(g http.Handler, call string) (names []string) {
		log.events = nil
		post(t, g, "/v1/batch", call)
		run := dryrun.New(set, session.Config{}, func(p *membership.Published) {
			names = append(names, string(p.Audience))
			reached[p.Audience] = true
		})
		testutil.Must(t, run.Apply(dryrun.Message{Kind: rules.EventInput, At: 1000, Seq: 1, Body: log.events[0].Payload}))
		return names
	}
	r := rand.New(rand.NewPCG(1, 0))
	for i := range 3000 {
		const form = `{"type":%q,"event":"Seen","userId":"u","groupId":"g","traits":%s,"context":%s}`
		call := fmt.Sprintf(form, []string{"identify", "group", "track"}[i%3], randomJSON(r, 2), randomJSON(r, 3))
		want := slices.DeleteFunc(entered(open, call), func(name string) bool { return strings.HasPrefix(name, "locked") })
		if got := entered(locked, call); !slices.Equal(got, want) {
			t.Fatalf("%s: entered %q, want %q", call, got, want)
		}
	}
	if len(reached) != len(definitions)-1 {
		t.Errorf("the calls reached only %v, want every audience", reached)
	}
}
