//go:build platforms && linux

package platforms

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

// shell runs scripts on some machine: a box, or something inside one.
type shell interface {
	run(t testing.TB, script string) string
	await(t testing.TB, script string) string
}

// manualBlock returns the first block of shell commands on a page that contains a text.
func manualBlock(t testing.TB, page, text string) string {
	t.Helper()
	for _, block := range program.CodeBlocks(t, filepath.Join(repository, page), "sh") {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no commands with %q", page, text)
	return ""
}

// quickStartCommand returns the README's command that begins with a text.
func quickStartCommand(t testing.TB, start string) string {
	t.Helper()
	blocks := program.CodeBlocks(t, filepath.Join(repository, "README.md"), "console")
	for line := range strings.Lines(strings.Join(blocks, "")) {
		if strings.HasPrefix(line, "$ "+start) {
			return strings.TrimSpace(strings.TrimPrefix(line, "$ "))
		}
	}
	t.Fatalf("the README has no command %q", start)
	return ""
}

// followQuickStart applies the README's rule to a running node, and sees the transition of u_42.
func followQuickStart(t testing.TB, sh shell) {
	t.Helper()
	rule := program.CodeBlocks(t, filepath.Join(repository, "README.md"), "yaml")[0]
	sh.run(t, "printf %s "+shellQuote(rule)+" >big-cart.yaml; "+quickStartCommand(t, "usher apply"))
	sh.run(t, quickStartCommand(t, "usher publish"))
	sh.run(t, quickStartCommand(t, "usher watch")+" >watch.log 2>&1 & echo $! >watch.pid")
	sh.await(t, "cat watch.log; grep -E 'entered big-cart +u_42 ' watch.log")
	sh.run(t, "kill $(cat watch.pid)")
}

// addMember publishes the README's event for another user.
func addMember(t testing.TB, sh shell, user string) {
	t.Helper()
	sh.run(t, strings.ReplaceAll(quickStartCommand(t, "usher publish"), "u_42", user))
}

// awaitMembers waits until the README's audience has exactly these members, which are in order.
func awaitMembers(t testing.TB, sh shell, users ...string) {
	t.Helper()
	sh.await(t, fmt.Sprintf(`got=$(usher members big-cart | grep -Eo '^u_[0-9]+' | sort | xargs)
		echo "got $got, want %[1]s"; [[ $got == '%[1]s' ]]`, strings.Join(users, " ")))
}

// shellQuote makes a text one word of a script.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// step runs a subtest on which the later ones depend.
func step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	if !t.Run(name, do) {
		t.FailNow()
	}
}
