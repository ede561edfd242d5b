package main

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
)

// TestAuthCommands runs as an operator under the shipped NATS permissions.
func TestAuthCommands(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--token", "operator", "--producer-password", "p")
	as := " --token operator --nats " + i.url
	run := func(line string) string {
		out, _ := mustRun(t, strings.Fields(line+as)...)
		return strings.TrimSpace(out)
	}
	wantDoctor := func(want bus.Severity) {
		var report doctorReport
		out := run("doctor --json")
		err := json.Unmarshal([]byte(out), &report)
		if err != nil || !slices.ContainsFunc(report.Findings, func(f bus.Finding) bool { return f.Check == "auth" && f.Severity == want }) {
			t.Errorf("got %s, %v; want an auth finding of severity %s", out, err, want)
		}
	}
	if first, second := run("auth mode"), run("auth mode legacy"); first != "strict" || second != "legacy" {
		t.Errorf("got the modes %q and %q, want strict and legacy", first, second)
	}
	wantDoctor(bus.Warning)
	createAccount(t, i, "ann", "--admin", "--token", "operator")
	nobody := directCaller(i)
	ann := nobody.signIn(t, "ann")
	ann.want(t, "GET /v1/tokens", http.StatusOK)
	nobody.want(t, "GET /v1/audiences", http.StatusOK)

	run("auth mode strict")
	if got := strings.Fields(run("auth sessions")); len(got) != 5 || !slices.Equal(got[:3], []string{"ann", "account", "admin"}) {
		t.Errorf("got the sessions %q, want ann's", got)
	}
	run("auth sign-out ann")
	run("auth sign-out ann") // an account may have no session
	wantDoctor(bus.Fine)
	for _, c := range []httpCaller{nobody, ann} {
		awaitHTTPStatus(t, http.StatusUnauthorized, func() int { return c.status(t, "GET /v1/audiences", "") })
	}
	if log := run("audit"); strings.Count(log, "auth.mode") != 2 || strings.Count(log, "auth.sign-out") != 1 {
		t.Errorf("got the audit log:\n%s", log)
	}
	wantNamed(t, []nonsense{{"auth mode open" + as, exitUsage, `"open"`}, {"auth sign-out ann@example.com" + as, exitFailed, "usher auth sessions"}})
}

func TestOIDCFlags(t *testing.T) {
	t.Parallel()
	serve := "serve --listen 127.0.0.1:0 --http 127.0.0.1:0 --data " + t.TempDir()
	complete := serve + " --oidc-issuer http://127.0.0.1:1 --oidc-client-id usher --oidc-console-url http://127.0.0.1:2 --oidc-reader-group staff"
	wantNamed(t, []nonsense{
		{serve + " --oidc-admin-group staff", exitUsage, "--oidc-issuer"},
		{serve + " --oidc-admin-email ada@example.com", exitUsage, "--oidc-issuer"},
		{complete + " --oidc-editor-email example.com", exitUsage, "@example.com"},
		{complete, exitUsage, "client secret"},
		{complete + " --oidc-client-secret-file " + write(t, "empty", "\n"), exitUsage, "client secret"},
		{complete + " --oidc-client-secret-file " + write(t, "lines", "a\nb\n"), exitUsage, "one line"},
		{complete + " --oidc-client-secret-file " + write(t, "utf16", "\xff\xfea\x00"), exitUsage, "one line"},
	})
}

func TestEmailAsGroupsClaimStartsWithAWarning(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--oidc-issuer", "http://127.0.0.1:1", "--oidc-client-id", "usher", "--oidc-console-url", "http://127.0.0.1:2",
		"--oidc-client-secret-file", write(t, "secret", "secret"), "--oidc-groups-claim", "email", "--oidc-admin-group", "ada@example.com")
	if got, want := i.err.String(), "use --oidc-ROLE-email"; !strings.Contains(got, want) {
		t.Errorf("got the log %q, want a warning with %q", got, want)
	}
}
