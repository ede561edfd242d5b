package main

import (
	"strings"
	"testing"
)

func TestTokensCreateSaysWhenTheConsoleNeedsAnAccount(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	create := func(name string, want bool) {
		t.Helper()
		_, said := mustRun(t, "tokens", "create", name, "--nats", i.url)
		if got := strings.Contains(said, "usher accounts create"); got != want {
			t.Errorf("token %s: advice in %q: got %t, want %t", name, said, got, want)
		}
	}
	create("first", true)
	createAccount(t, i, "ada", "--admin")
	create("second", false)
}
