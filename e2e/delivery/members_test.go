package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	freeCarts = "audience: cart\nwhen: {trait: plan, eq: free}\ncarry: {note: {trait: note}}\n"
	// noteBytes makes a few hundred entries fill a pull.
	noteBytes = 3000
	// slowRate is how many transitions a second a slow receiver takes.
	slowRate = 50
)

// setPlan makes users enter or exit freeCarts.
func (s *site) setPlan(plan string, users ...string) {
	s.Helper()
	traits := map[string]any{"plan": plan, "note": strings.Repeat("x", noteBytes)}
	for _, user := range users {
		event := usher.Event{Type: usher.Identify, UserID: user, Traits: traits}
		testutil.Must(s, s.client.PublishAsync(s.Context(), event))
	}
	testutil.Must(s, s.client.Flush(s.Context()))
}

// awaitMembers waits until the stream has exactly these members, which are sorted.
func (s *site) awaitMembers(want []string) {
	s.Helper()
	testutil.Eventually(s, func() error {
		entries, err := s.client.Members(s.Context(), "cart")
		if err != nil {
			return err
		}
		var got []string
		for _, entry := range entries {
			got = append(got, string(entry.Key))
		}
		return compareSets(got, want)
	})
}

func sorted(groups ...[]string) []string {
	return slices.Sorted(slices.Values(slices.Concat(groups...)))
}

// compareSets takes sorted keys.
func compareSets(got, want []string) error {
	without := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(key string) bool {
			_, found := slices.BinarySearch(some, key)
			return found
		})
	}
	missing, extra := without(want, got), without(got, want)
	if len(missing)+len(extra) == 0 {
		return nil
	}
	return fmt.Errorf("of %d members, %d are missing %v and %d are extra %v",
		len(want), len(missing), missing[:min(3, len(missing))], len(extra), extra[:min(3, len(extra))])
}

// copyOfList is a receiver's list of members, which applies the transitions as they arrive.
type copyOfList struct {
	pace *rate.Limiter

	mu      sync.Mutex
	members map[string]bool
	got     []usher.Transition
}

func newCopyOfList(pace rate.Limit) *copyOfList {
	return &copyOfList{pace: rate.NewLimiter(pace, 1), members: make(map[string]bool)}
}

func (c *copyOfList) apply(ctx context.Context, t usher.Transition) error {
	if err := c.pace.Wait(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.got = append(c.got, t)
	if t.Type == usher.Entered {
		c.members[string(t.Key)] = true
	} else {
		delete(c.members, string(t.Key))
	}
	return nil
}

func (c *copyOfList) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var t usher.Transition
	if json.NewDecoder(r.Body).Decode(&t) != nil || c.apply(r.Context(), t) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// serve returns the URL of the list.
func (c *copyOfList) serve(t *testing.T) string {
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	return server.URL
}

func (c *copyOfList) keys() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.members))
}

func (c *copyOfList) transitions() []usher.Transition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.got)
}

// awaitDrained waits until no destination and no durable consumer has a pending transition.
func (s *site) awaitDrained() {
	s.Helper()
	testutil.Eventually(s, func() error {
		statuses, err := s.service.Statuses(s.Context())
		if err != nil {
			return err
		}
		consumers, err := destination.Consumers(s.Context(), s.client.Conn())
		if err != nil {
			return err
		}
		for _, status := range statuses {
			if status.Pending > 0 || status.NoConsumer {
				return fmt.Errorf("got %+v", status)
			}
		}
		for _, consumer := range consumers {
			if consumer.Pending > 0 {
				return fmt.Errorf("got %+v", consumer)
			}
		}
		return nil
	})
}

func connectAs(t *testing.T, url, role string) *usher.Client {
	t.Helper()
	client, err := usher.Connect(url, usher.WithUser(role, role))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// TestEveryReaderGetsEveryMember starts each reader with more members than fit into a pull, and disturbs the load.
func TestEveryReaderGetsEveryMember(t *testing.T) {
	t.Parallel()
	cluster := servers.Start(t, servers.Config{Servers: 3, Partitions: 2})
	url := cluster.URL()
	first, second := joinNode(t, url, "first", open), joinNode(t, url, "second", open)
	s := siteOf(t, first, connectAs(t, url, "operator"))
	s.applyFirst(freeCarts)

	// The former members' entries lie between the others, and far from their exits.
	early, late, leaving := names("early", 1500), names("late", 1000), names("leaving", 100)
	former, returned, newcomers := names("former", 300), names("returned", 200), names("new", 100)
	s.setPlan("free", slices.Concat(early, former, returned, late, leaving)...)
	s.setPlan("paid", slices.Concat(former, returned)...)
	s.setPlan("free", returned...)
	s.awaitMembers(sorted(early, late, leaving, returned))

	lists := s.startReaders(t, url)
	set, err := connectAs(t, url, "subscriber").MemberSet(t.Context(), "cart")
	testutil.Must(t, err)
	defer set.Stop()
	awaitProgress(s, lists)
	stopLoads := s.keepLoading(connectAs(t, url, "subscriber"), sorted(early, late, returned))
	s.setPlan("paid", leaving...)
	s.setPlan("free", newcomers...)

	testutil.Must(t, second.Stop(t.Context()))
	joinNode(t, url, "second", open)
	s.changeLeaders(t, cluster)
	awaitProgress(s, lists)
	cluster.StopAll()
	cluster.StartAll()
	cluster.AwaitReady(t)
	for _, list := range lists {
		list.pace.SetLimit(rate.Inf)
	}

	want := sorted(early, late, returned, newcomers)
	s.awaitMembers(want)
	stopLoads()
	s.awaitDrained()
	testutil.Eventually(t, func() error { return compareSets(lists["Watch"].keys(), want) })
	testutil.Must(t, checkOrder(lists["Watch"].transitions()))
	for reader := range lists {
		if err := compareSets(lists[reader].keys(), want); err != nil {
			t.Errorf("%s: %v", reader, err)
		}
		if old := slices.DeleteFunc(lists[reader].transitions(), isNews); len(old) > 0 {
			t.Errorf("%s: got %d transitions of past memberships, such as %s %s", reader, len(old), old[0].Key, old[0].Type)
		}
	}
	testutil.Eventually(t, func() error { return compareMemberSet(set, want) })
	testutil.Eventually(t, func() error { return s.comparePages(want) })
}

// keepLoading repeats loads until the returned function is called. One may fail during a fault, but a result must be
// right about the users that do not change.
func (s *site) keepLoading(client *usher.Client, stable []string) (stop func()) {
	var loads atomic.Int64
	stopLoads := sync.OnceFunc(retry.Every(2*time.Second, func(time.Time) {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		defer cancel()
		own, err := client.Memberships(ctx, usher.UserKey(stable[0]))
		if err == nil && len(own) != 1 {
			s.Errorf("Memberships: got %d, want 1", len(own))
		}
		entries, err := client.Members(ctx, "cart")
		if err != nil {
			return
		}
		var got []string
		for _, entry := range entries {
			if key := string(entry.Key); !strings.HasPrefix(key, "leaving") && !strings.HasPrefix(key, "new") {
				got = append(got, key)
			}
		}
		if err := compareSets(got, stable); err != nil {
			s.Errorf("Members: %v", err)
		}
		loads.Add(1)
	}))
	s.Cleanup(stopLoads)
	return func() {
		s.until("a load succeeds", func() bool { return loads.Load() > 0 })
		stopLoads()
	}
}

// checkOrder checks that the members come first, and then each user's transitions once, in order and without a gap.
func checkOrder(transitions []usher.Transition) error {
	last := make(map[usher.UserKey]uint64)
	for i, t := range transitions {
		isMember := t.Current && last[t.Key] == 0 && (i == 0 || transitions[i-1].Current)
		isChange := !t.Current && t.N == last[t.Key]+1
		if !isMember && !isChange {
			return fmt.Errorf("got transition %d of %s after %d, current: %t", t.N, t.Key, last[t.Key], t.Current)
		}
		last[t.Key] = t.N
	}
	return nil
}

// isNews is false for the transitions of memberships that had ended before the readers started.
func isNews(t usher.Transition) bool {
	if strings.HasPrefix(string(t.Key), "returned") {
		return t.N == 3
	}
	return !strings.HasPrefix(string(t.Key), "former")
}

// startReaders returns the slow lists that the readers fill, by reader. The clients are subscribers.
func (s *site) startReaders(t *testing.T, url string) map[string]*copyOfList {
	t.Helper()
	lists := make(map[string]*copyOfList)
	for _, reader := range []string{"mirror", "group", "Consume", "Watch"} {
		lists[reader] = newCopyOfList(slowRate)
	}
	s.apply("{destination: mirror, audience: cart, from: members, url: '%s'}\n---\n"+
		"{destination: group, audience: cart, from: members, to: workers, ack_wait: 5s}", lists["mirror"].serve(t))
	s.await("group", is(destination.StateRunning))
	for range 2 {
		client := connectAs(t, url, "subscriber")
		s.background(func(ctx context.Context) error {
			return client.Work(ctx, "group", lists["group"].apply, usher.WithWorkers(8))
		})
		s.background(func(ctx context.Context) error {
			options := []usher.ConsumeOption{usher.FromMembers(), usher.WithTakeover(5 * time.Second)}
			return client.Consume(ctx, "cache", "cart", lists["Consume"].apply, options...)
		})
	}
	watcher, err := connectAs(t, url, "subscriber").Watch(t.Context(), "cart", usher.WithMembers())
	testutil.Must(t, err)
	s.background(func(ctx context.Context) error {
		defer watcher.Stop()
		for {
			transition, err := watcher.Next(ctx)
			if err == nil {
				err = lists["Watch"].apply(ctx, transition)
			}
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				return err
			}
		}
	})
	return lists
}

// awaitProgress waits until each list has had further transitions.
func awaitProgress(s *site, lists map[string]*copyOfList) {
	s.Helper()
	before := make(map[string]int)
	for reader, list := range lists {
		before[reader] = len(list.transitions())
	}
	for reader, list := range lists {
		s.until(reader+" progresses", func() bool {
			got := len(list.transitions())
			return got > before[reader]+10 || got > 2500 // on a slow machine, it may be nearly done
		})
	}
}

// changeLeaders has the leaders of the transitions and of their durable consumers step down.
func (s *site) changeLeaders(t *testing.T, cluster *servers.Cluster) {
	t.Helper()
	consumers, err := s.node.Conn().Durables(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	for _, consumer := range consumers {
		stepDown := "$JS.API.CONSUMER.LEADER.STEPDOWN." + subject.StreamTransitions + "." + consumer.Name
		response, err := s.node.Conn().NATS().Request(stepDown, nil, testutil.Timeout)
		testutil.Must(t, err)
		if !strings.Contains(string(response.Data), `"success":true`) {
			t.Fatalf("%s: got %s", stepDown, response.Data)
		}
	}
	cluster.StepDown(t, subject.StreamTransitions)
}

func compareMemberSet(set *usher.MemberSet, want []string) error {
	got := slices.DeleteFunc(slices.Clone(want), func(key string) bool { return !set.Has(usher.UserKey(key)) })
	if err := compareSets(got, want); err != nil {
		return err
	}
	if set.Len() != len(want) {
		return fmt.Errorf("the set has %d members, want %d", set.Len(), len(want))
	}
	return set.Err()
}

func (s *site) comparePages(want []string) error {
	var got []string
	for after := usher.UserKey(""); ; {
		page, err := s.client.MembersAfter(s.Context(), "cart", after, 500)
		if err != nil {
			return err
		}
		for _, member := range page.Members {
			got = append(got, string(member.Key))
		}
		if after = page.Next; after == "" {
			return compareSets(got, want)
		}
	}
}
