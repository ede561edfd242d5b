package destination

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
)

// connectWith connects to a new server as a user with some permissions.
func connectWith(t *testing.T, permissions *server.Permissions) *nats.Conn {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, Users: []*server.User{{Username: "u", Password: "p", Permissions: permissions}}})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	t.Cleanup(srv.Shutdown)
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	nc, err := nats.Connect("", nats.InProcessServer(srv), nats.UserInfo("u", "p"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

func TestBarrierHoldsOnlyThePartitionThatIsBehind(t *testing.T) {
	t.Parallel()
	nc := connectWith(t, nil)
	b := newBarrier(nc, slog.New(slog.DiscardHandler), new(gapView))
	if _, err := b.pass(t.Context(), CaughtUpRequest{Key: "ann"}); err == nil {
		t.Fatal("it passed while no node runs")
	}
	clear(b.closed)
	isBehind := func(key usher.UserKey) bool { return subject.Partition(subject.Token(key), 2) == 0 }
	var refusals atomic.Int32
	_, err := nc.Subscribe(SubjectCaughtUp, func(m *nats.Msg) {
		var r CaughtUpRequest
		response := CaughtUp{Partitions: 2}
		if json.Unmarshal(m.Data, &r) != nil || isBehind(r.Key) {
			response.Behind = BehindPartition
			refusals.Add(1)
		}
		data, _ := json.Marshal(response)
		_ = m.Respond(data)
	})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for i := range 200 {
		key := usher.UserKey(fmt.Sprint("u", i))
		if _, err := b.pass(t.Context(), CaughtUpRequest{Key: key}); errors.Is(err, errBehind) != isBehind(key) {
			t.Fatalf("%s: got %v", key, err)
		}
	}
	if most := 1 + int32(time.Since(began)/recheckAfter); refusals.Load() > most {
		t.Errorf("the partition that is behind got %d requests, want at most %d", refusals.Load(), most)
	}
}

func TestBarrierWithoutPermission(t *testing.T) {
	t.Parallel()
	nc := connectWith(t, &server.Permissions{Publish: &server.SubjectPermission{Deny: []string{subject.LookupPrefix + ">"}}})
	if _, err := newBarrier(nc, slog.New(slog.DiscardHandler), new(gapView)).pass(t.Context(), CaughtUpRequest{Key: "ann"}); err != nil {
		t.Errorf("a webhook with the first release's permissions is held: %v", err)
	}
}
