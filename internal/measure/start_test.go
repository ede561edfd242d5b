package measure

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/rules"
)

// newIdleStore is newStore without a node, so that no snapshot follows an edit.
func newIdleStore(t *testing.T) *store {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"})
	check(err)
	t.Cleanup(func() { check(server.Shutdown()) })
	conn, err := bus.Connect(t.Context(), bus.Config{URL: server.ClientURL()})
	check(err)
	t.Cleanup(conn.Close)
	_, err = conn.Install(t.Context(), bus.Installation{Partitions: 16})
	check(err)
	_, err = conn.Definitions().Apply(t.Context(), parse(t, stored), bus.ApplyOptions{})
	check(err)
	set, _, err := conn.Definitions().Compiled(t.Context(), 1)
	check(err)
	js, err := jetstream.New(conn.NATS())
	check(err)
	return &store{t, conn, js, set, rules.NewEvaluator()}
}

// TestReadSkipsDiscardedMeasurement reports before any snapshot has reached the edits.
func TestReadSkipsDiscardedMeasurement(t *testing.T) {
	t.Parallel()
	s := newIdleStore(t)
	s.put("ann", s.snapshot("ann", "Checkout Started"))
	s.flush()
	for _, step := range []struct {
		text     string
		enrolled int
	}{
		{strings.Replace(stored, "1d", "2d", 1), 1},
		{strings.Replace(stored, "7d", "8d", 1), 0},
		{stored, 0},
		{strings.Replace(stored, "1d", "3d", 1), 0},
	} {
		if _, err := s.conn.Definitions().Apply(t.Context(), parse(t, step.text), bus.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
		r, err := Read(t.Context(), s.conn, "checkout", nil)
		if err != nil || r.Treated.Enrolled+r.HeldOut.Enrolled != step.enrolled {
			t.Errorf("%s\ngot %+v, %v; want %d enrolled", step.text, r, err, step.enrolled)
		}
	}
}
