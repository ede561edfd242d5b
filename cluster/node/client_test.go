package node

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestBetweenMemberships: a node that has lost its membership says so in a retryable error.
func TestBetweenMemberships(t *testing.T) {
	t.Parallel()
	s := &services{node: &Node{config: Config{Name: "a"}}}
	_, err := s.status(t.Context(), nil)
	if status, _ := classify(err); status != statusUnavailable || !strings.Contains(err.Error(), "not a member") {
		t.Errorf("got %v, want %s", err, statusUnavailable)
	}
}

// TestAsk scripts sequences of responses: none, as from a frozen node, an error or a result.
func TestAsk(t *testing.T) {
	t.Parallel()
	nc := connect(t, startForTest(t, nil))
	for _, tt := range []struct {
		name    string
		answers []string // the last one repeats
		all     time.Duration
		want    string
		err     error
		text    string
	}{
		{name: "at once", answers: []string{`{"by":"a"}`}, want: "a"},
		{name: "a frozen node, one that is not ready, one that is", answers: []string{"", "503 not now", "503 not now", `{"by":"b"}`}, want: "b"},
		{name: "refused", answers: []string{"400 nonsense", `{"by":"c"}`}, text: "nonsense"},
		{name: "no such audience", answers: []string{"400 " + actors.ErrAudience.Error() + `: "x"`}, err: actors.ErrAudience},
		{name: "never ready", answers: []string{"503 not now"}, all: 2 * time.Second, text: "not now"},
		{name: "never any", answers: []string{""}, all: 50 * time.Millisecond, err: ErrNoAnswer},
		{name: "no JSON", answers: []string{"{"}, text: "invalid response"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			answerInTurn(t, nc, "test.question", tt.answers)
			if tt.all == 0 {
				tt.all = testutil.Timeout
			}
			got, err := ask[struct{ By string }](t.Context(), nc, "test.question", struct{}{}, timeouts{10 * time.Millisecond, tt.all})
			switch {
			case tt.want != "":
				if err != nil || got.By != tt.want {
					t.Errorf("got %+v, %v, want %s", got, err, tt.want)
				}
			case tt.err != nil && !errors.Is(err, tt.err), err == nil, !strings.Contains(err.Error(), tt.text):
				t.Errorf("got %+v, %v, want %v with %q", got, err, tt.err, tt.text)
			}
		})
	}
	if _, err := ask[struct{}](t.Context(), nc, "test.nobody", struct{}{}, quickTimeouts()); !errors.Is(err, ErrNobody) {
		t.Errorf("ask nobody: got %v, want ErrNobody", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Status(ctx, nc); !errors.Is(err, context.Canceled) {
		t.Errorf("who does not want to know any more: got %v, want Canceled", err)
	}
}

// TestAskAmongOthers: a permission violation of another user of the connection does not fail a query, and
// still reaches the connection's error handler.
func TestAskAmongOthers(t *testing.T) {
	t.Parallel()
	srv, err := natsserver.NewServer(&natsserver.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true,
		Users: []*natsserver.User{{Username: "u", Password: "p", Permissions: &natsserver.Permissions{Publish: &natsserver.SubjectPermission{Deny: []string{"forbidden", "usher.status"}}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(testutil.Timeout) {
		t.Fatal("the server is not ready")
	}
	told := make(chan error, 3)
	nc, err := nats.Connect(srv.ClientURL(), nats.UserInfo("u", "p"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := nc.Subscribe("test.question", func(m *nats.Msg) {
		if err := errors.Join(nc.Publish("forbidden", nil), m.Respond([]byte(`{"by":"a"}`))); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if got, err := ask[struct{ By string }](t.Context(), nc, "test.question", struct{}{}, timeouts{testutil.Timeout, testutil.Timeout}); err != nil || got.By != "a" {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := ask[struct{}](t.Context(), nc, "forbidden", struct{}{}, timeouts{testutil.Timeout, testutil.Timeout}); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("a forbidden question: got %v", err)
	}
	if _, err := AwaitRevision(t.Context(), nc, 1); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("await a revision without being permitted to ask: got %v", err)
	}
	for range 3 {
		if err := <-told; !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("told %v", err)
		}
	}
}

func answerInTurn(t *testing.T, nc *nats.Conn, subj string, answers []string) {
	t.Helper()
	var taken atomic.Int32
	sub, err := nc.Subscribe(subj, func(m *nats.Msg) {
		text := answers[min(int(taken.Add(1)), len(answers))-1]
		reply := nats.NewMsg(m.Reply)
		reply.Data = []byte(text)
		if code, text, ok := strings.Cut(text, " "); ok {
			reply.Header.Set(micro.ErrorCodeHeader, code)
			reply.Header.Set(micro.ErrorHeader, text)
		}
		if text == "" {
			return
		}
		if err := m.RespondMsg(reply); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sub.Unsubscribe() })
}

// TestAskEndsWithConnection: a query does not wait out its timeout on a closed connection.
func TestAskEndsWithConnection(t *testing.T) {
	t.Parallel()
	nc := connect(t, startForTest(t, nil))
	if _, err := nc.Subscribe("test.question", func(*nats.Msg) { nc.Close() }); err != nil {
		t.Fatal(err)
	}
	if _, err := Ask[struct{}](t.Context(), nc, "test.question", nil, time.Hour); !errors.Is(err, nats.ErrConnectionClosed) {
		t.Errorf("got %v, want %v", err, nats.ErrConnectionClosed)
	}
}
