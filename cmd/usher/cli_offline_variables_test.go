package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestVariablesOfSyncApplyOnlyToLogsThatTheySuit(t *testing.T) {
	t.Parallel()
	var zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	_, err := zipper.Write([]byte(seenLog))
	testutil.Must(t, errors.Join(err, zipper.Close()))
	const rows = `{"anonymous_id":"guest","event":"B","timestamp":"2026-01-01T00:00:00Z"}
{"customer":"u","user_id":"other","event":"A","timestamp":"2026-01-01T00:00:05Z"}
`
	const table = "customer,user_id,event,timestamp\nu,other,A,2026-01-01T00:00:05Z\n"
	audiences := write(t, "a.yaml", seenYAML)
	calls := write(t, "calls.jsonl", seenLog)
	for _, tc := range []struct{ key, log, flags string }{
		{"customer", calls, ""},
		{"user_id", calls, ""},
		{"customer", "-", ""},
		{"customer", write(t, "calls.gz", zipped.String()), ""},
		{"customer", write(t, "rows.jsonl", rows), "--key customer"},
		{"customer", write(t, "table", table), "--key customer"},
	} {
		env := map[string]string{"USHER_KEY": tc.key, "USHER_FORMAT": "csv"}
		for _, args := range [][]string{
			{"validate", audiences, "--log", tc.log},
			{"explain", "seen", "u", "--audiences", audiences, "--log", tc.log},
		} {
			want := begin(t, seenLog, nil, append(args, strings.Fields(tc.flags)...)...)
			want.end(t)
			got := begin(t, seenLog, env, args...)
			if code := got.end(t); code != exitOK || got.out.String() != want.out.String() {
				t.Errorf("%s with %v: got exit code %d and\n%s%swant\n%s", args, env, code, got.out, got.err, want.out)
			}
		}
	}
	if code, _, _ := usherRun(t, "validate", audiences, "--log", calls, "--key", "customer"); code == exitOK {
		t.Error("a wrong --key on the command line: got no error, want one")
	}
}
