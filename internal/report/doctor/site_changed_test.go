package doctor_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestTriggerOnATraitWithTwoSources(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {destination: mail, audience: mailed, mode: trigger, url: "https://mail.example/send"}
- {audience: mailed, when: {audience: moved}}
- {audience: unsent, when: {changed: city, within: 1d}}
- audience: moved
  when:
    any:
      - {changed: plan, to: free, within: 1d}
      - {changed: stored, to: free, within: 1d}
      - {changed: loaded, to: free, within: 1d}
      - {changed: of_pages, to: free, within: 1d}
      - {changed: of_servers, to: free, within: 1d}
      - {changed: items, to: free, within: 1d}
`)
	_, err := s.Conn().SyncState("crm").SwapHead(t.Context(), []byte(`{"shape":{"names":["stored","items"]}}`), 0)
	testutil.Must(t, err)
	for _, members := range []string{
		`"traits":{"plan":"pro","stored":"pro","loaded":"pro","of_servers":"pro","city":"Oslo"}`,
		`"origin":"public","traits":{"of_pages":"pro"}`,
		`"imported":true,"traits":{"loaded":"free"}`,
		`"changedAfter":5,"traits":{"plan":"free","of_pages":"free","city":"Rome"}`,
		`"traits":{"items":["free"]}`,
	} {
		_, err := s.Conn().NATS().Request("traits.ann", []byte(`{"userId":"ann",`+members+`}`), testutil.Timeout)
		testutil.Must(t, err)
	}
	found := slices.DeleteFunc(s.warnings(), func(f bus.Finding) bool { return !strings.HasPrefix(f.Found, "both") })
	wantFindings(t, found, "warning*moved*the trait plan,*", "warning*the trait stored,*", "note*the trait loaded,*")
}

func TestFirstIdentifyIsNoted(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {entity: order, id: order_id, events: [Placed], owned: true}
- {audience: shipped, scope: order, when: {changed: tracking, from: {exists: false}, within: 1d}}
- {audience: moved, when: {changed: city, within: 1d}}
- {audience: welcome, when: {changed: email, from: {exists: false}, within: 1d}}
`)
	found := slices.DeleteFunc(s.warnings(), func(f bus.Finding) bool { return !strings.Contains(f.Found, "first identify") })
	wantFindings(t, found, "note*welcome*no change of email*")
}
