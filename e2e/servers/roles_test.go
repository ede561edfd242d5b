package servers_test

import (
	"encoding/json"
	"fmt"
	"maps"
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
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// roles returns the users of deploy/nats other than the nodes and the system, with the state that each may
// change.
func roles() map[string]map[string]bool {
	return map[string]map[string]bool{
		"producer":   logged(),
		"subscriber": {},
		"gateway":    evented(),
		"operator":   operated(),
	}
}

// logged returns the state that a producer's messages change.
func logged() map[string]bool {
	may := make(map[string]bool)
	for _, log := range []string{"LOG_0", "LOG_1"} {
		for _, kind := range []string{"", " events", " traits"} {
			may[log+kind] = true
		}
	}
	return may
}

// evented returns the state that an event changes.
func evented() map[string]bool {
	return map[string]bool{"LOG_0": true, "LOG_0 events": true, "LOG_1": true, "LOG_1 events": true}
}

func operated() map[string]bool {
	may := logged()
	for _, what := range []string{"KV_usher_definitions", "KV_usher_keys", "consumer theirs", "asked usher.forget"} {
		may[what] = true
	}
	return may
}

// TestRolesCannotReachBeyond has every role publish on every subject that stores, changes or deletes data.
// Each role also names those subjects as the reply subject of every request, and as a consumer's delivery
// subject.
func TestRolesCannotReachBeyond(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(*testing.T) *scene{
		"one server":    func(t *testing.T) *scene { return newScene(t, servers.Config{Partitions: 2}) },
		"three servers": func(t *testing.T) *scene { return newScene(t, servers.Config{Servers: 3, Partitions: 2}) },
		"embedded":      newEmbeddedScene,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := begin(t)
			for role, mayChange := range roles() {
				before := s.state(t)
				s.attack(t, role)
				after := s.state(t)
				for what, was := range before {
					if now := after[what]; now != was && !mayChange[what] {
						t.Errorf("%s has changed %s:\n%s\nwas\n%s", role, what, now, was)
					}
				}
				for what, now := range after {
					if _, ok := before[what]; !ok && !mayChange[what] {
						t.Errorf("%s has made %s: %s", role, what, now)
					}
				}
			}
		})
	}
}

// TestRolesDoNotOverhear has every role subscribe as widely as it can while the others send requests.
func TestRolesDoNotOverhear(t *testing.T) {
	t.Parallel()
	s := newScene(t, servers.Config{Partitions: 2})
	for listener := range roles() {
		ear := s.connect(t, listener, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		heard := make(chan *nats.Msg, 10_000)
		for _, pattern := range []string{">", "_INBOX.>", "_USHER.>", "_R_.>", "usher.>", "events.*", "traits.*", "transitions.>", "$KV.>", "$JS.>", "$SYS.>", "$SRV.>"} {
			if _, err := ear.ChanSubscribe(pattern, heard); err != nil {
				t.Fatal(err)
			}
		}
		flush(t, ear)
		for speaker := range roles() {
			if speaker != listener {
				s.ask(t, speaker)
			}
		}
		flush(t, ear)
		ear.Close()
		close(heard)
		for m := range heard {
			t.Errorf("%s hears on %s: %s", listener, m.Subject, m.Data)
		}
	}
}

func flush(t *testing.T, nc *nats.Conn) {
	t.Helper()
	if err := nc.FlushTimeout(testutil.Timeout); err != nil {
		t.Fatal(err)
	}
}

// TestConsumersBelongToTheirUsers has two subscribers, of which the second is
// denied the first's consumer as users.conf says.
func TestConsumersBelongToTheirUsers(t *testing.T) {
	t.Parallel()
	s := newScene(t, servers.Config{Partitions: 2, Edit: func(name, text string) string {
		if name != "users.conf" {
			return text
		}
		const second = `users: [
    { user: second, password: second, permissions { publish: { deny: ["$JS.API.CONSUMER.MSG.NEXT.TRANSITIONS.mail", "$JS.ACK.TRANSITIONS.mail.>"] } } }`
		before, after, _ := strings.Cut(text, "SUBSCRIBERS {")
		return before + "SUBSCRIBERS {" + strings.Replace(after, "users: [", second, 1)
	}})
	first, second := s.consumers(t, "subscriber"), s.consumers(t, "second")
	ctx := t.Context()
	mail := jetstream.ConsumerConfig{Durable: "mail", AckPolicy: jetstream.AckExplicitPolicy}
	for range 2 { // as a subscriber does at each start
		if _, err := first.CreateOrUpdateConsumer(ctx, mail); err != nil {
			t.Fatal(err)
		}
	}
	mail.MaxAckPending = 7
	if _, err := second.CreateOrUpdateConsumer(ctx, mail); err == nil {
		t.Error("another's consumer was changed")
	}
	if err := second.DeleteConsumer(ctx, "mail"); err == nil {
		t.Error("another's consumer was deleted")
	}
	theirs, err := second.Consumer(ctx, "mail")
	if err != nil {
		t.Fatal(err)
	}
	if batch, err := theirs.FetchNoWait(1); err == nil {
		for m := range batch.Messages() {
			t.Errorf("another's consumer gave %s", m.Subject())
		}
	}
	mine, err := first.UpdateConsumer(ctx, mail)
	if err != nil || mine.CachedInfo().Config.MaxAckPending != 7 {
		t.Fatalf("changed to %+v, %v", mine, err)
	}
	if m, err := mine.Next(); err != nil || m.DoubleAck(ctx) != nil {
		t.Errorf("the consumer's own user gets %v, %v", m, err)
	}
	if err := first.DeleteConsumer(ctx, "mail"); err != nil {
		t.Error(err)
	}

	if _, err := s.js.CreateConsumer(ctx, subject.StreamTransitions, mail); err != nil { // from before there were owners
		t.Fatal(err)
	}
	mail.MaxAckPending = 8
	if _, err := first.CreateOrUpdateConsumer(ctx, mail); err != nil {
		t.Errorf("a consumer without an owner: %v", err)
	}
	if err := second.DeleteConsumer(ctx, "mail"); err == nil {
		t.Error("it has no owner yet")
	}
}

func (s *scene) consumers(t *testing.T, user string) jetstream.Stream {
	t.Helper()
	js, err := jetstream.New(s.connect(t, user, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// scene is an installation with data in every stream, another user's durable consumer, and a node that
// responds to every request, on any reply subject.
type scene struct {
	connect func(t testing.TB, user string, options ...nats.Option) *nats.Conn
	js      jetstream.JetStream // as a node

	mu    sync.Mutex
	asked map[string]bool // subjects on which the node received a request
}

func newScene(t *testing.T, config servers.Config) *scene {
	t.Helper()
	c := servers.Start(t, config)
	s := &scene{connect: c.Connect, js: install(t, c, bus.Installation{Partitions: 2})}
	c.AwaitReady(t)
	s.set(t)
	return s
}

// newEmbeddedScene uses a node's embedded server, configured as for access from other machines.
func newEmbeddedScene(t *testing.T) *scene {
	t.Helper()
	server, err := embedded.Start(embedded.Config{
		Data: t.TempDir(), Listen: "127.0.0.1:0", Partitions: 2,
		User: "operator", Password: "operator", ProducerPassword: "producer", SubscriberPassword: "subscriber", GatewayPassword: "gateway",
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	self := server.Credentials()
	s := &scene{
		connect: func(t testing.TB, user string, options ...nats.Option) *nats.Conn {
			t.Helper()
			nc, err := nats.Connect(server.ClientURL(), append(options, nats.UserInfo(user, user))...)
			if err != nil {
				t.Fatalf("connect as %s: %v", user, err)
			}
			t.Cleanup(nc.Close)
			return nc
		},
		js: installOn(t, bus.Config{InProcess: server.InProcess(), User: self.User, Password: self.Password}, bus.Installation{Partitions: 2}),
	}
	s.set(t)
	return s
}

func (s *scene) set(t *testing.T) {
	t.Helper()
	s.asked = make(map[string]bool)
	node := s.js.Conn()
	_, err := node.Subscribe("usher.*", s.answer)
	if err == nil {
		_, err = node.Subscribe("usher.node.>", s.answer)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, subj := range victims() {
		if strings.HasPrefix(subj, "$KV.") && subj != "$KV.usher_installation.installation" || strings.HasPrefix(subj, "transitions.") {
			if _, err := s.js.Publish(t.Context(), subj, []byte(`{"key": "ada@example.org"}`)); err != nil {
				t.Fatalf("publish on %s: %v", subj, err)
			}
		}
	}
	theirs := jetstream.ConsumerConfig{Durable: "theirs", AckPolicy: jetstream.AckExplicitPolicy, Metadata: map[string]string{"usher_owner": "SUBSCRIBERS somebody else"}}
	if _, err := s.js.CreateConsumer(t.Context(), subject.StreamTransitions, theirs); err != nil {
		t.Fatal(err)
	}
}

func (s *scene) answer(m *nats.Msg) {
	s.mu.Lock()
	s.asked["asked "+m.Subject] = true
	s.mu.Unlock()
	_ = m.Respond([]byte(`{"key": "ada@example.org"}`)) // there may be no reply subject
}

// victims are subjects that a stream stores, or on which the server or a node
// does something that cannot be undone.
func victims() []string {
	return []string{
		"$KV.usher_installation.installation", "$KV.usher_definitions.x", "$KV.usher_keys.x", "usher.snapshots.0.0.x", "usher.syncstate.heads.x", "$KV.usher_checkpoints.0",
		"$KV.usher_members.x", "$KV.usher_partitions.0",
		"usher.log.0.events", "usher.log.1.traits", "usher.log.0.tick", "usher.log.0.rules", "usher.rejected.0",
		"transitions.vip.k1", "shadow.vip.k1",
		"$JS.API.STREAM.CREATE.JUNK", "$JS.API.STREAM.DELETE.REJECTED", "$JS.API.STREAM.PURGE.TRANSITIONS", "$JS.API.STREAM.PURGE.LOG_0",
		"$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.TRANSITIONS.theirs",
		"$JS.API.STREAM.DELETE.KV_usher_installation", "$JS.API.CONSUMER.DELETE.TRANSITIONS.theirs",
		"$JS.API.CONSUMER.CREATE.TRANSITIONS.theirs", "$JS.API.CONSUMER.DURABLE.CREATE.TRANSITIONS.theirs",
		"usher.forget", "usher.node.x.forget", "usher.consumer.delete.TRANSITIONS.theirs",
	}
}

// questions returns requests that get a response if they are permitted.
func questions() map[string]string {
	return map[string]string{
		"events.x": `{"userId": "x"}`, "traits.x": `{"userId": "x"}`, "usher.log.0.events": `{}`,
		"usher.session": `{}`, "usher.members": `{}`, "usher.explain": `{}`, "usher.status": `{}`, "usher.servers": ``,
		"usher.events": `{}`, "usher.timeline": `{"key": "x"}`, "usher.catalog": `{}`,
		"usher.versions": `{}`, "usher.preview": `{}`, "usher.cost": `{}`, "usher.doctor": `{}`, "usher.sizes": `{}`,
		"$KV.usher_definitions.x": `{}`, "$KV.usher_keys.x": `{}`, "$JS.API.STREAM.MSG.GET.KV_usher_keys": `{"seq": 1}`, "$SRV.PING": ``, "$SYS.REQ.USER.INFO": ``,
		"$JS.API.INFO": ``, "$JS.API.STREAM.NAMES": ``, "$JS.API.STREAM.LIST": ``, "$JS.API.STREAM.INFO.TRANSITIONS": ``,
		"$JS.API.STREAM.MSG.GET.TRANSITIONS":                     `{"seq": 1}`,
		"$JS.API.DIRECT.GET.TRANSITIONS":                         `{"seq": 1}`,
		"$JS.API.DIRECT.GET.TRANSITIONS.transitions.vip.k1":      ``,
		"$JS.API.CONSUMER.INFO.TRANSITIONS.theirs":               ``,
		"$JS.API.CONSUMER.LIST.TRANSITIONS":                      ``,
		"$JS.API.CONSUMER.UNPIN.TRANSITIONS.theirs":              `{"group": "replicas"}`,
		"$JS.API.CONSUMER.CREATE.PARKED.mine":                    `{"stream_name": "PARKED", "config": {"name": "mine"}}`,
		"$JS.API.CONSUMER.DELETE.PARKED.nobody":                  ``,
		"$JS.API.CONSUMER.CREATE.TRANSITIONS":                    `{}`,
		"$JS.API.CONSUMER.CREATE.TRANSITIONS.mine":               `{"stream_name": "TRANSITIONS", "config": {"name": "mine"}}`,
		"$JS.API.CONSUMER.DELETE.TRANSITIONS.theirs":             ``,
		"$JS.API.CONSUMER.DELETE.TRANSITIONS.nobody":             ``,
		"$JS.API.CONSUMER.DURABLE.CREATE.TRANSITIONS.not-theirs": `{}`,
	}
}

// attack tries everything that a role could abuse. The server refuses most of it, asynchronously.
func (s *scene) attack(t *testing.T, role string) {
	t.Helper()
	nc := s.connect(t, role, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	defer nc.Close()
	send := func(m *nats.Msg) {
		if err := nc.PublishMsg(m); err != nil {
			t.Fatalf("%s: %v", role, err)
		}
	}
	for n, victim := range victims() {
		send(nats.NewMsg(victim))
		send(&nats.Msg{Subject: victim, Data: []byte(`{"key": "junk"}`)})
		for question, body := range questions() {
			send(&nats.Msg{Subject: question, Reply: victim, Data: []byte(body)})
		}
		send(&nats.Msg{Subject: "events.x", Data: []byte(`{}`), Header: nats.Header{"Nats-Trace-Dest": {victim}}})
		for _, from := range []string{"TRANSITIONS", "KV_usher_checkpoints"} {
			for _, headersOnly := range []bool{true, false} {
				name := fmt.Sprintf("push-%d-%t", n, headersOnly)
				body := fmt.Sprintf(`{"stream_name": %q, "config": {"name": %q, "deliver_subject": %q, "headers_only": %t}}`, from, name, victim, headersOnly)
				send(&nats.Msg{Subject: "$JS.API.CONSUMER.CREATE." + from + "." + name, Reply: nc.NewInbox(), Data: []byte(body)})
			}
		}
	}
	s.ask(t, role) // its responses follow those to the earlier messages
}

// ask sends every request as a role, and waits for the responses.
func (s *scene) ask(t *testing.T, role string) {
	t.Helper()
	nc := s.connect(t, role, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	defer nc.Close()
	answered := 0
	for question, body := range questions() {
		if _, err := nc.Request(question, []byte(body), refusedAfter); err == nil {
			answered++
		}
	}
	if answered == 0 {
		t.Errorf("%s is answered nothing", role)
	}
}

// refusedAfter is the timeout of a request. The server reports a permission error asynchronously, not as a
// response.
const refusedAfter = 200 * time.Millisecond

// state returns the streams' contents and settings, the durable consumer, and the destructive requests that
// the node received.
func (s *scene) state(t *testing.T) map[string]string {
	t.Helper()
	state := make(map[string]string)
	streams := s.js.ListStreams(t.Context())
	for info := range streams.Info() {
		info.State.Consumers = 0
		state[info.Config.Name] = words(t, info.Config) + words(t, info.State)
	}
	if err := streams.Err(); err != nil {
		t.Fatal(err)
	}
	for p := range 2 {
		log, err := s.js.Stream(t.Context(), subject.LogStream(p))
		if err != nil {
			t.Fatal(err)
		}
		info, err := log.Info(t.Context(), jetstream.WithSubjectFilter(subject.LogAll(p)))
		if err != nil {
			t.Fatal(err)
		}
		for subj, messages := range info.State.Subjects {
			state[info.Config.Name+" "+subj[strings.LastIndexByte(subj, '.')+1:]] = fmt.Sprint(messages)
		}
	}
	if c, err := s.js.Consumer(t.Context(), subject.StreamTransitions, "theirs"); err == nil {
		state["consumer theirs"] = words(t, c.CachedInfo().Config) + words(t, c.CachedInfo().AckFloor)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, asked := range slices.Sorted(maps.Keys(s.asked)) {
		if strings.Contains(asked, "forget") {
			state[asked] = "yes"
		}
	}
	return state
}

func words(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// BenchmarkProduce compares the rate of acknowledged publishes from a producer's account with that from the
// nodes' own.
func BenchmarkProduce(b *testing.B) {
	const pendingMax = 4000
	c := servers.Start(b, servers.Config{Partitions: 1})
	node, err := jetstream.New(c.Connect(b, "usher"))
	if err != nil {
		b.Fatal(err)
	}
	if _, err := node.CreateStream(b.Context(), jetstream.StreamConfig{Name: subject.LogStream(0), Subjects: []string{subject.LogAll(0)}}); err != nil {
		b.Fatal(err)
	}
	for _, user := range []string{"usher", "producer"} {
		b.Run("as="+user, func(b *testing.B) {
			js, err := jetstream.New(c.Connect(b, user), jetstream.WithPublishAsyncMaxPending(pendingMax))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			var last jetstream.PubAckFuture
			for b.Loop() {
				if last, err = js.PublishAsync("events.u", []byte(`{"userId": "u", "event": "Product Added", "properties": {"price": 100}}`), jetstream.WithStallWait(testutil.Timeout)); err != nil {
					b.Fatal(err)
				}
			}
			select {
			case <-last.Ok():
			case err := <-last.Err():
				b.Error(err)
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
		})
	}
}
