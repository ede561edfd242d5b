package feed_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/internal/wire/visibility"
	"github.com/usher-audiences/usher/rules"
)

const (
	risk   = "audience: risk\nwhen: {event: Declined, within: 1d}\n"
	hidden = "public: false\n"
)

func (p *page) wantMemberships(want ...usher.AudienceKey) message {
	p.t.Helper()
	m := p.next()
	var changes []feed.Change
	err := json.Unmarshal([]byte(m.data), &changes)
	var got []usher.AudienceKey
	for _, c := range changes {
		got = append(got, c.Audience)
	}
	if slices.Sort(got); err != nil || m.event != "memberships" || !slices.Equal(got, want) {
		p.t.Fatalf("got %+v, want the memberships %v", m, want)
	}
	return m
}

func TestHiddenAudience(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart+"---\n"+risk+hidden)
	token := s.token(somebody, http.StatusOK)
	live := s.listen(token, "", http.StatusOK)
	first := live.wantMemberships()
	s.track("Declined", "", somebody)
	s.Await(usher.Entered, "risk", somebody)
	if m := s.listen(token, "", http.StatusOK).wantMemberships(); m.id != first.id {
		t.Errorf("a hidden transition changed the event ID from %s to %s", first.id, m.id)
	}
	s.track("Product Added", "", somebody)
	live.want("entered", "cart")
	s.listen(token, first.id, http.StatusOK).want("entered", "cart")

	if _, err := s.Node.Conn().Definitions().Delete(t.Context(), "risk"); err != nil {
		t.Fatal(err)
	}
	s.Await(usher.Exited, "risk", somebody)
	s.track("Order Completed", "", somebody)
	live.want("exited", "cart")

	s.stopNode()
	resumed := s.listen(token, first.id, http.StatusOK)
	resumed.want("entered", "cart")
	resumed.want("exited", "cart")
}

func TestVisibilityChanges(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, risk)
	token := s.token(somebody, http.StatusOK)
	live := s.listen(token, "", http.StatusOK)
	live.wantMemberships()
	s.track("Declined", "", somebody)
	visible := live.want("entered", "risk")

	s.Apply(risk + hidden)
	gone := live.wantMemberships()
	s.listen(token, visible.id, http.StatusOK).wantMemberships()

	s.Apply(risk)
	live.wantMemberships("risk")
	s.listen(token, gone.id, http.StatusOK).wantMemberships("risk")
}

// Each audience has a member as soon as it is stored, and the server's announcements are off.
func TestFirstTransitionsOfHiddenAudience(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart+"---\n"+risk)
	js, err := jetstream.New(s.Node.Conn().NATS())
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "KV_"+subject.BucketKeys)
	if err != nil {
		t.Fatal(err)
	}
	config := stream.CachedInfo().Config
	config.RePublish = nil
	if _, err := js.UpdateStream(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	p := s.listen(s.token(somebody, http.StatusOK), "", http.StatusOK)
	p.wantMemberships()
	s.track("Declined", "", somebody)
	p.want("entered", "risk")
	for n := range 5 {
		parsed, err := rules.Parse("test", fmt.Appendf(nil, "audience: risk-%d\nwhen: {event: Declined, within: 1d}\n%s", n, hidden))
		if err == nil {
			_, err = s.Node.Conn().Definitions().Apply(t.Context(), parsed, bus.ApplyOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}
		p.wantMemberships("risk")
	}
	s.Await(usher.Entered, "risk-4", somebody)
	s.track("Product Added", "", somebody)
	p.want("entered", "cart")
}

func TestUnreadableVisibilityFailsClosed(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart)
	token := s.token(somebody, http.StatusOK)
	p := s.listen(token, "", http.StatusOK)
	p.wantMemberships()
	if _, err := s.Node.Conn().NATS().RequestWithContext(t.Context(), "$KV."+subject.BucketKeys+"."+visibility.Key, []byte("{")); err != nil {
		t.Fatal(err)
	}
	s.track("Product Added", "", somebody)
	p.wantEnd()
	s.listen(token, "", http.StatusServiceUnavailable)
}

// wantEnd expects the stream to close without another event.
func (p *page) wantEnd() {
	p.t.Helper()
	for p.body.Scan() {
		if line := p.body.Text(); line != "" && line != ":" {
			p.t.Fatalf("got %q, want the end of the stream", line)
		}
	}
}

// A browser that missed more than one batch gets every transition, in order.
func TestCatchUpSharesVisibilityReads(t *testing.T) {
	t.Parallel()
	const audiences = 70
	var definitions []string
	for i := range audiences {
		definitions = append(definitions, fmt.Sprintf("audience: a%d\nwhen: {event: Declined}\n", i))
	}
	s := startAsGateway(t, false, strings.Join(definitions, "---\n"))
	token := s.token(somebody, http.StatusOK)
	first := s.listen(token, "", http.StatusOK)
	id := first.wantMemberships().id
	s.track("Declined", "", somebody)
	var want []message
	for range audiences {
		want = append(want, first.next())
	}
	first.close()

	nc := s.Node.Conn().NATS()
	requests, err := nc.SubscribeSync(leader.Prefix + "KV_" + subject.BucketKeys)
	if err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	resumed := s.listen(token, id, http.StatusOK)
	for _, w := range want {
		if got := resumed.next(); got.id != w.id || got.event != w.event {
			t.Fatalf("got %+v, want %+v", got, w)
		}
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	// The feed also reads the record every few seconds.
	if reads, _, err := requests.Pending(); err != nil || reads == 0 || reads > audiences/2 {
		t.Errorf("got %d reads for %d transitions, %v", reads, audiences, err)
	}
}

// An entity's transitions stay hidden when their audience becomes a public one of users.
func TestEntityKeyLooksUnknown(t *testing.T) {
	t.Parallel()
	const key, team = "account:" + somebody, "{audience: team, scope: %s, when: {event: Task Completed, within: 1d}}"
	s := start(t)
	s.Apply("{entity: account, id: account_id, events: [Task Completed]}\n---\n" + fmt.Sprintf(team, "account"))
	s.track("Task Completed", key, "")
	s.Await(usher.Entered, "team", key)
	token := s.token(key, http.StatusOK)
	s.listen(token, "", http.StatusOK).wantMemberships()
	s.Apply(fmt.Sprintf(team, "user"))
	s.Await(usher.Exited, "team", key)
	if m := s.listen(token, "", http.StatusOK).wantMemberships(); !strings.HasPrefix(m.id, "0-") {
		t.Errorf("the event ID %s names a transition of the entity", m.id)
	}
}
