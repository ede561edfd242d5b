package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

// nonsense is a mistake on the command line.
type nonsense struct {
	args string
	code int
	want string // part of the message
}

// wantNamed wants every mistake named, with the exit code that a script can tell
// it by.
func wantNamed(t *testing.T, tests []nonsense) {
	t.Helper()
	for _, tt := range tests {
		code, out, said := usherRun(t, strings.Fields(tt.args)...)
		if code != tt.code || !strings.Contains(said, tt.want) || out != "" {
			t.Errorf("usher %s: exit code %d, want %d with %q on standard error\nout: %s\nerr: %s", tt.args, code, tt.code, tt.want, out, said)
		}
		if strings.Count(said, "is `usher serve` running?") > 1 {
			t.Errorf("usher %s: the remedy is said twice:\n%s", tt.args, said)
		}
	}
}

func TestNonsenseForServe(t *testing.T) {
	t.Parallel()
	wantNamed(t, []nonsense{
		{"serve extra", exitUsage, `unknown command "extra"`},
		{"serve --no-such-flag", exitUsage, "unknown flag: --no-such-flag"},
		{"serve --partitions 0", exitUsage, "expected 1 to 1024"},
		{"serve --partitions x", exitUsage, `invalid argument "x"`},
		{"serve --sessions-max 0", exitUsage, "--sessions-max 0: expected at least 1"},
		{"serve --sync sometimes", exitUsage, "expected always or interval"},
		{"serve --log-format xml", exitUsage, "expected text or json"},
		{"serve --data=", exitUsage, "--data is empty"},
		{"serve --idle 0s", exitUsage, "(--idle) 0s"},
		{"serve --keep 1s", exitUsage, "(--keep) 1s"},
		{"serve --forget-exits 80h", exitUsage, "two days longer than --retention"},
		{"serve --forget-keys 80h", exitUsage, "two days longer than --retention"},
		{"serve --prune", exitUsage, "--audiences"},
		{"serve --user u", exitUsage, "needs --password"},
		{"serve --listen nonsense", exitUsage, "expected HOST:PORT"},
		{"serve --listen 0.0.0.0:0", exitUsage, "is reachable from other machines: pass --token"},
		{"serve --listen :0 --token t", exitUsage, "pass --tls-cert and --tls-key, or"},
		{"serve --http 0.0.0.0:0 --pprof", exitUsage, "memory on --http 0.0.0.0:0"},
		{"serve --http :0 --pprof", exitUsage, "memory on --http :0"},
		{"serve --producer-password p", exitUsage, "require operator credentials: pass --token"},
		{"serve --tls-cert c.pem", exitUsage, "--tls-cert and --tls-key must be given together"},
		{"serve --nats nats://127.0.0.1:1 --listen 127.0.0.1:0", exitUsage, "cannot be combined with --nats"},
		{"serve --nats nats://127.0.0.1:1 --wait 0s --http=", exitFailed, "nats://127.0.0.1:1"},
		{"serve --nats=", exitUsage, "--nats: expected a server URL"},
		{"serve --nats banana://x", exitUsage, "--nats: expected a server URL"},
		{"serve --gateway-https-cert c.pem", exitUsage, "--gateway ADDRESS"},
		{"gateway --https-cert c.pem", exitUsage, "--https-cert and --https-key must be given together"},
		{"gateway --https-cert c.pem --https-key k.pem", exitUsage, "--https-cert: open c.pem"},
		{"serve --prune --audiences " + write(t, "empty.yaml", "---\n"), exitUsage, "--prune would delete all"},
		{"serve --audiences /no/such/dir", exitUsage, "/no/such/dir"},
		{"serve --http= --nats nats://127.0.0.1:1 --creds no-such-file", exitUsage, "--creds: open no-such-file"},
	})
}

func TestNonsense(t *testing.T) {
	t.Parallel()
	wantNamed(t, []nonsense{
		{"nonsense", exitUsage, `unknown command "nonsense"`},
		{"people --nats x", exitUsage, `unknown command "people"`},
		{"--no-such-flag", exitUsage, "unknown flag: --no-such-flag"},
		{"servee", exitUsage, "did you mean serve?"},
		{"doctor --nats a,,b", exitUsage, "--nats: expected a server URL"},
		{"demo --for 0s", exitUsage, "--for 0s"},
		{"watch a b", exitUsage, "but expected: usher watch "},
		{"watch --nats nats://127.0.0.1:1", exitFailed, "is `usher serve` running?"},
		{"publish u", exitUsage, "but expected: usher publish "},
		{"publish u nonsense", exitUsage, "not a JSON object"},
		{"publish u null", exitUsage, "not a JSON object"},
		{"publish u {}{}", exitUsage, "more than one JSON object"},
		{"publish u {} --nats nats://127.0.0.1:1", exitFailed, "is `usher serve` running?"},
		{"replay", exitUsage, "but expected: usher replay "},
		{"replay no-such-file", exitFailed, "no-such-file"},
		{"replay x --speed fast", exitUsage, "expected a positive factor"},
		{"replay x --speed -1", exitUsage, "expected a positive factor"},
		{"replay x --speed NaN", exitUsage, "expected a positive factor"},
		{"replay " + write(t, "events.jsonl", "{\n") + " --nats nats://127.0.0.1:1", exitFailed, "cannot connect"},
		{"apply", exitUsage, "but expected: usher apply "},
		{"apply no-such-file", exitUsage, "no-such-file"},
		{"validate no-such-file", exitUsage, "no-such-file"},
		{"get --output xml", exitUsage, "expected yaml or json"},
		{"get --nats nats://127.0.0.1:1", exitFailed, "usher serve"},
		{"delete", exitUsage, "but expected: usher delete "},
		{"inspect", exitUsage, "but expected: usher inspect "},
		{"inspect " + strings.Repeat("x", 257), exitUsage, "longer than 256 bytes"},
		{"inspect u --nats nats://127.0.0.1:1", exitFailed, "is `usher serve` running?"},
		{"forget u --nats nats://127.0.0.1:1", exitFailed, "check that the server is running"},
		{"status --nats nats://127.0.0.1:1", exitFailed, "is `usher serve` running?"},
		{"status --tls-ca no-such-file", exitUsage, "--tls-ca"},
		{"status --tls-cert no-such-file", exitUsage, "must be given together"},
		{"status --creds no-such-file", exitUsage, "--creds: open no-such-file"},
		{"simulate --audiences " + write(t, "a.yaml", "audience: a\nwhen: {event: A}\n") + " --log " + t.TempDir(), exitUsage, "is a directory"},
		{"version extra", exitUsage, `unknown command "extra"`},
	})
}

func TestFlagsFromTheEnvironment(t *testing.T) {
	t.Parallel()
	c := begin(t, "", map[string]string{"USHER_JSON": "true"}, "version")
	if code := c.end(t); code != exitOK || !strings.HasPrefix(c.out.String(), "{") {
		t.Errorf("USHER_JSON=true usher version: %d\n%s%s", code, c.out, c.err)
	}
	c = begin(t, "", map[string]string{"USHER_NATS": "nats://127.0.0.1:1"}, "status")
	if code := c.end(t); code != exitFailed || !strings.Contains(c.err.String(), "nats://127.0.0.1:1") {
		t.Errorf("USHER_NATS=... usher status: %d\n%s%s", code, c.out, c.err)
	}
	c = begin(t, "", map[string]string{"USHER_NATS": "nats://127.0.0.1:1"}, "status", "--nats", "nats://127.0.0.1:2")
	if code := c.end(t); code != exitFailed || !strings.Contains(c.err.String(), "nats://127.0.0.1:2") {
		t.Errorf("a flag does not win over the environment: %d\n%s%s", code, c.out, c.err)
	}
	c = begin(t, "", map[string]string{"USHER_SESSIONS_MAX": "many"}, "serve")
	if code := c.end(t); code != exitUsage || !strings.Contains(c.err.String(), `USHER_SESSIONS_MAX="many"`) {
		t.Errorf("a wrong value in the environment: %d\n%s%s", code, c.out, c.err)
	}
}

// TestFlagsBeforeTheEnvironment: a flag overrides the environment variables of its alternatives, and the
// command says so.
func TestFlagsBeforeTheEnvironment(t *testing.T) {
	t.Parallel()
	env := map[string]string{
		"USHER_NATS": "nats://127.0.0.1:1", "USHER_REPLICAS": "3", "USHER_CREDS": "no-such-file",
		"USHER_LISTEN": "127.0.0.1:0", "USHER_HTTP": "127.0.0.1:0", "USHER_PARTITIONS": "1",
	}
	node := begin(t, "", env, "serve", "--data", t.TempDir(), "--token", "all", "--producer-password", "some")
	url := node.err.await(t, `NATS +(\S+)\n`)[1]
	if said := node.err.String(); !strings.Contains(said, "ignoring USHER_NATS from the environment because --data is set") {
		t.Errorf("nothing is said of what does not count:\n%s", said)
	}
	definition := write(t, "a.yaml", "audience: a\nwhen: {event: A}\n")
	for _, tt := range []struct {
		env, args, want string
	}{
		{"USHER_TOKEN=all", "keys list --user producer --password some --nats " + url, "operator"},
		{"USHER_IDLE=5m", "simulate --from 2h --nats nats://127.0.0.1:1 --audiences " + definition, "127.0.0.1:1"},
		{"USHER_FROM=2h", "validate --log no-such-file " + definition, "no-such-file"},
		{"USHER_LOG=a.jsonl", "explain a u_1 --then {} --nats nats://127.0.0.1:1", "127.0.0.1:1"},
		{"USHER_NATS=nats://127.0.0.1:1", "restore no-such-file --data " + t.TempDir(), "no-such-file"},
		{"USHER_DATA=" + t.TempDir(), "restore no-such-file --nats " + url, "no-such-file"},
	} {
		name, value, _ := strings.Cut(tt.env, "=")
		c := begin(t, "", map[string]string{name: value}, strings.Fields(tt.args)...)
		if code := c.end(t); code == exitOK || !strings.Contains(c.err.String(), tt.want) {
			t.Errorf("%s usher %s: exit code %d, want %q in\n%s", tt.env, tt.args, code, tt.want, c.err)
		}
	}
	both := begin(t, "", map[string]string{"USHER_NATS": "nats://127.0.0.1:1", "USHER_DATA": t.TempDir()}, "serve")
	if code := both.end(t); code != exitUsage || !strings.Contains(both.err.String(), "--nats") {
		t.Errorf("two places in the environment: exit code %d, want %d\n%s", code, exitUsage, both.err)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	good := write(t, "good.yaml", buyersText+"---\n"+viewers(2))
	out, said := mustRun(t, "validate", good)
	if out != "2 audiences in 1 file: valid, 0 warnings\n" || said != "" {
		t.Errorf("validate a good file:\n%s%s", out, said)
	}
	bad := write(t, "bad.yaml", "audience: buyers\nwhen: {evnt: Order Completed}\n")
	code, out, said := usherRun(t, "validate", good, bad)
	if code != exitUsage || out != "" || !strings.Contains(said, "bad.yaml:2:8") || !strings.Contains(said, `"event"`) || !strings.Contains(said, "^") {
		t.Errorf("validate a bad file: %d\n%s%s", code, out, said)
	}
	code, out, _ = usherRun(t, "validate", bad, "--json")
	if code != exitUsage || !strings.Contains(out, `"severity":"error"`) || !strings.Contains(out, `"line":2`) {
		t.Errorf("validate --json a bad file: %d\n%s", code, out)
	}
	doubtful := write(t, "doubtful.yaml", "audience: a\neveryone: true\nwhen: {none: [{event: Order Completed}]}\n")
	out, said = mustRun(t, "validate", doubtful)
	if !strings.Contains(out, "1 warning") || !strings.Contains(said, "warning: ") || !strings.Contains(said, "doubtful.yaml:3") {
		t.Errorf("validate a doubtful file:\n%s%s", out, said)
	}
	twice := write(t, "twice.yaml", buyersText)
	if code, _, said := usherRun(t, "validate", good, twice); code != exitUsage || !strings.Contains(said, "buyers") {
		t.Errorf("validate two files with one audience: %d\n%s", code, said)
	}
}

func TestTooManyAudiences(t *testing.T) {
	t.Parallel()
	if err := audience.CheckCount(audience.AudiencesMax); err != nil {
		t.Errorf("as many as may be: %v", err)
	}
	if err := audience.CheckCount(audience.AudiencesMax + 1); err == nil || !strings.Contains(err.Error(), "the limit is 100000") || exitCode(err) != exitUsage {
		t.Errorf("one more: %v, exit code %d", err, exitCode(err))
	}
}
