package feed_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	recent = "attribute: recent\nvalue: {last: id, of: Viewed, keep: 2, within: 1d}\n"
	public = "public: true\n"
	score  = "attribute: score\nvalue: {event: Viewed, within: 1d}\n"
	ann    = "a user ID that is long enough"
)

func (s *site) view(product, user, anonymous string) {
	s.t.Helper()
	if err := s.Client.Publish(s.t.Context(), usher.Event{Event: "Viewed", UserID: user, AnonymousID: anonymous, Properties: map[string]any{"id": product}}); err != nil {
		s.t.Fatal(err)
	}
}

func (p *page) wantAttributes(want string) {
	p.t.Helper()
	if m := p.next(); m.event != "attributes" || m.id != "" || m.data != `{"attributes":`+want+`}` {
		p.t.Fatalf("got %+v, want the attributes %s", m, want)
	}
}

// follow opens the stream of a visitor who is in no audience.
func (s *site) follow(token, attributes string) *page {
	s.t.Helper()
	p := s.listen(token, "", http.StatusOK)
	p.wantMemberships()
	p.wantAttributes(attributes)
	return p
}

func (s *site) sign(user usher.UserKey) string {
	s.t.Helper()
	token, err := usher.SignVisitor(secret, user, time.Now().Add(time.Hour))
	if err != nil {
		s.t.Fatal(err)
	}
	return token
}

func TestAttributes(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart+"carry: {score: {attribute: score}}\n---\n"+recent+public+"---\n"+score)
	token := s.token(somebody, http.StatusOK)
	p := s.follow(token, `{}`)
	s.view("kettle", "", somebody)
	p.wantAttributes(`{"recent":["kettle"]}`)
	s.follow(token, `{"recent":["kettle"]}`)

	const outdated = `{"key":"` + somebody + `","attributes":{"recent":["old"]},"position":"1-1-0","at":"2020-01-01T00:00:00Z"}`
	if err := s.Node.Conn().NATS().Publish(subject.Attributes(somebody), []byte(outdated)); err != nil {
		t.Fatal(err)
	}
	s.view("teapot", "", somebody)
	p.wantAttributes(`{"recent":["teapot","kettle"]}`)

	s.Apply(score + public)
	p.wantAttributes(`{"recent":["teapot","kettle"],"score":2}`)
	s.Apply(score + "---\n" + recent)
	p.wantAttributes(`{}`)

	s.track("Product Added", "", somebody)
	if m := p.want("entered", "cart"); strings.Contains(m.data, "score") || strings.Contains(m.data, "because") {
		t.Errorf("got %s, want neither data nor because", m.data)
	}
}

func TestAttributeExpires(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, "attribute: views\nvalue: {event: Viewed, within: 2s}\n"+public)
	p := s.follow(s.token(somebody, http.StatusOK), `{"views":0}`)
	s.view("kettle", "", somebody)
	p.wantAttributes(`{"views":1}`)
	start := time.Now()
	p.wantAttributes(`{"views":0}`)
	if waited := time.Since(start); waited > 20*time.Second {
		t.Errorf("waited %v, which is for the periodic poll", waited)
	}
}

func TestAnonymousTokenNeverReadsUser(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, recent+public)
	visitor, user := s.follow(s.token(somebody, http.StatusOK), `{}`), s.follow(s.sign(ann), `{}`)
	s.view("private", ann, "")
	user.wantAttributes(`{"recent":["private"]}`)

	s.view("kettle", "", somebody)
	visitor.wantAttributes(`{"recent":["kettle"]}`)
	if err := s.Client.Publish(t.Context(), usher.Event{Type: usher.Identify, UserID: ann, AnonymousID: somebody}); err != nil {
		t.Fatal(err)
	}
	user.wantAttributes(`{"recent":["kettle","private"]}`)
	visitor.wantAttributes(`{}`)
	s.evaluate("/recent", anonymous, http.StatusNotFound)
}

// Anyone with a public key can present any ID as anonymous. A customer's must give the same
// responses as one that nobody has.
func TestUserIDLooksUnknown(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart+"---\n"+recent+public+"---\n"+score+public)
	const blank = `{"score":0}`
	claimed, unknown := s.token(ann, http.StatusOK), s.token(somebody, http.StatusOK)
	early, user := s.follow(claimed, blank), s.follow(s.sign(ann), blank)
	s.view("private", ann, "")
	user.wantAttributes(`{"recent":["private"],"score":1}`)
	s.track("Product Added", ann, "")
	entry := user.want("entered", "cart")

	for flag, status := range map[string]int{"": http.StatusOK, "/cart": http.StatusOK, "/score": http.StatusOK, "/recent": http.StatusNotFound} {
		got := s.evaluate(flag, fmt.Sprintf(`{"context": {"targetingKey": %q}}`, ann), status)
		if want := s.evaluate(flag, anonymous, status); got != want {
			t.Errorf("flags%s: got %s, want %s", flag, got, want)
		}
	}
	for _, last := range []string{"", "0", "1", entry.id} { // an older gateway's ID is a bare sequence
		got, want := s.listen(claimed, last, http.StatusOK), s.listen(unknown, last, http.StatusOK)
		for m := (message{}); m.event != "attributes"; {
			if m = want.next(); got.next() != m {
				t.Fatalf("after %q: the user's ID does not get %+v", last, m)
			}
		}
	}

	// The stream from before the first event is still open, and has received nothing since.
	s.Apply(score)
	early.wantAttributes(`{}`)
}

func TestAnonymousStreamsLeaveRoomForUser(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.listen(s.sign(ann), "", http.StatusOK)
	claimed := s.token(ann, http.StatusOK)
	for range 50 {
		s.listen(claimed, "", http.StatusOK)
	}
	s.listen(claimed, "", http.StatusServiceUnavailable)
	s.listen(s.sign(ann), "", http.StatusOK)
}

func TestAnonymousIDBecomesUserID(t *testing.T) {
	t.Parallel()
	s := start(t)
	token := s.token(somebody, http.StatusOK)
	p := s.listen(token, "", http.StatusOK)
	p.wantMemberships()
	s.track("Product Added", "", somebody)
	entry := p.want("entered", "cart")
	s.track("Order Completed", somebody, "")
	p.wantMemberships()
	s.listen(token, entry.id, http.StatusOK).wantMemberships()
}
