package eventlog

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/source"
)

func gzipped(t *testing.T, text string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

const recordingText = `{"type":"track","event":"Product Viewed","userId":"u1","messageId":"1","timestamp":"2019-10-01T02:17:02Z"}

{"type":"track","event":"Product Viewed","anonymousId":"a 1","messageId":"2","timestamp":"2019-10-01T02:17:02.5Z"}
not an event
{"type":"track","event":"Product Viewed","messageId":"3"}
{"type":"track","event":"Product Viewed","userId":"u1","messageId":"4","timestamp":"yesterday"}
{"type":"track","event":"Product Viewed","userId":"u1","messageId":"5"}`

func openStdin(t *testing.T, in io.Reader) (*Reader, error) {
	return Open(t.Context(), source.Table{From: "-", Stdin: in}, source.EventFormat{}, false, func(string) {})
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestNext(t *testing.T) {
	t.Parallel()
	for name, data := range map[string][]byte{"plain": []byte(recordingText), "gzip": gzipped(t, recordingText)} {
		s, err := openStdin(t, bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		got := readSource(t, s)
		want := "u1 a 1 bad:4 bad:5 bad:6 u1"
		if strings.Join(got, " ") != want {
			t.Errorf("%s: read %q, want %q", name, got, want)
		}
	}
}

// readSource returns the key of each event, and bad:<line> for each bad line.
func readSource(t *testing.T, s *Reader) []string {
	t.Helper()
	var got []string
	for {
		e, err := s.Next()
		var bad *BadLine
		switch {
		case errors.Is(err, io.EOF):
			return got
		case errors.As(err, &bad):
			got = append(got, "bad"+strings.TrimPrefix(bad.Place, s.Name))
		case err != nil:
			t.Fatal(err)
		default:
			got = append(got, string(e.Key))
		}
	}
}

func TestNextBounds(t *testing.T) {
	t.Parallel()
	large := `{"userId":"u","properties":{"x":"` + strings.Repeat("x", 33<<10) + `"}}`
	endless := `{"userId":"u","x":"` + strings.Repeat("x", 3<<20) + `"}`
	text := large + "\n" + endless + "\n" + `{"userId":"after"}`
	s, err := openStdin(t, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(readSource(t, s), " "); got != "bad:1 bad:2 after" {
		t.Errorf("read %q", got)
	}
	cut := gzipped(t, strings.Repeat(recordingText+"\n", 100))
	if s, err = openStdin(t, bytes.NewReader(cut[:len(cut)/2])); err != nil {
		t.Fatal(err)
	}
	for err == nil || errors.As(err, new(*BadLine)) {
		_, err = s.Next()
	}
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a file that was cut off ends in %v", err)
	}
}

func TestWithTimestamp(t *testing.T) {
	t.Parallel()
	got, err := WithTimestamp([]byte(`{"userId":"u","timestamp":"2019-10-01T02:17:02Z","properties":{"id":12345678901234567890,"x":[1.50]}}`), time.UnixMilli(0))
	want := `{"properties":{"id":12345678901234567890,"x":[1.50]},"timestamp":"1970-01-01T00:00:00.000Z","userId":"u"}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestLogForms(t *testing.T) {
	t.Parallel()
	line := func(user string, hour int) string {
		return fmt.Sprintf(`{"event":"A","userId":%q,"timestamp":"2026-11-23T%d:00:00Z"}`+"\n", user, hour)
	}
	newestFirst := line("c", 12) + line("b", 11) + line("a", 10)
	for _, c := range []struct {
		path       string
		sort, warn bool
		want       string
	}{
		{path: write(t, "a.jsonl", newestFirst), want: "c b a", warn: true},
		{path: write(t, "a.jsonl", newestFirst), want: "a b c", sort: true},
		{path: filepath.Dir(write(t, "0.gz", string(gzipped(t, newestFirst)))), want: "a b c"},
		{path: write(t, "a.json", "["+line("b", 11)+","+line("a", 10)+"]"), want: "a b"},
		{path: write(t, "a.csv", "user_id,event,timestamp\nb,A,2026-11-23 11:00:00 UTC\na,A,2026-11-23 10:00:00 UTC\nc,A\n"), want: "a bad:4 b"},
	} {
		var said strings.Builder
		s, err := Open(t.Context(), source.Table{From: c.path}, source.EventFormat{}, c.sort, func(warning string) { said.WriteString(warning) })
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(readSource(t, s), " ")
		s.Close()
		if got != c.want || strings.Contains(said.String(), "--sort") != c.warn {
			t.Errorf("%s: read %q, want %q; said %q", c.path, got, c.want, said.String())
		}
	}
}
