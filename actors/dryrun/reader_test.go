package dryrun_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestLinesHoweverRead reads lines of all lengths, from readers with large and small reads.
func TestLinesHoweverRead(t *testing.T) {
	const longest = 1 << 20 // with its end
	var text strings.Builder
	var want []string
	number := 0
	add := func(line, end string) {
		text.WriteString(line + end)
		number++
		switch {
		case len(line+end) > longest:
			want = append(want, fmt.Sprintf("%d too long", number))
		case strings.TrimSpace(line) != "":
			want = append(want, fmt.Sprintf("%d %s", number, strings.TrimSpace(line)))
		}
	}
	for i, length := range []int{0, 1, 100, 1<<17 - 1, 1 << 17, 0, 3, 1<<17 + 1, 1 << 19, longest - 1, longest, 5, 3 * longest, 7} {
		add(strings.Repeat(string(rune('a'+i)), length), "\n")
	}
	add(" \t\r", "\n")
	add("  crlf \r", "\n")
	for range 3000 {
		add(strings.Repeat("x", 300), "\n")
	}
	add("the last", "")
	for name, reader := range map[string]io.Reader{
		"at once": strings.NewReader(text.String()),
		"halves":  iotest.HalfReader(strings.NewReader(text.String())),
		"eof":     iotest.DataErrReader(strings.NewReader(text.String())),
	} {
		lines := dryrun.NewLines(reader)
		for i := 0; ; i++ {
			line, err := lines.Next()
			if errors.Is(err, io.EOF) && i == len(want) {
				break
			}
			got := fmt.Sprintf("%d %s", lines.Number(), line)
			var rejected *membership.Rejection
			if errors.As(err, &rejected) {
				got, err = fmt.Sprintf("%d too long", lines.Number()), nil
			}
			if err != nil || got != want[i] {
				t.Fatalf("%s, item %d: got %.50q, %v, want %.50q", name, i, got, err, want[i])
			}
		}
	}
	failing := dryrun.NewLines(iotest.TimeoutReader(strings.NewReader("a\nb")))
	if _, err := failing.Next(); err != nil {
		t.Fatal(err)
	}
	if _, err := failing.Next(); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("got %v, want the reader's error", err)
	}
}
