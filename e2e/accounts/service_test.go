//go:build databases

package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testdb"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

const (
	accountsGuide = "../../docs/accounts.md"
	catalogGuide  = "../../docs/catalog.md"
)

// service is a guide's database, node and receiver.
type service struct {
	t        *testing.T
	node     *testnode.Node
	url      string // of NATS, also after a restart
	client   *usher.Client
	database string
	rules    string      // the guide's files
	syncs    []string    // their syncs
	leads    chan string // the bodies that the receiver has got
}

func startService(t *testing.T, guide string, syncs ...string) *service {
	t.Helper()
	s := &service{t: t, database: testdb.Postgres(t), syncs: syncs, leads: make(chan string, 16)}
	s.exec(program.CodeBlocks(t, guide, "sql")[0])
	crm := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Errorf("read a lead: %v", err)
		}
		s.leads <- strings.TrimSpace(string(body))
	}))
	t.Cleanup(crm.Close)
	s.rules = strings.Join(program.CodeBlocks(t, guide, "yaml"), "---\n")
	s.rules = strings.ReplaceAll(s.rules, "http://127.0.0.1:9000", crm.URL)

	var config node.Config
	config.Server.Listen = testnet.FreeAddress(t)
	testutil.Must(t, nodeconfig.Options{
		SyncConnections:         []string{"app=APP_DATABASE_URL", "shop=SHOP_DATABASE_URL"},
		DestinationAllowPrivate: []string{crm.Listener.Addr().String()},
		Env:                     func(string) (string, bool) { return s.database, true },
	}.Apply(&config))
	s.node, s.url = testnode.Start(t, config), "nats://"+config.Server.Listen
	s.connect()
	return s
}

func (s *service) connect() {
	s.t.Helper()
	client, err := usher.Connect(s.url, usher.WithConsistentLookups())
	testutil.Must(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	s.client = client
}

func (s *service) exec(statements string) {
	s.t.Helper()
	testutil.Must(s.t, testdb.ExecPostgres(s.t.Context(), s.database, statements))
}

func (s *service) apply(text string) {
	s.t.Helper()
	kinds := nodeconfig.Kinds()
	documents, err := kinds.Parse(map[string][]byte{"rules.yaml": []byte(text)})
	testutil.Must(s.t, err)
	ctx, cancel := context.WithTimeout(s.t.Context(), testutil.Timeout)
	defer cancel()
	plan, err := control.New(s.node.Conn(), control.Config{Kinds: kinds}).Apply(ctx, control.Actor{}, &control.Request{Documents: documents})
	testutil.Must(s.t, err)
	_, err = node.AwaitApplied(ctx, s.node.Conn().NATS(), plan.Definitions.Revision)
	testutil.Must(s.t, err)
}

// sync runs the syncs, instead of waiting for their schedule.
func (s *service) sync() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testutil.Timeout)
	defer cancel()
	stored := syncs.NewService(s.node.Conn(), syncs.Config{})
	for _, name := range s.syncs {
		ticket, err := stored.Request(ctx, control.Actor{}, name, syncs.RunOptions{})
		testutil.Must(s.t, err)
		run, err := stored.Await(ctx, ticket)
		testutil.Must(s.t, err)
		if run.Error != "" {
			s.t.Fatalf("sync %s: %s", name, run.Error)
		}
	}
}

// change edits the database, and syncs it.
func (s *service) change(statements string) {
	s.t.Helper()
	s.exec(statements)
	s.sync()
}

func (s *service) createReports(user, account string, n int) {
	s.t.Helper()
	for range n {
		testutil.Must(s.t, s.client.PublishAsync(s.t.Context(), usher.Event{
			Event: "Report Created", UserID: user,
			Context: map[string]any{"groupId": account}, Properties: map[string]any{"author": user},
		}))
	}
	testutil.Must(s.t, s.client.Flush(s.t.Context()))
}

// awaitMembers waits until an audience has exactly these members. One whose entry was not live has the suffix " (old)".
func (s *service) awaitMembers(audience usher.AudienceKey, want ...string) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		entries, err := s.client.Members(s.t.Context(), audience)
		if err != nil {
			return err
		}
		var got []string
		for _, entry := range entries {
			name := string(entry.Key)
			if !entry.Live {
				name += " (old)"
			}
			got = append(got, name)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("members of %s: got %q, want %q", audience, got, want)
		}
		return nil
	})
}

// expectRequests checks the next bodies that the receiver gets, in any order. want is sorted.
func (s *service) expectRequests(want ...string) {
	s.t.Helper()
	var got []string
	for range want {
		select {
		case body := <-s.leads:
			got = append(got, body)
		case <-time.After(testutil.Timeout):
			s.t.Fatalf("got the requests %q, want %q", got, want)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("got the requests %q, want %q", got, want)
	}
}

// awaitValue waits until a key has a trait or an attribute with a value.
func (s *service) awaitValue(key usher.UserKey, name string, want any) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		state, err := node.Inspect(s.t.Context(), s.node.Conn().NATS(), key)
		if err != nil {
			return err
		}
		profile, err := s.client.Profile(s.t.Context(), key)
		if err != nil {
			return err
		}
		got, isTrait := state.Traits[name]
		if !isTrait {
			got = profile.Values[name]
		}
		if got != want {
			return fmt.Errorf("%s of %s: got %v, want %v", name, key, got, want)
		}
		return nil
	})
}

// buildWorker compiles the guide's worker, and returns a function that starts it.
func (s *service) buildWorker() (start func()) {
	s.t.Helper()
	dir := s.t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "worker")
	text := strings.ReplaceAll(program.CodeBlocks(s.t, accountsGuide, "go")[0], "nats://127.0.0.1:4222", s.url)
	testutil.Must(s.t, os.WriteFile(source, []byte(text), 0o600))
	if out, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		s.t.Fatalf("the guide's worker: %v\n%s", err, out)
	}
	return func() {
		worker := program.Start(s.t, exec.Command(binary))
		s.t.Cleanup(func() { worker.Signal(s.t, syscall.SIGTERM) })
	}
}

// expectNoEntry checks that a key has never entered an audience.
func (s *service) expectNoEntry(audience usher.AudienceKey, key usher.UserKey) {
	s.t.Helper()
	_, err := s.client.Profile(s.t.Context(), key) // it waits until the key's messages are evaluated
	testutil.Must(s.t, err)
	streams, err := jetstream.New(s.node.Conn().NATS())
	testutil.Must(s.t, err)
	transitions, err := streams.Stream(s.t.Context(), subject.StreamTransitions)
	testutil.Must(s.t, err)
	last, err := transitions.GetLastMsgForSubject(s.t.Context(), subject.Transition(string(audience), subject.Token(key)))
	if !errors.Is(err, jetstream.ErrMsgNotFound) {
		s.t.Errorf("the last transition of %s in %s: got %v and %v, want none", key, audience, last, err)
	}
}
