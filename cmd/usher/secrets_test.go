package main

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
)

// setSecret runs `usher secrets set` with a value on standard input.
func (r *destinationRig) setSecret(wantCode int, want, value string, args ...string) {
	r.t.Helper()
	c := begin(r.t, value+"\n", nil, append([]string{"secrets", "set", "--nats", r.url}, args...)...)
	code := c.end(r.t)
	if r.printed.WriteString(c.out.String() + c.err.String()); code != wantCode || !strings.Contains(c.err.String(), want) {
		r.t.Fatalf("%v: got code %d, want %d and %q:\n%s", args, code, wantCode, want, c.err)
	}
}

func TestStoredSecretFromSetToRestore(t *testing.T) {
	t.Parallel()
	const first, second = "s3cr3t-first-value", "s3cr3t-second-value"
	r := newDestinationRig(t)
	r.status.Store(http.StatusOK)
	r.run(exitOK, "", "apply", write(t, "all.yaml", "audience: cart\nwhen: {event: Product Added}\n---\ndestination: crm\naudience: cart\n"+
		"url: "+r.receiver+"/{user}\nparams: {user: {formula: key}}\nheaders:\n  Authorization: Bearer ${secret:CRM_KEY}\n"))
	enter := func(user string) { r.run(exitOK, "", "publish", user, `{"event": "Product Added"}`) }
	// The flag's variable of the same name is another secret.
	r.run(exitFailed, "is not stored", "destinations", "test", "crm")
	r.setSecret(exitUsage, "standard input", "", "CRM_KEY", first, "--host", r.receiver)
	r.setSecret(exitUsage, "expected a value", " ", "CRM_KEY", "--host", r.receiver)
	r.setSecret(exitUsage, "--host", first, "CRM_KEY")
	r.setSecret(exitOK, "${secret:CRM_KEY}", first, "CRM_KEY", "--host", r.receiver)
	enter("ann")
	r.received.await(t, "/ann Bearer "+first+"\n")
	r.run(exitOK, "you sent [redacted]", "destinations", "test", "crm")
	r.run(exitFailed, "used by destination/crm", "secrets", "delete", "CRM_KEY")

	// A running destination follows the hosts, and then the value.
	r.setSecret(exitOK, "stored", first, "CRM_KEY", "--host", "http://127.0.0.1:1")
	sent := 0
	r.await(func(s *destination.Status) bool {
		sent++
		enter(fmt.Sprint("u", sent))
		return strings.Contains(s.Problem, "may be sent only to")
	})
	enter("bob")
	r.setSecret(exitOK, "stored", second, "CRM_KEY", "--host", r.receiver)
	r.received.await(t, "/bob Bearer "+second+"\n")
	r.run(exitOK, `"usedBy":["destination/crm"]`, "secrets", "list", "--json")
	r.run(exitOK, "secret CRM_KEY changed", "audit")

	backup, original := filepath.Join(t.TempDir(), "backup"), r.dir
	r.run(exitOK, "", "backup", backup)
	r.node.cancel(&interruption{syscall.SIGTERM})
	r.node.end(t)
	r.printed.WriteString(r.node.err.String())
	r.dir = t.TempDir()
	if _, said := mustRun(t, "restore", backup, "--data", r.dir); !strings.Contains(said, "secrets.key") {
		t.Errorf("restore does not name the key:\n%s", said)
	}
	restored := serveOn(t, r.dir, "--destination-allow-private", r.receiver)
	r.url = restored.url
	r.run(exitOK, "", "destinations", "resume", "crm")
	enter("eve")
	r.await(func(s *destination.Status) bool { return s.Pending > 0 && strings.Contains(s.Problem, "secrets.key") })
	restored.err.await(t, "alarm=secret_unreadable secret=CRM_KEY")
	r.run(exitFailed, "lacks the key", "doctor")
	if err := os.Rename(filepath.Join(original, "secrets.key"), filepath.Join(r.dir, "secrets.key")); err != nil {
		t.Fatal(err)
	}
	r.received.await(t, "/eve Bearer "+second+"\n")
	r.await(func(s *destination.Status) bool { return s.Pending == 0 && s.DeadLetters == 0 })
	r.run(exitOK, "", "delete", "destination/crm")
	r.run(exitOK, "deleted", "secrets", "delete", "CRM_KEY")

	wantNowhere(t, "s3cr3t", r.printed.String()+restored.err.String(), original)
}

// wantNowhere looks for a secret in printed text and in a data directory, whose streams a backup copies.
func wantNowhere(t *testing.T, secret, printed, dir string) {
	t.Helper()
	if strings.Contains(printed, secret) {
		t.Errorf("the secret was printed:\n%s", printed)
	}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if strings.Contains(string(data), secret) {
			t.Errorf("%s has the secret", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStoredSecretReachesNoPrivateAddress(t *testing.T) {
	t.Parallel()
	r := newDestinationRig(t)
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a private address was reached") }))
	defer other.Close()
	r.setSecret(exitOK, "stored", "s3cr3t-value", "crm", "--host", other.URL)
	r.run(exitOK, "", "apply", write(t, "crm.yaml", "destination: crm\nurl: "+other.URL+"\nheaders: {X-Api-Key: '${secret:crm}'}\n"))
	r.run(exitFailed, "--destination-allow-private", "destinations", "test", "crm")
}

func TestApplyWarnsOfMissingSecrets(t *testing.T) {
	t.Parallel()
	r := newDestinationRig(t)
	documents := []struct{ name, text, flag string }{
		{"mail", "consent: news\n---\nchannel: email\nto: klaviyo\ncredentials: ${secret:mail}\naddress: {trait: email}\nconsent: news\n", "--host HOST"},
		{"crm", "destination: crm\nurl: " + r.receiver + "\nheaders: {Authorization: 'Bearer ${secret:crm}'}\n", "--host HOST"},
		{"shop", "sync: shop\nconnection: ${secret:shop}\ntable: customers\nkey: id\n", "--connection"},
	}
	for _, d := range documents {
		r.run(exitOK, "`usher secrets set "+d.name+" "+d.flag+"`", "apply", write(t, d.name+".yaml", d.text))
	}
	r.setSecret(exitOK, "stored", "s3cr3t-value", "crm", "--host", r.receiver)
	edited := write(t, "edited.yaml", strings.Replace(documents[1].text, "Bearer", "Token", 1))
	if _, said := mustRun(t, "apply", edited, "--nats", r.url); strings.Contains(said, "secrets set") {
		t.Errorf("got a warning, want none for a stored secret:\n%s", said)
	}
}

func TestSecretsInACluster(t *testing.T) {
	t.Parallel()
	r := &destinationRig{t: t, url: natsForTest(t, 2)}
	start := func(env map[string]string, args ...string) *call {
		return begin(t, "", env, append([]string{"serve", "--nats", r.url, "--http", "", "--partitions", "2"}, args...)...)
	}
	if short := start(map[string]string{"USHER_SECRETS_KEY": "hunter2"}); short.end(t) == exitOK || !strings.Contains(short.err.String(), "at least 32") {
		t.Errorf("a short key: %s", short.err)
	}
	keyless := start(nil)
	keyless.err.await(t, "Ctrl-C")
	r.setSecret(exitFailed, "--secrets-key-file", "s3cr3t-value", "crm", "--host", "crm.example")
	keyless.cancel(&interruption{syscall.SIGTERM})
	keyless.end(t)

	start(map[string]string{"USHER_SECRETS_KEY": strings.Repeat("a", 32)}).err.await(t, "Ctrl-C")
	r.setSecret(exitOK, "stored", "s3cr3t-value", "crm", "--host", "crm.example")
	other := start(nil, "--secrets-key-file", write(t, "key", strings.Repeat("b", 32)))
	other.err.await(t, `encrypted with key \w{8}, and this node has key \w{8}`)
	until(t, "the alarm", func() bool {
		_, out, _ := usherRun(t, "status", "--nats", r.url)
		return strings.Contains(out, "ALARM secret_unreadable: 1")
	})
}
