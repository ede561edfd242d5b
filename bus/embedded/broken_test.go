package embedded_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
)

// TestBrokenStorage removes a stream's directory. The server then refuses publishes until it is restarted.
func TestBrokenStorage(t *testing.T) {
	t.Parallel()
	cfg := embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"}
	s := start(t, cfg)
	defer shutdown(t, s)
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(cfg.Data, "jetstream", "$G", "streams", "S", "msgs")); err != nil {
		t.Fatal(err)
	}
	large := []byte(strings.Repeat("x", 4<<20)) // a block of the stream is soon full
	end := time.After(2 * time.Minute)
	for {
		_, err := js.Publish(t.Context(), "s", large)
		select {
		case why := <-s.Broken():
			t.Log(why)
			return
		case <-end:
			t.Fatalf("nobody is told that nothing is stored; the last publish: %v", err)
		default:
		}
	}
}
