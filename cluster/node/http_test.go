package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestLookups: pages and counts are exact, also after a restart and an erasure.
func TestLookups(t *testing.T) {
	t.Parallel()
	const people = 1203 // three pages
	data := t.TempDir()
	config := Config{
		Server: embedded.Config{Data: data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2},
		Audiences: definitions(t, buyersText),
	}
	n, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := AwaitRevision(t.Context(), connect(t, n), 1); err != nil {
		t.Fatal(err)
	}
	watcher, err := client.Watch(t.Context(), "buyers", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	var keys []membership.UserKey
	for i := range people {
		keys = append(keys, membership.UserKey(fmt.Sprintf("u/%d é", i)))
		if err := client.PublishAsync(t.Context(), usher.Event{Event: "Order Completed", UserID: string(keys[i])}); err != nil {
			t.Fatal(err)
		}
	}
	for range people {
		if _, err := watcher.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, func() error { // the owner gets the acknowledgements a little later
		var counts AllCounts
		get(t, n, "/v1/audiences", http.StatusOK, &counts)
		if got := counts.Audiences["buyers"].Members; got < people {
			return fmt.Errorf("got %d members, want %d", got, people)
		}
		return nil
	})
	if err := client.PublishAsync(t.Context(), usher.Event{Type: "identify", UserID: string(keys[3]), AnonymousID: "device"}); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, func() error {
		var one MemberAnswer
		if get(t, n, "/v1/audiences/buyers/members/device", http.StatusOK, &one); one.Member {
			t.Fatalf("device: %+v", one)
		}
		if one.SignedInAs != keys[3] {
			return fmt.Errorf("got %+v, want the device signed in as %s", one, keys[3])
		}
		return nil
	})
	watcher.Stop()
	client.Close()
	slices.Sort(keys)
	wantMembers(t, n, keys)
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	n = startForTest(t, func(c *Config) { *c = config })
	wantMembers(t, n, keys)
	if err := Forget(t.Context(), connect(t, n), keys[700]); err != nil {
		t.Fatal(err)
	}
	wantMembers(t, n, slices.Delete(keys, 700, 701))
}

// wantMembers reads all pages, and checks one member and one non-member.
func wantMembers(t *testing.T, n *Node, want []membership.UserKey) {
	t.Helper()
	var got []membership.UserKey
	for after := membership.UserKey(""); ; {
		var page MembersPage
		get(t, n, "/v1/audiences/buyers/members?after="+url.QueryEscape(string(after)), http.StatusOK, &page)
		if page.Count != len(want) {
			t.Errorf("a page says that there are %d members, want %d", page.Count, len(want))
		}
		for _, m := range page.Members {
			got = append(got, m.Key)
		}
		if after = page.Next; after == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages hold %d members, want %d", len(got), len(want))
	}
	var one MemberAnswer
	if get(t, n, "/v1/audiences/buyers/members/"+url.PathEscape(string(want[0])), http.StatusOK, &one); !one.Member || one.Key != want[0] {
		t.Errorf("%s: %+v", want[0], one)
	}
	one = MemberAnswer{}
	if get(t, n, "/v1/audiences/buyers/members/nobody", http.StatusOK, &one); one.Member {
		t.Errorf("nobody: %+v", one)
	}
	var counts AllCounts
	if get(t, n, "/v1/audiences", http.StatusOK, &counts); counts.Audiences["buyers"].Members != len(want) {
		t.Errorf("counts: %+v", counts)
	}
	get(t, n, "/v1/audiences/no-such", http.StatusNotFound, &struct{}{})
	get(t, n, "/v1/audiences/buyers/members?limit=0", http.StatusUnprocessableEntity, &struct{}{})
}

func get(t *testing.T, n *Node, path string, status int, answer any) {
	t.Helper()
	w := httptest.NewRecorder()
	n.Operators().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if w.Code != status {
		t.Fatalf("%s: %d %s, want %d", path, w.Code, w.Body, status)
	}
	if err := json.Unmarshal(w.Body.Bytes(), answer); err != nil {
		t.Fatalf("%s: %s: %v", path, w.Body, err)
	}
}
