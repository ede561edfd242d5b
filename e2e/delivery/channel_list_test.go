package delivery

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

// excluding takes the receiver's URL, and the audience that the channel excludes.
const excluding = "- {channel: email, url: '%s', address: {trait: email}, consent: none, exclude: %s}\n"

// holdBackfill stores an edit that no log gets until release is called: a further partition reports that it is
// still reading.
func (s *site) holdBackfill() (release func()) {
	s.Helper()
	release = s.holdNextBackfill()
	s.apply(`{audience: weekly, when: {event: Product Viewed, within: 7d}}`)
	return release
}

// holdNextBackfill keeps the next edit that needs a backfill from becoming active, until release is called.
func (s *site) holdNextBackfill() (release func()) {
	s.Helper()
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(s, err)
	report := func(revision string) {
		_, err := js.Publish(s.Context(), "$KV."+subject.BucketDefinitions+".prepared.9999", []byte(revision))
		testutil.Must(s, err)
	}
	report("0")
	return func() { report("1000000") }
}

// upload replaces the list dnc, as an HTTP caller with a scope. It fails if the upload waits.
func (s *site) upload(scope auth.Scope, ids ...string) *lists.Result {
	s.Helper()
	ctx := auth.WithPrincipal(s.Context(), auth.Principal{Scope: scope})
	var result *lists.Result
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = lists.Upload(ctx, s.control, control.Actor{Name: "test"}, "dnc", &lists.Request{Text: strings.Join(ids, "\n")})
		done <- err
	}()
	waiting, cancel := context.WithTimeout(ctx, testutil.Timeout)
	defer cancel()
	select {
	case err := <-done:
		testutil.Must(s, err)
	case <-waiting.Done():
		s.Fatal("the upload has not returned")
	}
	return result
}

func hasWarning(result *lists.Result, text string) bool {
	return slices.ContainsFunc(result.Warnings, func(w string) bool { return strings.Contains(w, text) })
}

func TestExcludedListChangesAtOnceDuringABackfill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scope   auth.Scope
		exclude string
	}{
		"by an editor":        {auth.Edit, "dnc"},
		"by an administrator": {auth.Admin, "dnc"},
		"through an audience": {auth.Admin, "blocked"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, r := start(t), receive(t, always(http.StatusOK))
			s.subscribe("ann", "bob", "cy", "dan")
			s.upload(auth.Admin, "ann")
			s.applyActive("- {audience: blocked, when: {audience: dnc}}\n"+excluding+campaigns("a", "b"), r.URL, c.exclude)
			release := s.holdBackfill()

			s.upload(c.scope, "ann", "bob")
			s.enter("a", "bob", "excluded")
			if got := s.upload(c.scope, "ann", "bob", "cy"); got.Added != 1 {
				t.Errorf("added users: got %d, want 1", got.Added)
			}
			s.enter("a", "cy", "excluded")
			s.enter("a", "dan", "delivered")

			release()
			s.applyActive(`{audience: last, when: {trait: last, eq: true}}`)
			for _, user := range []string{"ann", "bob", "cy"} {
				s.enter("b", user, "excluded")
			}
			s.wantMail(r, "a dan@")
		})
	}
}

func TestExcludedListLosesTheMembersOfARecentUpload(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.upload(auth.Admin, "ann")
	s.applyActive(excluding, r.URL, "dnc")
	s.holdBackfill()

	others := names("u", 500)
	s.upload(auth.Admin, others...)
	if got := s.upload(auth.Admin, "bob"); got.Removed != len(others) || hasWarning(got, "may stay on it") {
		t.Errorf("got %d removed users and the warnings %q, want %d and none about members", got.Removed, got.Warnings, len(others))
	}
	s.until("only bob is listed", func() bool {
		members, err := s.client.Members(t.Context(), "dnc")
		return err == nil && len(members) == 1 && members[0].Key == "bob"
	})
}

func TestListThatIsCreatedDuringABackfillExcludesItsUsers(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.subscribe("ann", "bob", "cy")
	s.applyActive(`- {audience: a, when: {event: a, within: 1d}}`)
	release := s.holdBackfill()

	warns := func(result *lists.Result, text string) {
		t.Helper()
		if !hasWarning(result, text) {
			t.Errorf("warnings: got %q, want one with %q", result.Warnings, text)
		}
	}
	warns(s.upload(auth.Admin, "ann"), "an earlier edit")
	s.apply(excluding+"- {destination: a, audience: a, channel: email}", r.URL, "dnc")
	warns(s.upload(auth.Edit, "ann", "bob"), "may stay on it")
	s.await("a", is(destination.StateRunning))
	s.track("a", "ann", "bob", "cy")
	s.until("an attempt for bob has ended", func() bool {
		all, _ := s.service.Deliveries(t.Context(), []usher.UserKey{"bob"})
		return len(all) > 0
	})

	release()
	s.ends("a", "ann", "excluded")
	s.ends("a", "bob", "excluded")
	s.ends("a", "cy", "delivered")
	s.wantMail(r, "a cy@")
}
