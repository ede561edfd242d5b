package ingest

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/deploy"
	"github.com/usher-audiences/usher/internal/testutil"
)

const partitions = 4

// fixture is a server with the accounts of deploy/nats, and the logs.
type fixture struct {
	*testing.T
	ctx    context.Context
	config string
	store  string
	port   int
	server *server.Server
	js     jetstream.JetStream

	mu     sync.Mutex
	errors []error // of all connections
}

// firstRelease removes the lines that the first release's files lack.
func firstRelease(config string) string {
	return regexp.MustCompile(`(?m)^.*# revision 2$`).ReplaceAllString(config, "")
}

func newFixture(t *testing.T, edits ...func(string) string) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	var mappings strings.Builder
	for _, m := range subject.Mappings(partitions) {
		fmt.Fprintf(&mappings, "%q: %q\n", m.Source, m.Destination)
	}
	config := fmt.Sprintf("system_account: SYS\naccounts {\nSYS {\n%s}\nUSHER {\njetstream: enabled\nmappings {\n%s}\n%s}\n%s}\n",
		deploy.System, mappings.String(), deploy.Nodes, deploy.Users)
	for _, edit := range edits {
		config = edit(config)
	}
	f := &fixture{T: t, ctx: ctx, store: t.TempDir(), port: -1, config: regexp.MustCompile(`\$USHER_\w+_PASSWORD`).ReplaceAllString(config, "secret")}
	f.start()
	t.Cleanup(func() { f.server.Shutdown() })
	var err error
	f.js, err = jetstream.New(f.connect("usher"))
	testutil.Must(f, err)
	for p := range partitions {
		f.limit(p, -1)
	}
	return f
}

func (f *fixture) start() {
	f.Helper()
	var opts server.Options
	testutil.Must(f, opts.ProcessConfigString(f.config))
	opts.Host, opts.Port, opts.NoSigs, opts.JetStream, opts.StoreDir = "127.0.0.1", f.port, true, true, f.store
	var err error
	f.server, err = server.NewServer(&opts)
	testutil.Must(f, err)
	f.server.Start()
	if !f.server.ReadyForConnections(testutil.Timeout) {
		f.Fatal("the server did not start")
	}
	if address, ok := f.server.Addr().(*net.TCPAddr); ok {
		f.port = address.Port
	}
}

// limit creates a log or changes its size.
func (f *fixture) limit(p int, bytes int64) {
	f.Helper()
	_, err := f.js.CreateOrUpdateStream(f.ctx, jetstream.StreamConfig{
		Name: subject.LogStream(p), Subjects: []string{subject.LogAll(p)}, Discard: jetstream.DiscardNew, MaxBytes: bytes,
	})
	testutil.Must(f, err)
}

func (f *fixture) connect(user string) *nats.Conn {
	f.Helper()
	nc, err := nats.Connect(f.server.ClientURL(), nats.UserInfo(user, "secret"), nats.Timeout(testutil.Timeout), nats.CustomInboxPrefix(inboxOf(user)),
		nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond), nats.ReconnectJitter(0, 0),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.errors = append(f.errors, err)
		}))
	testutil.Must(f, err)
	f.Cleanup(nc.Close)
	return nc
}

func inboxOf(user string) string {
	if user == "usher" {
		return subject.InboxPrefix
	}
	return "_INBOX"
}

// node starts a receiver on a connection of its own.
func (f *fixture) node() *Receiver {
	f.Helper()
	nc := f.connect("usher")
	r, err := Receive(nc, ReceiverConfig{
		Partitions: partitions,
		Now:        func() time.Time { return time.Now().Add(time.Hour) },
		Permitted:  func() bool { return strings.Contains(f.config, "usher.batch") },
	})
	testutil.Must(f, err)
	testutil.Must(f, nc.Flush())
	return r
}

func (f *fixture) sender(user string, config Config) *Sender {
	s := NewSender(f.connect(user), config)
	f.Cleanup(s.Close)
	return s
}

// until waits for a condition.
func (f *fixture) until(what string, holds func() bool) {
	f.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-f.ctx.Done():
			f.Fatal("timed out waiting until " + what)
		}
	}
}

// warm waits until s sends batches of both kinds.
func (f *fixture) warm(s *Sender) {
	f.Helper()
	f.until("batches are accepted", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		testutil.Must(f, s.start())
		now := time.Now()
		s.probe(subject.KindEvents, now)
		s.probe(subject.KindTraits, now)
		s.wake(now.Add(sweepEvery))
		return s.events.usable(now) && s.traits.usable(now)
	})
}

// stored returns the messages of all logs.
func (f *fixture) stored() []jetstream.Msg {
	f.Helper()
	var all []jetstream.Msg
	for p := range partitions {
		c, err := f.js.CreateConsumer(f.ctx, subject.LogStream(p), jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true})
		testutil.Must(f, err)
		if n := int(c.CachedInfo().NumPending); n > 0 {
			messages, err := c.Fetch(n, jetstream.FetchContext(f.ctx))
			testutil.Must(f, err)
			for m := range messages.Messages() {
				all = append(all, m)
			}
		}
	}
	return all
}

// load makes messages whose payload is "KEY KIND N", where N counts the key's messages.
type load struct {
	counts map[subject.Token]int
	total  int
}

func (l *load) next(kind subject.Kind, key subject.Token) Message {
	if l.counts == nil {
		l.counts = make(map[subject.Token]int)
	}
	l.counts[key]++
	l.total++
	return Message{Kind: kind, Key: key, Payload: fmt.Appendf(nil, "%s %s %d", key, kind, l.counts[key])}
}

// events returns n events, spread over so many keys.
func (l *load) events(n, keys int) []Message {
	messages := make([]Message, n)
	for i := range messages {
		messages[i] = l.next(subject.KindEvents, subject.Token("u"+strconv.Itoa(i%keys)))
	}
	return messages
}

func (f *fixture) storeAll(s *Sender, messages ...Message) {
	f.Helper()
	if failed, err := s.Store(f.ctx, messages...); failed > 0 {
		f.Fatalf("%d of %d failed: %v", failed, len(messages), err)
	}
}

func (f *fixture) flush(s *Sender) {
	f.Helper()
	if failures, err := s.Flush(f.ctx); err != nil || failures.Count > 0 {
		f.Fatalf("flush: %v, %+v", err, failures)
	}
}

// audit checks that each message of l is on its subject, that first copies are in order, and
// that a repeated one is within the window. It returns the number of repeats.
func (f *fixture) audit(l *load) (repeats int) {
	f.Helper()
	latest := make(map[subject.Token]int)
	for _, m := range f.stored() {
		fields := strings.Fields(string(m.Data()))
		key := subject.Token(fields[0])
		n, _ := strconv.Atoi(fields[2])
		switch want := subject.Log(subject.Partition(key, partitions), subject.Kind(fields[1])); {
		case m.Subject() != want:
			f.Fatalf("%q is on %s, want %s", m.Data(), m.Subject(), want)
		case n > latest[key]+1 || n <= latest[key]-WindowMax:
			f.Fatalf("%.40q follows message %d", m.Data(), latest[key])
		case n <= latest[key]:
			repeats++
		default:
			latest[key] = n
		}
	}
	for key, want := range l.counts {
		if latest[key] != want {
			f.Fatalf("%s: %d of %d messages are stored", key, latest[key], want)
		}
	}
	return repeats
}
