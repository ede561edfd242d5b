package webhook_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cmd/usher/webhook"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

const (
	secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	cart   = "audience: cart\nwhen: {event: Product Added, since: Order Completed}\n"
)

// call is one that a receiver got.
type call struct {
	header http.Header
	body   []byte
}

// receiver is a webhook's HTTP receiver.
type receiver struct {
	*httptest.Server
	calls chan call
}

func receive(t *testing.T, answer func(n int) int) *receiver {
	t.Helper()
	r := &receiver{calls: make(chan call, 100)}
	n := 0
	var mu sync.Mutex
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		body, err := io.ReadAll(in.Body)
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		n++
		status := answer(n)
		mu.Unlock()
		w.WriteHeader(status)
		r.calls <- call{in.Header, body}
	}))
	t.Cleanup(r.Close)
	return r
}

func always(status int) func(int) int { return func(int) int { return status } }

// run has a hook work until the test ends.
func run(t *testing.T, i *ushertest.Installation, cfg webhook.Config) *webhook.Hook {
	t.Helper()
	h, err := webhook.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx, i.Client) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return h
}

func track(t *testing.T, i *ushertest.Installation, event, user string) {
	t.Helper()
	if err := i.Client.Publish(t.Context(), usher.Event{Event: event, UserID: user}); err != nil {
		t.Fatal(err)
	}
}

// began waits until a hook that is new would miss nothing any more.
func began(t *testing.T, i *ushertest.Installation, r *receiver) {
	t.Helper()
	testutil.Eventually(t, func() error {
		track(t, i, "Product Added", "somebody else")
		track(t, i, "Order Completed", "somebody else")
		select {
		case <-r.calls:
			return nil
		default:
			return errors.New("the receiver got no call")
		}
	})
}

// TestSigned: each transition comes signed, in order, and again with the same id
// if it was not taken.
func TestSigned(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(cart)
	r := receive(t, func(n int) int { return []int{http.StatusOK, http.StatusBadGateway}[n%2] })
	run(t, i, webhook.Config{Name: "signed", URL: r.URL, Secret: secret, Audience: "cart", Private: true})
	began(t, i, r)
	track(t, i, "Product Added", "ann")
	track(t, i, "Order Completed", "ann")
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	var got, ids []string
	timeout := time.After(testutil.Timeout)
	for len(got) < 2 {
		var c call
		select {
		case c = <-r.calls:
		case <-timeout:
			t.Fatalf("got the transitions %v, want two", got)
		}
		var transition usher.Transition
		if err := verifier.Verify(c.body, c.header); err != nil {
			t.Fatalf("%v: %s", err, c.body)
		}
		if err := json.Unmarshal(c.body, &transition); err != nil {
			t.Fatal(err)
		}
		id := c.header.Get("Webhook-Id")
		if id != transition.ID() {
			t.Errorf("the id is %s, want %s", id, transition.ID())
		}
		if transition.Key == "ann" && !slices.Contains(ids, id) {
			got, ids = append(got, string(transition.Type)), append(ids, id)
		}
	}
	if !slices.Equal(got, []string{"entered", "exited"}) {
		t.Errorf("got %v", got)
	}
}

// TestHangingReceiver: it does not delay other webhooks.
func TestHangingReceiver(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(cart)
	hang := make(chan struct{})
	asked := make(chan struct{}, 100)
	deaf := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-hang
	}))
	defer deaf.Close()
	defer close(hang)
	well := receive(t, always(http.StatusOK))
	run(t, i, webhook.Config{Name: "deaf", URL: deaf.URL, Secret: secret, Private: true})
	run(t, i, webhook.Config{Name: "well", URL: well.URL, Segment: true, Private: true})
	began(t, i, well)
	<-asked
	track(t, i, "Product Added", "ann")
	for c := range well.calls {
		if strings.Contains(string(c.body), `"userId":"ann"`) {
			if !strings.Contains(string(c.body), `"event":"Audience Entered"`) || !strings.Contains(string(c.body), `"cart":true`) {
				t.Errorf("got %s", c.body)
			}
			return
		}
	}
}

// TestParked: a redrive sends a dead letter once.
func TestParked(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(cart)
	status := http.StatusGone
	var mu sync.Mutex
	r := receive(t, func(int) int { mu.Lock(); defer mu.Unlock(); return status })
	h := run(t, i, webhook.Config{Name: "parked", URL: r.URL, Secret: secret, Private: true})
	began(t, i, r)
	track(t, i, "Product Added", "ann") // it stays her last transition, so a redrive sends it
	for c := range r.calls {
		if strings.Contains(string(c.body), `"key":"ann"`) {
			break
		}
	}
	mu.Lock()
	status = http.StatusOK
	mu.Unlock()
	testutil.Eventually(t, func() error {
		done, err := h.Again(t.Context(), i.Client)
		testutil.Must(t, err)
		if done == 0 {
			return errors.New("no dead letter was sent again")
		}
		return nil
	})
}

// TestPrivateAddresses: a webhook cannot make Usher call a private address.
func TestPrivateAddresses(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(cart)
	r := receive(t, always(http.StatusOK))
	to := strings.Replace(r.URL, "127.0.0.1", "localhost", 1)
	h := run(t, i, webhook.Config{Name: "inside", URL: to, Secret: secret})
	users := 0
	testutil.Eventually(t, func() error {
		users++
		track(t, i, "Product Added", strconv.Itoa(users))
		_, err := h.Again(t.Context(), i.Client)
		if err == nil {
			return errors.New("no call was refused")
		}
		if !strings.Contains(err.Error(), webhook.ErrPrivate.Error()) {
			t.Fatal(err)
		}
		return nil
	})
	select {
	case c := <-r.calls:
		t.Errorf("it was called: %s", c.body)
	default:
	}
}
