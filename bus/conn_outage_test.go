package bus_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestOutage sends requests while no server runs. A write is in doubt at once, and a request without an
// outcome completes when the server is back.
func TestOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	revisions := make(chan uint64, 10)
	defer s.bus.Watch(func(r partition.RevisionAvailable) { revisions <- r.Revision })()
	register := partition.RegisterKey{Audience: "vip", Key: "u"}
	published := make(chan partition.Published, 1)
	saved := make(chan partition.SnapshotSaved, 1)
	read := make(chan partition.RegisterRead, 1)
	rejected := make(chan partition.RejectStored, 1)
	s.restart(func() error {
		tr := &membership.Transition{Kind: membership.Entered, Audience: "vip", Key: "u", ExpiresAt: membership.Never}
		s.bus.Publish(partition.Publish{Register: register, N: 1, Transition: tr}, func(p partition.Published) { published <- p })
		s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: "u", Data: []byte("x")}, func(r partition.SnapshotSaved) { saved <- r })
		s.bus.ReadRegister(partition.ReadRegister{Register: register}, func(r partition.RegisterRead) { read <- r })
		s.bus.Reject(0, partition.Reject{Seq: 1, Reason: membership.ReasonNotJSON}, func(r partition.RejectStored) { rejected <- r })
		if got := (<-published).Outcome; got != partition.Doubt {
			t.Errorf("a transition ended with outcome %d, want doubt", got)
		}
		if got := (<-saved).Outcome; got != partition.Doubt {
			t.Errorf("a snapshot ended with outcome %d, want doubt", got)
		}
		return nil
	})
	if got := (<-read).Last.Sequence; got != 0 {
		t.Errorf("the register's last message is at %d, want none", got)
	}
	<-rejected
	if got := s.rejected(0); got != 1 {
		t.Errorf("%d rejected messages are stored, want 1", got)
	}
	want := s.define(definition(t, "vip", "X"))
	if got := <-revisions; got != want {
		t.Errorf("after the outage the watch tells revision %d, want %d", got, want)
	}
}

// TestRejectCutsPayload: a message as large as the server takes leaves no
// room for the headers that say why it was rejected.
func TestRejectCutsPayload(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	payload := bytes.Repeat([]byte("x"), int(s.conn.NATS().MaxPayload()))
	done := make(chan partition.RejectStored, 1)
	s.bus.Reject(0, partition.Reject{
		Seq: 7, Reason: membership.ReasonTooLarge, Detail: "line\r\nUsher-Reason: other " + string(payload), Payload: payload,
	}, func(r partition.RejectStored) { done <- r })
	<-done
	stream, err := s.js.Stream(t.Context(), subject.StreamRejected)
	if err != nil {
		t.Fatal(err)
	}
	m, err := stream.GetLastMsgForSubject(t.Context(), subject.Rejected(0))
	if err != nil {
		t.Fatal(err)
	}
	if got := len(m.Data); got < len(payload)-4096 || got >= len(payload) {
		t.Errorf("%d of %d bytes are stored", got, len(payload))
	}
	if got := m.Header.Get(subject.HeaderReason); got != membership.ReasonTooLarge {
		t.Errorf("the reason is %q, want %q", got, membership.ReasonTooLarge)
	}
	if got, want := m.Header.Get("Usher-Truncated"), "8388608"; got != want {
		t.Errorf("the original's length is %q, want %q", got, want)
	}
}

// TestCutConnectionIsBackAtOnce checks that the first reconnect has no delay, because a cluster evicts a node
// that has been disconnected for 100 ms.
func TestCutConnectionIsBackAtOnce(t *testing.T) {
	t.Parallel()
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: newSite(t, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	delay := conn.NATS().Opts.CustomReconnectDelayCB
	if first, second := delay(1), delay(2); first != 0 || second == 0 {
		t.Errorf("waits %v before the first round and %v before the second, want nothing and then something", first, second)
	}
}

// TestTransitionIsCutToSize covers observed values as large as an event, one for each condition.
func TestTransitionIsCutToSize(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	entered := &membership.Transition{Kind: membership.Entered, Audience: "vip", Key: "u", Position: membership.Position{At: 1}, ExpiresAt: membership.Never}
	large := strings.Repeat("é", rules.EventMax/2)
	for range 2 + int(s.conn.NATS().MaxPayload())/len(large) {
		entered.Because = append(entered.Because, membership.Reason{Condition: "trait bio", Observed: large, Needs: "x", True: true})
	}
	register := partition.RegisterKey{Audience: "vip", Key: "u"}
	published := make(chan partition.Published, 1)
	s.bus.Publish(partition.Publish{Register: register, N: 1, Transition: entered}, func(p partition.Published) { published <- p })
	if got := (<-published).Outcome; got != partition.Stored {
		t.Fatalf("outcome %d, want stored", got)
	}
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	m, err := stream.GetLastMsgForSubject(t.Context(), subject.Transition("vip", "u"))
	if err != nil {
		t.Fatal(err)
	}
	var stored membership.Published
	if err := json.Unmarshal(m.Data, &stored); err != nil {
		t.Fatal(err)
	}
	if len(stored.Because) != len(entered.Because) || stored.N != 1 || entered.Because[0].Observed != large {
		t.Errorf("%d reasons are stored, want %d", len(stored.Because), len(entered.Because))
	}
	if got, ok := stored.Because[0].Observed.(string); !ok || !strings.HasPrefix(large, strings.TrimSuffix(got, "...")) || len(got) < 1000 {
		t.Errorf("observed is %.40q..., want the beginning of what it was", got)
	}
}

// closingServer closes each connection as soon as it has answered the handshake.
type closingServer struct{}

func (closingServer) InProcessConn() (net.Conn, error) {
	client, server := net.Pipe()
	go func() { // ends with the handshake, or when the client closes
		defer server.Close()
		_, _ = io.WriteString(server, "INFO {\"max_payload\": 1024, \"headers\": true}\r\n") // the client notices a failure
		for lines := bufio.NewScanner(server); lines.Scan(); {
			if lines.Text() == "PING" {
				_, _ = io.WriteString(server, "PONG\r\n")
				return
			}
		}
	}()
	return client, nil
}

// The loss races with the rest of Connect, so the test repeats it.
func TestConnectionLostAfterTheHandshakeIsAnError(t *testing.T) {
	t.Parallel()
	cfg := bus.Config{InProcess: closingServer{}, ConnectPatience: time.Nanosecond, RequestTimeout: time.Millisecond}
	for range 200 {
		if conn, err := bus.Connect(t.Context(), cfg); err == nil {
			conn.Close()
			t.Fatal("connected to a server that answers nothing")
		}
	}
}
