//go:build languages

package pipeline

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	listAudience = "audience: free\nwhen: {trait: plan, eq: free}\ncarry: {note: {trait: note}}\n"
	// listUsers with noteBytes each fill several pulls. Every fifth has left before the mirror starts.
	listUsers = 2500
	noteBytes = 2000
	// listRate is how many transitions a second the list takes during the operations, so that the load outlasts them.
	listRate = 20
	// listChanges is how many members leave, and how many users enter, before each operation.
	listChanges = 10
)

// list is the receiver of a mirror that starts from the members.
type list struct {
	*httptest.Server
	pace   *rate.Limiter
	client *usher.Client
	users  int
	want   map[string]bool // the members
	former map[string]bool // those who left before the mirror started

	mu  sync.Mutex
	got map[string]bool // by user, whether their latest transition was an entry
}

func (in *installation) newList() *list {
	client, err := usher.Connect(in.servers.URL(), usher.WithUser("operator", "operator"))
	testutil.Must(in.t, err)
	in.t.Cleanup(client.Close)
	l := &list{
		pace: rate.NewLimiter(listRate, 1), client: client,
		want: make(map[string]bool), former: make(map[string]bool), got: make(map[string]bool),
	}
	l.Server = httptest.NewServer(l)
	in.t.Cleanup(l.Close)
	return l
}

func (l *list) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var t struct{ Key, Type string }
	if json.NewDecoder(request.Body).Decode(&t) != nil || l.pace.Wait(request.Context()) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.got[t.Key] = t.Type == "entered"
}

// setMember makes a user enter or exit the list's audience, by the next flush.
func (in *installation) setMember(user string, member bool) {
	plan := "free"
	in.list.want[user] = true
	if !member {
		plan = "paid"
		delete(in.list.want, user)
	}
	traits := map[string]any{"plan": plan, "note": strings.Repeat("x", noteBytes)}
	event := usher.Event{Type: usher.Identify, UserID: user, Traits: traits}
	testutil.Must(in.t, in.list.client.PublishAsync(in.t.Context(), event))
}

func (in *installation) addMembers(n int) (added []string) {
	for range n {
		in.list.users++
		user := fmt.Sprint("customer", in.list.users)
		in.setMember(user, true)
		added = append(added, user)
	}
	return added
}

// startMirror gives the list's audience a history, and then adds the mirror.
func (in *installation) startMirror() {
	l := in.list
	for i, user := range in.addMembers(listUsers) {
		if i%5 == 0 {
			in.setMember(user, false)
			l.former[user] = true
		}
	}
	testutil.Must(in.t, l.client.Flush(in.t.Context()))
	in.await("the list's audience is complete", func() error {
		entries, err := l.client.Members(in.t.Context(), "free")
		stored := make(map[string]bool)
		for _, entry := range entries {
			stored[string(entry.Key)] = true
		}
		if err == nil && !maps.Equal(stored, l.want) {
			err = fmt.Errorf("got %d members, want %d", len(stored), len(l.want))
		}
		return err
	})
	in.apply(fmt.Sprintf("{destination: list, audience: free, from: members, url: '%s'}", l.URL))
	in.say("added the mirror")
}

// changeMembers has members leave, whether or not the list has them yet, and others enter.
func (in *installation) changeMembers() {
	members := slices.Sorted(maps.Keys(in.list.want))
	for range listChanges {
		in.setMember(members[in.random.IntN(len(members))], false)
	}
	in.addMembers(listChanges)
	testutil.Must(in.t, in.list.client.Flush(in.t.Context()))
}

// judgeList lets the mirror finish, and fails the test unless the list then equals the audience.
func (in *installation) judgeList() {
	in.list.pace.SetLimit(rate.Inf)
	if err := in.poll(stuckAfter, in.list.compare); err != nil {
		in.t.Errorf("the mirror: %v", err)
	}
}

func (l *list) compare() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var wrong []string
	for user := range l.want {
		if !l.got[user] {
			wrong = append(wrong, user+" is missing")
		}
	}
	for user, member := range l.got {
		switch {
		case l.former[user]:
			wrong = append(wrong, user+" had left before the start, but was sent")
		case member && !l.want[user]:
			wrong = append(wrong, user+" has left, but is listed")
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return fmt.Errorf("%d users are wrong: %s", len(wrong), strings.Join(wrong[:min(len(wrong), findingsMax)], "; "))
}
