package embedded_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/storedir"
	"github.com/usher-audiences/usher/internal/testutil"
)

// compressedStream is a stopped server's stream with two files, of which the first is compressed.
type compressedStream struct {
	data, compressed, last string
	payload                []byte
}

func newCompressedStream(t *testing.T) *compressedStream {
	t.Helper()
	s := &compressedStream{data: filepath.Join(t.TempDir(), "[data]"), payload: bytes.Repeat([]byte("x"), 3000)}
	dir := filepath.Join(s.data, "jetstream", "$G", "streams", "S", "msgs")
	s.compressed, s.last = filepath.Join(dir, "1.blk"), filepath.Join(dir, "2.blk")
	s.serve(t, func(js jetstream.JetStream) {
		const limit = 100_000 // gives files of ten messages
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", MaxBytes: limit, Compression: jetstream.S2Compression})
		testutil.Must(t, err)
		for range 12 {
			s.publish(t, js)
		}
		testutil.Eventually(t, func() error {
			if !bytes.HasPrefix(readFile(t, s.compressed), []byte("cmp")) {
				return errors.New("the first file is not compressed")
			}
			return nil
		})
	})
	return s
}

func (s *compressedStream) serve(t *testing.T, use func(jetstream.JetStream)) {
	t.Helper()
	server := start(t, embedded.Config{Data: s.data, Listen: "127.0.0.1:0"})
	defer shutdown(t, server)
	nc, err := nats.Connect(server.ClientURL())
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(testutil.Timeout))
	testutil.Must(t, err)
	use(js)
}

func (s *compressedStream) publish(t *testing.T, js jetstream.JetStream) (seq uint64) {
	t.Helper()
	ack, err := js.Publish(t.Context(), "S", s.payload, jetstream.WithExpectStream("S"))
	testutil.Must(t, err)
	return ack.Sequence
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	testutil.Must(t, err)
	return data
}

func TestCompressedStreamContinuesAfterLosingItsLastFile(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(file string) error{
		"missing":         os.Remove,
		"empty":           func(file string) error { return os.Truncate(file, 0) },
		"cut in a header": func(file string) error { return os.Truncate(file, 10) },
		"cut in a record": func(file string) error { return os.Truncate(file, 1000) },
		"zeroed":          func(file string) error { return os.WriteFile(file, make([]byte, 6000), 0o600) },
		"partly zeroed":   func(file string) error { return errors.Join(os.Truncate(file, 1000), os.Truncate(file, 6000)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCompressedStream(t)
			testutil.Must(t, damage(s.last))
			testutil.Must(t, os.Remove(filepath.Join(filepath.Dir(s.last), "index.db"))) // as after a kill
			var added uint64
			s.serve(t, func(js jetstream.JetStream) { added = s.publish(t, js) })
			s.serve(t, func(js jetstream.JetStream) {
				stream, err := js.Stream(t.Context(), "S")
				testutil.Must(t, err)
				for _, seq := range []uint64{1, 10, added} {
					if m, err := stream.GetMsg(t.Context(), seq); err != nil || !bytes.Equal(m.Data, s.payload) {
						t.Errorf("message %d is not as it was stored: %v", seq, err)
					}
				}
			})
		})
	}
}

func TestRepairLeavesOtherFilesAlone(t *testing.T) {
	t.Parallel()
	s := newCompressedStream(t)
	check := func(state string, wantNamed bool) {
		t.Helper()
		before := readFile(t, s.compressed)
		var log strings.Builder
		storedir.Repair(s.data, slog.New(slog.NewTextHandler(&log, nil)))
		changed := !bytes.Equal(readFile(t, s.compressed), before)
		if named := strings.Contains(log.String(), "1.blk"); changed || named != wantNamed {
			t.Errorf("%s: the file has changed: %t, and the log is %q; want no change, and its name: %t", state, changed, &log, wantNamed)
		}
	}
	check("intact", false)

	key := strings.TrimSuffix(s.compressed, "blk") + "key"
	testutil.Must(t, errors.Join(os.Remove(s.last), os.WriteFile(key, []byte("key"), 0o600)))
	check("encrypted", false)

	testutil.Must(t, errors.Join(os.Remove(key), os.Truncate(s.compressed, 100)))
	check("damaged", true)
}
