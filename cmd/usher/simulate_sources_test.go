package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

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
		{path: write(t, "a.csv", "user_id,event,timestamp\nb,A,2026-11-23 11:00:00 UTC\na,A,2026-11-23 10:00:00 UTC\nc,A\n"), want: "a bad:2 b"},
	} {
		var said strings.Builder
		s, err := openLog(t.Context(), &console{err: &said}, c.path, &logFlags{sort: c.sort})
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(readSource(t, s), " ")
		s.close()
		if got != c.want || strings.Contains(said.String(), "--sort") != c.warn {
			t.Errorf("%s: read %q, want %q; said %q", c.path, got, c.want, said.String())
		}
	}
}
