package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

const subscriptionsText = `
- {consent: news}
- {entity: account, id: account_id, events: [Task Completed]}
- {audience: subscribed, when: {trait: news, eq: true}}
- {audience: paying, scope: account, when: {trait: plan, eq: pro}}
`

// subscriptions is a node with a consent, its channel and an entity.
type subscriptions struct {
	node   *Node
	client *usher.Client
}

func TestSubscriptions(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, subscriptionsText) })
	client, err := usher.Connect(n.URL(), usher.WithConsistentLookups())
	testutil.Must(t, err)
	defer client.Close()
	channels := map[string]*rules.Channel{"mail": {Name: "mail", Address: "email", Consent: "news"}}
	_, err = n.conn.Definitions().AddChannels(t.Context(), channels)
	testutil.Must(t, err)
	_, err = AwaitApplied(t.Context(), client.Conn(), 2)
	testutil.Must(t, err)
	s := &subscriptions{node: n, client: client}
	t.Run("the SDK sends a withdrawal that is too large", s.withdrawThroughSDK)
	t.Run("a sync reports a row that overfills its user", s.withdrawThroughSync)
	t.Run("a timeline shows a signed-out decline", s.showDecline)
	t.Run("a consistent look-up of an entity warns", s.warnOfEntity)
}

func (s *subscriptions) identify(t *testing.T, user, device string, traits map[string]any) {
	t.Helper()
	testutil.Must(t, s.client.Publish(t.Context(), usher.Event{Type: usher.Identify, UserID: user, AnonymousID: device, Traits: traits}))
}

func (s *subscriptions) wantSubscribed(t *testing.T, user usher.UserKey, want bool) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got, err := s.client.IsMember(t.Context(), "subscribed", user); err != nil || got != want {
			return errors.Join(err, fmt.Errorf("%s is subscribed: got %v, want %v", user, got, want))
		}
		return nil
	})
}

func (s *subscriptions) withdrawThroughSDK(t *testing.T) {
	large := map[string]any{"news": false, "orders": strings.Repeat("x", usher.MessageMax)}
	for user, send := range map[string]func(user string) error{
		"call": func(user string) error {
			return s.client.PublishAsync(t.Context(), usher.Event{Type: usher.Identify, UserID: user, Traits: large})
		},
		"update": func(user string) error { return s.client.UpdateTraits(t.Context(), usher.UserKey(user), large) },
	} {
		s.identify(t, user, "", map[string]any{"news": true})
		s.wantSubscribed(t, usher.UserKey(user), true)
		if err := send(user); !errors.Is(err, usher.ErrTooLarge) {
			t.Errorf("%s: got %v, want %v", user, err, usher.ErrTooLarge)
		}
		s.wantSubscribed(t, usher.UserKey(user), false)
	}
}

func (s *subscriptions) withdrawThroughSync(t *testing.T) {
	dir, long := t.TempDir(), strings.Repeat("x", 20<<10)
	s.identify(t, "full", "", map[string]any{"news": true, "orders": long})
	s.wantSubscribed(t, "full", true)
	path := filepath.Join(dir, "people.csv")
	testutil.Must(t, os.WriteFile(path, []byte("id,news,returns\nfull,false,"+long+"\nother,true,"+long+"\n"), 0o600))
	feed := traitsync.Feed{People: source.Table{From: path, Key: "id"}, Dir: filepath.Join(dir, "state")}
	var said []error
	result, err := feed.Run(t.Context(), s.client, traitsync.Options{Bad: func(err error) { said = append(said, err) }})
	testutil.Must(t, err)
	if result.Bad != 1 || !strings.HasPrefix(said[0].Error(), "full: too_large") {
		t.Errorf("got %d bad rows, %v, want that of full", result.Bad, said)
	}
	s.wantSubscribed(t, "full", false)
}

func (s *subscriptions) showDecline(t *testing.T) {
	s.identify(t, "ann", "tablet", map[string]any{"news": true, "email": "ann@example.com"})
	s.wantSubscribed(t, "ann", true)
	testutil.Eventually(t, func() error {
		s.identify(t, "", "tablet", map[string]any{"theme": "dark"})
		s.identify(t, "", "tablet", map[string]any{"news": false, "email": "ann@example.com"})
		timeline, err := Timeline(t.Context(), s.client.Conn(), "ann", 0, 0)
		if err != nil || len(timeline.Linked) == 0 {
			return errors.Join(err, errors.New("the timeline has no event of the device"))
		}
		for _, ev := range timeline.Linked {
			if !strings.Contains(ev.Ignored, "usher suppress ADDRESS --consent news") {
				t.Errorf("got %s with the note %q, want only declines, with the command", ev.Body, ev.Ignored)
			}
		}
		return nil
	})
	s.wantSubscribed(t, "ann", true)
}

func (s *subscriptions) warnOfEntity(t *testing.T) {
	type warned struct{ Warnings []api.Warning }
	for _, c := range []struct {
		key        usher.UserKey
		audience   usher.AudienceKey
		consistent bool
		want       int
	}{{"account:acme", "paying", true, 1}, {"account:acme", "paying", false, 0}, {"crm:7", "subscribed", true, 0}} {
		for subj, request := range map[string]any{
			subject.RequestProfile: profileRequest{Key: c.key, Consistent: c.consistent},
			subject.RequestMembers: membersRequest{Audience: c.audience, Key: c.key, Consistent: c.consistent},
		} {
			got, err := Ask[warned](t.Context(), s.client.Conn(), subj, request, testutil.Timeout)
			if err != nil || len(got.Warnings) != c.want {
				t.Errorf("%s, %+v: got %v, %v", subj, c, got, err)
			}
		}
		path := fmt.Sprintf("/v1/audiences/%s/members/%s?consistent=%v", c.audience, c.key, c.consistent)
		response := httptest.NewRecorder()
		s.node.Operators().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
		var got warned
		if err := json.Unmarshal(response.Body.Bytes(), &got); err != nil || len(got.Warnings) != c.want {
			t.Errorf("%s: got %s, want %d warnings", path, response.Body, c.want)
		}
	}
}
