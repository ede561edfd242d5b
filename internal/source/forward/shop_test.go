package forward

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// installation is a server with one log, and the part of a node that forwarders talk to.
type installation struct {
	t    *testing.T
	url  string
	conn *bus.Conn

	mu      sync.Mutex
	reports map[forwarding.Reason]*forwarding.Report
}

// newServer returns an installation whose nodes do not run.
func newServer(t *testing.T) *installation {
	return newServerWith(t, embedded.Config{Partitions: 1})
}

func newServerWith(t *testing.T, config embedded.Config) *installation {
	server := testserver.Start(t, config)
	in := &installation{t: t, url: server.ClientURL(), conn: server.Connect(), reports: map[forwarding.Reason]*forwarding.Report{}}
	_, err := in.conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	return in
}

func newInstallation(t *testing.T, name string) *installation {
	in := newServer(t)
	in.startNode(name)
	return in
}

// startNode makes the installation respond, under a name.
func (in *installation) startNode(name string) {
	t := in.t
	identity, err := json.Marshal(forwarding.Identity{ID: "id-" + name, Name: name})
	testutil.Must(t, err)
	_, err = in.conn.NATS().Subscribe(forwarding.SubjectIdentity, func(m *nats.Msg) { _ = m.Respond(identity) })
	testutil.Must(t, err)
	_, err = in.conn.NATS().Subscribe(forwarding.SubjectReport, in.receiveReport)
	testutil.Must(t, err)
}

func (in *installation) receiveReport(m *nats.Msg) {
	report, err := forwarding.Decode(m.Data)
	if err != nil || report.Stream != "SHOP" {
		in.t.Errorf("got the report %s (%v), want one of SHOP", m.Data, err)
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if sum := in.reports[report.Reason]; sum != nil {
		sum.Merge(report)
	} else {
		in.reports[report.Reason] = report
	}
	_ = m.Respond([]byte("{}"))
}

// wantReports waits for exactly these reports, each a reason with its sequences, in the order of [forwarding.Reasons].
func (in *installation) wantReports(want ...string) {
	in.t.Helper()
	testutil.Eventually(in.t, func() error {
		in.mu.Lock()
		defer in.mu.Unlock()
		var got []string
		for _, reason := range forwarding.Reasons() {
			if report := in.reports[reason]; report != nil {
				got = append(got, fmt.Sprint(reason, " ", report.Sequences))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got the reports %q, want %q", got, want)
		}
		return nil
	})
}

// logged returns the numbers of the log's events: all, and those that a node would count.
func (in *installation) logged() (all, counted []int) {
	seen := map[string]bool{}
	testutil.Must(in.t, in.conn.Scan(in.t.Context(), subject.LogStream(0), bus.Range{}, func(m *jetstream.RawStreamMsg) error {
		var event struct {
			MessageID  string
			Properties struct{ N int }
		}
		err := json.Unmarshal(m.Data, &event)
		all = append(all, event.Properties.N)
		if !seen[event.MessageID] {
			counted = append(counted, event.Properties.N)
		}
		seen[event.MessageID] = true
		return err
	}))
	return all, counted
}

// shop is an installation and a user's stream, whose messages are numbered.
type shop struct {
	*installation
	from   *nats.Conn
	js     jetstream.JetStream
	config jetstream.StreamConfig
	stream jetstream.Stream
	said   transcript
}

// transcript is the log of a shop's forwarders.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *transcript) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *transcript) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func newShop(t *testing.T, edits ...func(*jetstream.StreamConfig)) *shop {
	t.Helper()
	t.Parallel()
	s := &shop{installation: newInstallation(t, "production"), config: jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.>"}}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(&s.said)
		}
	})
	for _, edit := range edits {
		edit(&s.config)
	}
	s.useServer(s.conn.NATS())
	return s
}

// useServer puts the stream on a connection's server.
func (s *shop) useServer(nc *nats.Conn) {
	js, err := jetstream.New(nc)
	testutil.Must(s.t, err)
	s.from, s.js = nc, js
	s.createStream()
}

func (s *shop) createStream() {
	var err error
	s.stream, err = s.js.CreateStream(s.t.Context(), s.config)
	testutil.Must(s.t, err)
}

// unfiltered has a forwarder read all subjects.
func unfiltered(cfg *Config) { cfg.Subjects = nil }

func (s *shop) open(to *nats.Conn, edits ...func(*Config)) (*Forwarder, error) {
	cfg := Config{Stream: "SHOP", Subjects: []string{"shop.*"}, Columns: source.EventColumns{UserID: "token.2", Name: "Paid"}}
	cfg.Logger = slog.New(slog.NewTextHandler(&s.said, nil))
	for _, edit := range edits {
		edit(&cfg)
	}
	f, err := New(s.t.Context(), s.from, to, cfg)
	if err == nil {
		f.checkEvery = 100 * time.Millisecond
	}
	return f, err
}

func (s *shop) forwarder(edits ...func(*Config)) *Forwarder {
	s.t.Helper()
	f, err := s.open(s.conn.NATS(), edits...)
	testutil.Must(s.t, err)
	return f
}

func (s *shop) run(f *Forwarder) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f.Run(ctx); !errors.Is(err, context.Canceled) {
			s.t.Errorf("the forwarder ended with %v", err)
		}
	})
	s.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// runUntilRefused runs a forwarder. The returned function waits until it has been refused with the given words.
func (s *shop) runUntilRefused(f *Forwarder) (await func(words string)) {
	ctx, cancel := context.WithTimeout(s.t.Context(), testutil.Timeout)
	var err error
	var running sync.WaitGroup
	running.Go(func() { err = f.Run(ctx) })
	s.t.Cleanup(running.Wait)
	s.t.Cleanup(cancel)
	return func(words string) {
		s.t.Helper()
		running.Wait()
		s.wantRefusal(err, words)
	}
}

// wantRefusal checks an error, and returns the code that it gives for --take-over.
func (s *shop) wantRefusal(err error, words ...string) (code string) {
	s.t.Helper()
	_, refused := errors.AsType[*RefusedError](err)
	if !refused || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(err.Error(), word) }) {
		s.t.Fatalf("got %v, want a refusal with %q", err, words)
	}
	_, code, _ = strings.Cut(err.Error(), "--take-over ")
	code, _, _ = strings.Cut(code, ".")
	return code
}

func (s *shop) wantSaid(words string) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		if !strings.Contains(s.said.String(), words) {
			return fmt.Errorf("the log lacks %q", words)
		}
		return nil
	})
}

func (s *shop) record() record {
	found, err := s.stream.Consumer(s.t.Context(), DefaultConsumer)
	testutil.Must(s.t, err)
	return recordOf(&found.CachedInfo().Config)
}

// now returns a time after the messages so far.
func (s *shop) now() time.Time {
	info, err := s.stream.Info(s.t.Context())
	testutil.Must(s.t, err)
	return info.TimeStamp
}

func (s *shop) publishRaw(subj, body string) {
	_, err := s.js.Publish(s.t.Context(), subj, []byte(body))
	testutil.Must(s.t, err)
}

func (s *shop) publish(numbers ...int) {
	for _, n := range numbers {
		s.publishRaw("shop.ann", fmt.Sprintf(`{"n":%d}`, n))
	}
}

// take receives deliveries as a forwarder that then stores none of them.
func (s *shop) take(f *Forwarder, n int) (all []delivery) {
	testutil.Eventually(s.t, func() error {
		some, err := f.receive(s.t.Context())
		all = append(all, some...)
		if len(all) < n {
			return errors.Join(err, fmt.Errorf("got %d deliveries, want %d", len(all), n))
		}
		return nil
	})
	return all
}

// wantLog waits until all is acknowledged, and checks the numbers of the log's events without their retries.
func (s *shop) wantLog(f *Forwarder, want ...int) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		if pending, _, err := f.consumer.backlog(s.t.Context()); err != nil || pending > 0 {
			return errors.Join(err, fmt.Errorf("got %d pending messages, want 0", pending))
		}
		if _, got := s.logged(); !slices.Equal(got, want) {
			return fmt.Errorf("got the events %v, want %v", got, want)
		}
		return nil
	})
}

// forwardOnce runs a forwarder until the log has these events.
func (s *shop) forwardOnce(f *Forwarder, want ...int) {
	s.t.Helper()
	defer s.run(f)()
	s.wantLog(f, want...)
}
