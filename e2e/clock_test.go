package e2e_test

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/minio/highwayhash"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestClockWasAhead has the server store one message while its clock is a day ahead. Afterwards, current
// events must still cause entries, and time exits.
func TestClockWasAhead(t *testing.T) {
	t.Parallel()
	n := serve(t, "--partitions", "1")
	mustRun(t, "apply", write(t, "lately.yaml", "audience: lately\nwhen: {event: Seen, within: 5s}\n"), "--nats", n.url)
	n.Signal(t, os.Interrupt)
	n.End(t)
	storeTomorrow(t, n.data)

	n = serveAt(t, program.AnyPort, n.data)
	ctx, c := limited(t), connect(t, n.url)
	w, err := c.Watch(ctx, "lately")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	if err := c.Publish(ctx, usher.Event{Type: usher.Track, Event: "Seen", UserID: "ann", Timestamp: time.Now()}); err != nil {
		t.Fatal(err)
	}
	expect(t, w, usher.Entered, "lately", "ann")
	expect(t, w, usher.Exited, "lately", "ann")
	n.Await(t, n.Err, "alarm=log_ahead")
}

// storeTomorrow stores a message in the log of partition 0 with a timestamp a day ahead.
func storeTomorrow(t *testing.T, data string) {
	t.Helper()
	s, err := embedded.Start(embedded.Config{Data: data, Listen: "127.0.0.1:0", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	nc, err := nats.Connect(s.ClientURL())
	if err == nil {
		_, err = nc.Request(subject.Events("bob"), []byte(`{"type":"track","event":"Seen","userId":"bob"}`), testutil.Timeout)
		nc.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Shutdown(); err != nil {
		t.Fatal(err)
	}
	stream := filepath.Join(data, "jetstream", "$G", "streams", subject.LogStream(0), "msgs")
	if err := os.Remove(filepath.Join(stream, "index.db")); err != nil { // the server rebuilds it from the messages
		t.Fatal(err)
	}
	block := filepath.Join(stream, "1.blk")
	records, err := os.ReadFile(block)
	if err != nil {
		t.Fatal(err)
	}
	setAhead(t, records, 24*time.Hour)
	if err := os.WriteFile(block, records, 0o600); err != nil {
		t.Fatal(err)
	}
}

// setAhead moves the time of the last of a block's records, each of which is
//
//	length (4 bytes), sequence (8), time (8), length of the subject (2), subject, body, hash (8)
func setAhead(t *testing.T, records []byte, by time.Duration) {
	t.Helper()
	const hash = 8
	last := records
	for rest := records; len(rest) > 0; {
		last = rest[:binary.LittleEndian.Uint32(rest)&^(1<<31)]
		rest = rest[len(last):]
	}
	at := last[12:20]
	binary.LittleEndian.PutUint64(at, binary.LittleEndian.Uint64(at)+uint64(by))
	key := sha256.Sum256([]byte(subject.LogStream(0) + "-1"))
	sum, err := highwayhash.New64(key[:])
	if err != nil {
		t.Fatal(err)
	}
	body := last[22 : len(last)-hash]
	if _, err := sum.Write(slices.Concat(last[4:20], body)); err != nil {
		t.Fatal(err)
	}
	copy(last[len(last)-hash:], sum.Sum(nil))
}
