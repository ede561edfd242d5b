package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestExampleEventsWorkBothWays sends every example event of the documentation with `usher publish` and with a
// plain NATS client, which adds no field. docs/reference/cli.md has the examples of the commands' help.
func TestExampleEventsWorkBothWays(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	nc, err := nats.Connect(i.url)
	testutil.Must(t, err)
	defer nc.Close()
	var pages []string
	for _, folder := range []string{"docs", "docs/reference", "docs/internals"} {
		found, err := filepath.Glob("../../" + folder + "/*.md")
		testutil.Must(t, err)
		pages = append(pages, found...)
	}
	example := regexp.MustCompile(`(?:usher publish |nats request events\.)(\S+) '([^']*)'`)
	sent := make(map[string]int)
	for _, page := range append(pages, "../../README.md", "../../deploy/README.md") {
		text, err := os.ReadFile(page)
		testutil.Must(t, err)
		for _, found := range example.FindAllStringSubmatch(string(text), -1) {
			key, body := found[1], found[2]
			mustRun(t, "publish", key, body, "--nats", i.url)
			publishRaw(t, nc, "events."+key, body)
			sent[key] += 2
			testutil.Eventually(t, func() error {
				out, said := mustRun(t, "timeline", key, "--last", "1000", "--json", "--nats", i.url)
				var timeline journal.Timeline
				testutil.Must(t, json.Unmarshal([]byte(out), &timeline))
				if strings.Contains(said, "was rejected") {
					t.Fatalf("%s: %s: %s", page, found[0], said)
				}
				if got := len(timeline.Events); got != sent[key] {
					return fmt.Errorf("%s: %s: got %d events of %s, want %d", page, found[0], got, key, sent[key])
				}
				return nil
			})
		}
	}
	if len(sent) == 0 {
		t.Error("found no example")
	}
}
