//go:build languages

package ushertest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/ushertest"
)

// TestAnyLanguage runs the programs of docs/any-language.md, each of which must receive an entry.
func TestAnyLanguage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/any-language.md")
	if err != nil {
		t.Fatal(err)
	}
	i := ushertest.Start(t)
	i.Apply("audience: big-cart\nwhen: {event: Product Added, where: {price: {gte: 100}}}\n")
	for language, run := range map[string]struct{ program, folder, file string }{
		"python":     {"../bin/python/bin/python", "../bin/python", "page.py"},
		"javascript": {"node", "../bin/node", "page.mjs"}, // a module resolves imports only from its own directory
	} {
		_, rest, found := strings.Cut(string(page), "```"+language+"\n")
		code, _, ended := strings.Cut(rest, "```\n")
		if !found || !ended {
			t.Fatalf("the page has no %s", language)
		}
		file := filepath.Join(run.folder, run.file)
		address := strings.TrimPrefix(i.URL, "nats://")
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(code, "127.0.0.1:4222", address)), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), run.program, file).CombinedOutput()
		if err != nil || string(out) != "entered\n" {
			t.Errorf("%s: %v\n%s", language, err, out)
		}
	}
}
