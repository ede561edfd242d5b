package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const comparedText = `
audience: carts
when: {event: Product Added, where: {price: {gte: 100}}}
---
audience: carts-next
status: shadow
when: {event: Product Added, where: {price: {lte: 150}}}
`

// TestShadows: shadow members are returned only on request, and can be compared with another audience, also
// after a restart.
func TestShadows(t *testing.T) {
	t.Parallel()
	config := Config{
		Server: embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2},
		Audiences: definitions(t, comparedText),
	}
	n, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	nc := connect(t, n)
	if _, err := AwaitRevision(t.Context(), nc, 1); err != nil {
		t.Fatal(err)
	}
	for key, price := range map[string]string{"little": "60", "both": "120", "more": "140", "much": "900"} {
		if _, err := nc.Request("events."+key, []byte(`{"event": "Product Added", "userId": "`+key+`", "properties": {"price": `+price+`}}`), testutil.Timeout); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, func() error {
		all, err := n.Counts(t.Context())
		testutil.Must(t, err)
		if all.Audiences["carts"].Members < 3 || all.Audiences["carts-next"].Members < 3 {
			return fmt.Errorf("got %+v, want 3 members each", all.Audiences)
		}
		return nil
	})
	wantCompared(t, n)
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantCompared(t, startForTest(t, func(c *Config) { *c = config }))
}

func wantCompared(t *testing.T, n *Node) {
	t.Helper()
	nc := connect(t, n)
	for _, c := range []struct {
		asked membersRequest
		want  []membership.UserKey
	}{
		{membersRequest{Audience: "carts"}, []membership.UserKey{"both", "more", "much"}},
		{membersRequest{Audience: "carts-next"}, nil},
		{membersRequest{Audience: "carts-next", Shadows: true}, []membership.UserKey{"both", "little", "more"}},
		{membersRequest{Audience: "carts", Except: "carts-next", Shadows: true}, []membership.UserKey{"much"}},
		{membersRequest{Audience: "carts-next", Except: "carts", Shadows: true}, []membership.UserKey{"little"}},
	} {
		page, err := ask[MembersPage](t.Context(), nc, subject.RequestMembers, c.asked, quickTimeouts())
		if err != nil {
			t.Fatal(err)
		}
		var got []membership.UserKey
		for _, m := range page.Members {
			got = append(got, m.Key)
		}
		if !slices.Equal(got, c.want) || page.Count != len(c.want) {
			t.Errorf("%+v: %d members %q, want %q", c.asked, page.Count, got, c.want)
		}
	}
	told, err := Counts(t.Context(), nc)
	if err != nil || told.Audiences["carts"].Members != 3 || told.Audiences["carts-next"].Members != 0 {
		t.Errorf("who does not ask for shadows is told %+v, %v", told, err)
	}
}

func TestIgnoredKey(t *testing.T) {
	t.Parallel()
	for body, warns := range map[string]bool{
		`{"audience": "a", "key": "u"}`:  false,
		`{"audience": "a", "after": ""}`: false,
		`{}`:                             false,
		`{"audience": "a", "key": ""}`:   true,
		`{"audience": "a", "key": null}`: true,
		`{"consistent": true}`:           true,
		`{"key": "u"}`:                   true,
	} {
		if got := new(services).ignoredKey([]byte(body)); (got != nil) != warns {
			t.Errorf("%s: got %v", body, got)
		}
	}
}

func TestMembersProblemsAreReportedOnce(t *testing.T) {
	t.Parallel()
	first := startForTest(t, nil)
	second := startForTest(t, func(c *Config) { c.NATS = &bus.Config{URL: first.URL()} })
	nc := connect(t, first)
	testutil.Eventually(t, func() error {
		if _, err := Counts(t.Context(), nc); err != nil {
			t.Fatal(err)
		}
		if len(second.Status().Partitions) == 0 {
			return errors.New("the second node owns no partition")
		}
		return nil
	})
	response, err := Ask[struct{ Warnings []api.Warning }](t.Context(), nc, subject.RequestMembers, json.RawMessage(`{"key": "u"}`), testutil.Timeout)
	if err != nil || len(response.Warnings) != 1 || response.Warnings[0].Code != api.CodeIgnoredField {
		t.Errorf("a key without an audience: got %+v, %v", response, err)
	}
	_, err = Ask[MembersPage](t.Context(), nc, subject.RequestMembers, membersRequest{Audience: "missing"}, testutil.Timeout)
	if ErrorCode(err) != errorAudienceNotFound || strings.Count(err.Error(), "missing") != 1 {
		t.Errorf("an unknown audience: got %v", err)
	}
}
