package doctor_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestSyncedTraitsThatPagesMaySet(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {consent: news}
- {entity: team, id: team_id, events: [Seen], groups: true}
- {entity: store, id: store_id, events: [Seen]}
- {channel: mail, url: "https://mail.example/send", address: {trait: contact.email}, consent: news}
- {audience: large, scope: team, when: {trait: seats, gt: 5}}
- {audience: open, scope: store, when: {trait: hours, gt: 5}}
- audience: reader
  carry: {name: {trait: name}}
  when:
    any:
      - {trait: status, eq: active}
      - {trait: account.tier, eq: gold}
      - {trait: plan_id, eq: 1}
      - {trait: theme, eq: dark}
      - {trait: news, eq: true}
      - {trait: contact, exists: true}
`)
	ctx, keys := t.Context(), s.Conn().WriteKeys()
	notes := func() []bus.Finding {
		return slices.DeleteFunc(s.warnings(), func(f bus.Finding) bool { return f.Check != "keys" })
	}
	for key, traits := range map[string]map[string]any{
		"ann":     {"status": nil, "plan_id": 1, "news": true, "contact": "c", "name": "Ann"},
		"team:1":  {"seats": 1, "theme": "dark"},
		"store:1": {"hours": 1},
	} {
		token, err := subject.Encode(key)
		testutil.Must(t, err)
		update, err := json.Marshal(map[string]any{"userId": key, "traits": traits})
		testutil.Must(t, err)
		_, err = s.Conn().NATS().Request("traits."+string(token), update, testutil.Timeout)
		testutil.Must(t, err)
	}
	_, err := keys.Create(ctx, &bus.WriteKey{Name: "backend"})
	testutil.Must(t, err)
	wantFindings(t, notes())

	_, err = keys.Create(ctx, &bus.WriteKey{Name: "my site", Public: true, ServerOnlyTraits: []string{"plan_*"}})
	testutil.Must(t, err)
	_, err = s.Conn().SyncState("crm").SwapHead(ctx, []byte(`{"shape":{"names":["account"]}}`), 0)
	testutil.Must(t, err)
	wantFindings(t, notes(), "note keys*: account.tier, seats, status ->*update 'my site' --server-only-traits 'plan_*,account.tier,seats,status'`")

	_, err = keys.Update(ctx, "my site", func(key *bus.WriteKey) error {
		key.ServerOnlyTraits = append(key.ServerOnlyTraits, "account", "s*")
		return nil
	})
	testutil.Must(t, err)
	wantFindings(t, notes())
}

func TestKeysThatLetEchoesIn(t *testing.T) {
	t.Parallel()
	s := startShop(t, "{audience: seen, when: {event: Seen, within: 1d}}")
	keys := s.Conn().WriteKeys()
	for _, key := range []*bus.WriteKey{{Name: "site", Public: true}, {Name: "new", DropEchoes: true}, {Name: "segment"}} {
		_, err := keys.Create(t.Context(), key)
		testutil.Must(t, err)
	}
	s.send(1, "ann", `"userId":"ann","event":"Seen","context":{"library":{"name":"usher"}}`)
	wantFindings(t, s.warnings())
	s.send(2, "ann", `"userId":"ann","event":"Audience Exited","context":{"usher":{"cause":"deadline"}}`)
	wantFindings(t, s.warnings(), "warning keys*(2, *run `usher keys update segment --drop-echoes`")
	testutil.Must(t, keys.Revoke(t.Context(), "segment"))
	wantFindings(t, s.warnings())
}
