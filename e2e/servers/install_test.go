package servers_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestInstallOnCluster checks that more replicas than servers are refused, with a remedy, and that three are
// accepted while one of three servers is down.
func TestInstallOnCluster(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1})
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher", Patience: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: 1, Replicas: 5}); err == nil || !strings.Contains(err.Error(), "5 replicas need as many JetStream servers") {
		t.Errorf("five replicas on three servers: %v", err)
	}
	c.Server(2).Stop()
	c.AwaitReady(t)
	install(t, c, bus.Installation{Partitions: 1})
	c.Server(2).Start()
	c.AwaitReady(t)
	awaitWell(t, c)
}

// TestInstallOnOneServer checks that the error for too many replicas names the flag to use.
func TestInstallOnOneServer(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{})
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if _, err := conn.Install(t.Context(), bus.Installation{Replicas: 3}); err == nil || !strings.Contains(err.Error(), "--replicas 1") {
		t.Errorf("three replicas on one server: %v", err)
	}
	if got, err := conn.Install(t.Context(), bus.Installation{}); err != nil || got.Replicas != 1 {
		t.Errorf("installed %+v, %v; want 1 replica", got, err)
	}
}

// TestConnectWithoutPermission checks that a user without access to JetStream gets a permission error, not a
// timeout.
func TestConnectWithoutPermission(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{})
	for _, user := range []string{"producer", "subscriber"} {
		conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: user, Password: user, RequestTimeout: time.Second})
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("connect as %s: %v, want %v", user, err, nats.ErrPermissionViolation)
		}
	}
}

// TestInstallWithoutRoom checks that Install does not retry an error that only a new server configuration can
// fix.
func TestInstallWithoutRoom(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Edit: func(_, text string) string { return strings.ReplaceAll(text, "100GB", "4MB") }})
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher", Patience: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if _, err := conn.Install(t.Context(), bus.Installation{}); err == nil || !strings.Contains(err.Error(), "raise max_file_store") {
		t.Errorf("installed on a server with room for 4 MB: %v", err)
	}
}

// TestMappingWithoutLeader checks that a log without a leader is not reported as a missing mapping.
func TestMappingWithoutLeader(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1})
	install(t, c, bus.Installation{Partitions: 1})
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.Server(2).URL(), User: "usher", Password: "usher", Patience: time.Second, RequestTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	c.Server(0).Kill()
	c.Server(1).Kill()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); c.StreamLeader(t, subject.LogStream(0)) >= 0; <-tick.C {
		if time.Now().After(end) {
			t.Fatal("a server without the others still leads the log")
		}
	}
	if err := conn.CheckMapping(t.Context(), 1); err != nil {
		t.Errorf("with one server of three: %v", err)
	}
}
