package feed_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
)

// TestResumeFromUnknownEventID: after a restore, a browser's last event is not in the
// stream, or its sequence belongs to another transition. A second installation
// stands in for the restored one.
func TestResumeFromUnknownEventID(t *testing.T) {
	t.Parallel()
	before, after := start(t), start(t)
	token := before.token(somebody, http.StatusOK)
	p := before.listen(token, "", http.StatusOK)
	p.next()
	before.track("Product Added", "", somebody)
	reused := p.want("entered", "cart").id
	before.track("Order Completed", "", somebody)
	beyondEnd := p.want("exited", "cart").id

	after.track("Product Added", "", somebody)
	after.Await(usher.Entered, "cart", somebody)
	var pages []*page
	for _, id := range []string{reused, beyondEnd, "2", "77", "18446744073709551615", "nonsense"} {
		p := after.listen(token, id, http.StatusOK)
		if m := p.next(); m.event != "memberships" || !strings.Contains(m.data, `"audience":"cart"`) {
			t.Errorf("Last-Event-ID %s: got %+v, want the memberships", id, m)
		}
		pages = append(pages, p)
	}
	after.track("Order Completed", "", somebody)
	for _, p := range pages {
		p.want("exited", "cart")
	}
}

// TestResumeFromQuery: a restored page names its last event in the URL, and a reconnection's header overrides it.
func TestResumeFromQuery(t *testing.T) {
	t.Parallel()
	s := start(t)
	token := s.token(somebody, http.StatusOK)
	p := s.listen(token, "", http.StatusOK)
	p.next()
	s.track("Product Added", "", somebody)
	query := url.Values{"token": {token}, "lastEventId": {p.want("entered", "cart").id}}
	s.track("Order Completed", "", somebody)
	exit := p.want("exited", "cart").id
	s.track("Product Added", "", somebody)

	s.listenWith(query, "", http.StatusOK).want("exited", "cart")
	s.listenWith(query, exit, http.StatusOK).want("entered", "cart")
}

// TestOpenStreamAfterRewind replaces the transition stream under a connected
// browser, as `restore --replace` does while a separate gateway keeps running.
func TestOpenStreamAfterRewind(t *testing.T) {
	t.Parallel()
	s := start(t)
	p := s.listen(s.token(somebody, http.StatusOK), "", http.StatusOK)
	p.next()
	s.track("Product Added", "", somebody)
	p.want("entered", "cart")
	js, err := jetstream.New(s.Node.Conn().NATS())
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	if err := js.DeleteStream(t.Context(), subject.StreamTransitions); err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), stream.CachedInfo().Config); err != nil {
		t.Fatal(err)
	}
	s.track("Product Added", "", "another visitor")
	if m := p.next(); m.event != "memberships" {
		t.Errorf("got %+v, want the memberships", m)
	}
}
