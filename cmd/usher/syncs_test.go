package main

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/usher-audiences/usher/internal/source"
)

func TestStoredSync(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(write(t, "people.csv", "id,plan\nu1,pro\n")))
	watching := begin(t, "", nil, "watch", "--nats", i.url)
	watching.err.await(t, "watching")
	crm := write(t, "crm.yaml", "sync: crm\ndirectory: exports\npath: people.csv\nkey: id\n")
	others := write(t, "others.yaml", "audience: pro\nwhen: {trait: plan, eq: pro}\n---\nsync: lost\ndirectory: exports\npath: lost.csv\nkey: id\n")
	for _, step := range []struct {
		command, want string
		code          int
	}{
		{"syncs preview " + crm, `{"key":"u1","traits":{"plan":"pro"}}`, exitOK},
		{"syncs preview " + write(t, "bad.yaml", "sync: crm\ndirectory: exports\npth: people.csv\nkey: id\n"), `bad.yaml:3:1: .*\n +3 \| pth: people.csv\n`, exitUsage},
		{"apply " + crm + " " + others, ``, exitOK},
		{"syncs run crm --json", `"updated":1,`, exitOK},
		{"syncs run lost", `lost.csv`, exitFailed},
		{"syncs run missing", `missing`, exitFailed},
		{"syncs list --json", `"name":"crm".*"state":"idle".*\n.*"name":"lost".*"state":"failed"`, exitOK},
		{"status", `crm +idle .* full +1 +1 +0 +0 .*\nlost +failed .*\nlost: .*lost.csv`, exitOK},
		{"get sync/crm", `^sync: crm\ndirectory: exports\n`, exitOK},
		{"get -o yaml", `(?s)audience: pro.*---\nsync: crm.*---\nsync: lost`, exitOK},
		{"doctor", `syncs +lost.*failed runs in a row: 1.*lost.csv`, exitFailed},
		{"delete sync/lost", `overwrites newer values`, exitOK},
		{"doctor", `syncs +crm.*last success`, exitOK},
		{"apply " + others, `warning: .*others.yaml:4:.*overwrites newer values`, exitOK},
		{"apply --prune --dry-run " + write(t, "renamed.yaml", "audience: pro\nwhen: {trait: plan, eq: pro}\n---\nsync: new\ndirectory: exports\npath: people.csv\nkey: id\n"), `sync new lacks the state`, exitOK},
	} {
		code, out, said := usherRun(t, append(strings.Fields(step.command), "--nats", i.url)...)
		if code != step.code || !regexp.MustCompile(step.want).MatchString(out+said) {
			t.Errorf("usher %s: exit code %d, want %d and %s\n%s%s", step.command, code, step.code, step.want, out, said)
		}
	}
	watching.out.await(t, `entered pro +u1 `)
}

func TestStartUpWarnsOfARecreatedSync(t *testing.T) {
	t.Parallel()
	data, definitions := t.TempDir(), filepath.Dir(write(t, "crm.yaml", "sync: crm\ndirectory: exports\npath: people.csv\nkey: id\n"))
	first := serveOn(t, data, "--audiences", definitions)
	mustRun(t, "delete", "sync/crm", "--nats", first.url)
	first.cancel(&interruption{syscall.SIGTERM})
	first.end(t)
	second := serveOn(t, data, "--audiences", definitions)
	for node, want := range map[*installation]bool{first: false, second: true} {
		if got := strings.Contains(node.err.String(), "overwrites newer values"); got != want {
			t.Errorf("warned: %v, want %v\n%s", got, want, node.err)
		}
	}
}

func TestSourceErrorGetsNoRemedyForNATS(t *testing.T) {
	t.Parallel()
	refused := errors.New("tls error: server refused TLS connection")
	table := source.Table{From: "-", Key: "id", Stdin: iotest.ErrReader(refused)}
	_, err := table.Read(t.Context(), func(source.Row) error { return nil })
	var explained *remedyError
	if err = new(connFlags).withRemedy(err); !errors.Is(err, refused) || errors.As(err, &explained) {
		t.Errorf("got %#v, want the error without a remedy", err)
	}
	if err = new(connFlags).withRemedy(refused); !errors.As(err, &explained) {
		t.Errorf("got %#v, want a remedy for an error of NATS", err)
	}
}

func TestSyncRunWithoutNode(t *testing.T) {
	t.Parallel()
	url := natsForTest(t, 2)
	node := begin(t, "", nil, "serve", "--nats", url, "--http", "127.0.0.1:0", "--partitions", "2")
	node.err.await(t, "Ctrl-C")
	node.cancel(&interruption{syscall.SIGTERM})
	node.end(t)
	mustRun(t, "apply", write(t, "crm.yaml", "sync: crm\ndirectory: exports\npath: people.csv\nkey: id\n"), "--nats", url)
	wantNamed(t, []nonsense{{"syncs run crm --nats " + url, exitFailed, "stays queued"}})
}
