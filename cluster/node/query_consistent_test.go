package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// consistentSite has two nodes with one partition each, and a client whose look-ups are consistent.
type consistentSite struct {
	nodes  [2]*Node
	client *usher.Client
	keys   int // how many were made
}

func TestConsistentLookups(t *testing.T) {
	t.Parallel()
	first := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText+"public: true\n") })
	second := startForTest(t, func(c *Config) { c.NATS = &bus.Config{URL: first.URL()} })
	client, err := usher.Connect(first.URL(), usher.WithConsistentLookups())
	testutil.Must(t, err)
	defer client.Close()
	testutil.Eventually(t, func() error {
		if got := len(second.Status().Partitions); got != 1 {
			return fmt.Errorf("partitions of the second node: got %d, want 1", got)
		}
		return nil
	})
	s := &consistentSite{nodes: [2]*Node{first, second}, client: client}
	t.Run("include a sign-in", s.includeSignIn)
	t.Run("are unavailable during a merge", s.unavailableDuringMerge)
	t.Run("are refused beyond their limit", s.refusedBeyondLimit)
	t.Run("free the shared slot", s.freeSharedSlot)
	t.Run("are not public", func(t *testing.T) {
		for _, subj := range []string{subject.RequestPublicProfile, subject.RequestPublicFlags} {
			request := profileRequest{Key: "ann", Consistent: true}
			_, err := Ask[struct{}](t.Context(), client.Conn(), subj, request, testutil.Timeout)
			if ErrorCode(err) != api.CodeUnknownField {
				t.Errorf("%s: got %v, want %s", subj, err, api.CodeUnknownField)
			}
		}
	})
}

func (s *consistentSite) newKey(partition int) string {
	for {
		s.keys++
		key := fmt.Sprint("key-", s.keys)
		if rules.KeyGroup(usher.UserKey(key), 2) == partition {
			return key
		}
	}
}

// buyAsGuest returns the event that signs the guest in as a user of the other partition.
func (s *consistentSite) buyAsGuest(t *testing.T, partition int) usher.Event {
	t.Helper()
	guest := s.newKey(partition)
	testutil.Must(t, s.client.Publish(t.Context(), usher.Event{Event: "Order Completed", AnonymousID: guest}))
	return usher.Event{Type: usher.Identify, AnonymousID: guest, UserID: s.newKey(1 - partition)}
}

// readers returns each kind of consistent look-up. It reports whether the user is a buyer.
func (s *consistentSite) readers(ctx context.Context) map[string]func(usher.UserKey) (bool, error) {
	routes := s.nodes[0].Operators()
	overHTTP := func(path, want string) func(usher.UserKey) (bool, error) {
		return func(key usher.UserKey) (bool, error) {
			w := httptest.NewRecorder()
			url := strings.Replace(path, "{key}", string(key), 1) + "?consistent=true"
			routes.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, url, nil))
			if w.Code != http.StatusOK {
				return false, fmt.Errorf("status %d: %s", w.Code, w.Body)
			}
			return strings.Contains(w.Body.String(), want), nil
		}
	}
	return map[string]func(usher.UserKey) (bool, error){
		"HTTP membership":     overHTTP("/v1/audiences/buyers/members/{key}", `"since"`),
		"HTTP profile":        overHTTP("/v1/profiles/{key}", `"buyers"`),
		"HTTP public profile": overHTTP("/v1/profiles/{key}/public", `"buyers"`),
		"IsMember":            func(key usher.UserKey) (bool, error) { return s.client.IsMember(ctx, "buyers", key) },
		"Profile": func(key usher.UserKey) (bool, error) {
			profile, err := s.client.Profile(ctx, key)
			return err == nil && len(profile.Memberships) == 1, err
		},
		"Memberships": func(key usher.UserKey) (bool, error) {
			entries, err := s.client.Memberships(ctx, key)
			return len(entries) == 1, err
		},
		"Explain": func(key usher.UserKey) (bool, error) {
			explanation, err := s.client.Explain(ctx, "buyers", key)
			return err == nil && explanation.Member, err
		},
		"ConsistentFlags": func(key usher.UserKey) (bool, error) {
			flags, err := s.nodes[0].ConsistentFlags(ctx, key)
			return err == nil && len(flags.Profile.Memberships) == 1, err
		},
	}
}

func (s *consistentSite) includeSignIn(t *testing.T) {
	readers := s.readers(t.Context())
	for i := range 10 {
		profile, err := s.client.PublishAndProfile(t.Context(), s.buyAsGuest(t, i%2))
		if err != nil || len(profile.Memberships) != 1 {
			t.Errorf("PublishAndProfile: got %+v, %v; want a buyer", profile, err)
		}
		for name, isBuyer := range readers {
			signIn := s.buyAsGuest(t, i%2)
			testutil.Must(t, s.client.Publish(t.Context(), signIn))
			if got, err := isBuyer(usher.UserKey(signIn.UserID)); err != nil || !got {
				t.Errorf("%s: got %v, %v; want a buyer", name, got, err)
			}
		}
	}
}

// unavailableDuringMerge holds a merge up by making the guest's log refuse its link.
func (s *consistentSite) unavailableDuringMerge(t *testing.T) {
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(t, err)
	stream, err := js.Stream(t.Context(), subject.LogStream(0))
	testutil.Must(t, err)
	accept := func(subj string) {
		config := stream.CachedInfo().Config
		config.Subjects = []string{subj}
		_, err := js.UpdateStream(t.Context(), config)
		testutil.Must(t, err)
	}
	accept(subject.Log(0, subject.KindEvents))
	signIn := s.buyAsGuest(t, 0)
	testutil.Must(t, s.client.Publish(t.Context(), signIn))
	request := membersRequest{Audience: "buyers", Key: usher.UserKey(signIn.UserID), Consistent: true}
	began := time.Now()
	got, err := call[MemberAnswer](t.Context(), s.nodes[0].services.members, request)
	if waited := time.Since(began); ErrorCode(err) != errorUnavailable || waited < catchUpMax {
		t.Errorf("got %+v, %v after %v; want %s after %v", got, err, waited, errorUnavailable, catchUpMax)
	}
	accept(subject.LogAll(0))
	if member, err := s.client.IsMember(t.Context(), "buyers", request.Key); err != nil || !member {
		t.Errorf("after the merge: got %v, %v; want a buyer", member, err)
	}
}

// refusedBeyondLimit fills the owner's slots, and asks both it and the node that forwards.
func (s *consistentSite) refusedBeyondLimit(t *testing.T) {
	slots := s.nodes[1].services.consistentSlots
	testutil.Must(t, slots.Acquire(t.Context(), consistentMax))
	defer slots.Release(consistentMax)
	key := usher.UserKey(s.newKey(s.nodes[1].Status().Partitions[0].Partition))
	for i, n := range s.nodes {
		request := membersRequest{Audience: "buyers", Key: key}
		_, err := queryMembers[MemberAnswer](t.Context(), n, request)
		testutil.Must(t, err)
		request.Consistent = true
		if _, err := call[MemberAnswer](t.Context(), n.services.members, request); ErrorCode(err) != errorUnavailable {
			t.Errorf("node %d: got %v, want %s", i, err, errorUnavailable)
		}
	}
}

func (s *consistentSite) freeSharedSlot(t *testing.T) {
	shared := semaphore.NewWeighted(1)
	freed := make(chan bool)
	s.nodes[0].services.begin(shared, func(ctx context.Context) {
		request := membersRequest{Audience: "buyers", Key: "ann", Consistent: true}
		_, _ = call[MemberAnswer](ctx, s.nodes[0].services.members, request) // a failure frees it too
		freed <- shared.TryAcquire(1)
	})
	if !<-freed {
		t.Error("got a request that still has its slot, want that free")
	}
}
