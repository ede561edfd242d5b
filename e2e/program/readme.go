package program

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/internal/testutil"
)

// CodeBlocks returns the text of every block of a page in a language.
func CodeBlocks(t testing.TB, page, language string) []string {
	t.Helper()
	text, err := os.ReadFile(page)
	testutil.Must(t, err)
	var blocks []string
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, found[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block", page, language)
	}
	return blocks
}

// FollowReadme runs the usher commands of the README's terminal blocks in order, on a data directory. Each must print
// the output shown. It returns the URL of the node, which runs until the test ends.
func FollowReadme(t testing.TB, readme, binary, data string) (url string) {
	t.Helper()
	rule, address := filepath.Join(t.TempDir(), "big-cart.yaml"), testnet.FreeAddress(t)
	testutil.Must(t, os.WriteFile(rule, []byte(CodeBlocks(t, readme, "yaml")[0]), 0o600))
	steps := 0
	for _, block := range CodeBlocks(t, readme, "console") {
		for _, s := range readmeSteps(block) {
			if s.args[0] != "usher" {
				continue // git, go run, go install and make are the reader's
			}
			steps++
			s.run(t, binary, data, rule, address)
		}
	}
	if steps != 4 {
		t.Errorf("%d usher commands in the README's terminal blocks, want 4: has the story changed?", steps)
	}
	return "nats://" + address
}

// readmeStep is one command and the lines that it is shown to print.
type readmeStep struct {
	args   []string
	prints []string
}

func readmeSteps(block string) []readmeStep {
	var steps []readmeStep
	for line := range strings.Lines(block) {
		line = strings.TrimRight(line, "\n")
		command, is := strings.CutPrefix(line, "$ ")
		switch {
		case is:
			steps = append(steps, readmeStep{args: shellWords(command)})
		case line != "" && line != "...":
			s := &steps[len(steps)-1]
			s.prints = append(s.prints, line)
		}
	}
	return steps
}

// shellWords splits a command; single quotes keep blanks.
func shellWords(command string) []string {
	var words []string
	for _, found := range regexp.MustCompile(`'([^']*)'|(\S+)`).FindAllStringSubmatch(command, -1) {
		words = append(words, found[1]+found[2])
	}
	return words
}

// changing matches the parts of a quoted line that differ between runs: dates, times, durations and message
// ids.
var changing = regexp.MustCompile(`\d{4}-\d\d-\d\dT?|\d\d:\d\d:\d\d(\\\.\d{3}Z?)?|\d+m\d+s|[0-9A-Z]{26}`)

// run runs the step with the test's port and directory in place of the
// defaults. A node and a watcher go on until the end of the test.
func (s readmeStep) run(t testing.TB, binary, data, rule, address string) {
	t.Helper()
	args := append([]string{}, s.args[1:]...)
	if args[0] == "serve" {
		args = append(args, "--listen", address, "--http", "", "--data", data)
	} else {
		args = append(args, "--nats", "nats://"+address)
	}
	for i := range args {
		if filepath.Ext(args[i]) == ".yaml" {
			args[i] = rule
		}
	}
	p := Start(t, exec.Command(binary, args...))
	if args[0] != "serve" && args[0] != "watch" {
		if code := p.End(t); code != 0 {
			t.Fatalf("%v: exit code %d\n%s%s", s.args, code, p.Out, p.Err)
		}
	}
	for _, line := range s.prints {
		pattern := regexp.QuoteMeta(strings.ReplaceAll(line, "127.0.0.1:4222", address))
		pattern = changing.ReplaceAllString(pattern, ".+")
		in := p.Out
		if args[0] == "serve" {
			in = p.Err
		}
		p.Await(t, in, pattern)
	}
}
