package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
)

// destinationBlocks returns the code blocks of docs/reference/destinations.md in a language.
func destinationBlocks(t *testing.T, language string) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/destinations.md")
	if err != nil {
		t.Fatal(err)
	}
	var blocks []string
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(page, -1) {
		blocks = append(blocks, string(found[1]))
	}
	return blocks
}

func TestDestinationExamples(t *testing.T) {
	t.Parallel()
	examples := 0
	for _, block := range destinationBlocks(t, "yaml") {
		if !strings.HasPrefix(block, "destination:") {
			continue
		}
		examples++
		docs, err := resourceKinds().Parse(map[string][]byte{"example.yaml": []byte(block)})
		if err != nil || len(docs.Resources[0].Spec.Warnings) > 0 {
			t.Errorf("%s: got %+v (%v)", block, docs, err)
		}
	}
	if examples < 5 {
		t.Errorf("found %d examples, want one for each preset", examples)
	}
}

const destinationSecret = "s3cr3t-0123456789"

// destinationRig is a node with one allowed secret, and a receiver that echoes it.
type destinationRig struct {
	t        *testing.T
	node     *call
	url, dir string
	receiver string
	status   atomic.Int32
	received *transcript
	printed  strings.Builder // by all commands
}

func newDestinationRig(t *testing.T) *destinationRig {
	r := &destinationRig{t: t, dir: t.TempDir(), received: newTranscript()}
	r.status.Store(http.StatusBadRequest)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		w.WriteHeader(int(r.status.Load()))
		fmt.Fprint(w, "you sent ", in.Header.Get("Authorization"))
		fmt.Fprintln(r.received, in.URL.Path, in.Header.Get("Authorization"))
	}))
	t.Cleanup(server.Close)
	r.receiver = server.URL
	r.node = begin(t, "", map[string]string{"CRM_KEY": destinationSecret, "OTHER_KEY": destinationSecret},
		"serve", "--listen", "127.0.0.1:0", "--http", "", "--data", r.dir, "--partitions", "2",
		"--destination-secret", "CRM_KEY="+server.URL, "--destination-allow-private", server.URL)
	r.url = r.node.err.await(t, `(?s)NATS +(\S+)\n.*Ctrl-C`)[1]
	return r
}

// run wants an exit code, and text in the output.
func (r *destinationRig) run(wantCode int, want string, args ...string) string {
	r.t.Helper()
	code, out, said := usherRun(r.t, append(args, "--nats", r.url)...)
	if r.printed.WriteString(out + said); code != wantCode || !strings.Contains(out+said, want) {
		r.t.Fatalf("%v: got code %d, want %d and %q:\n%s%s", args, code, wantCode, want, out, said)
	}
	return out
}

// await polls the status of the first destination.
func (r *destinationRig) await(done func(*destination.Status) bool) {
	r.t.Helper()
	until(r.t, "the destination's status", func() bool {
		var status destination.Status
		line, _, _ := strings.Cut(r.run(exitOK, "", "destinations", "list", "--json"), "\n")
		if err := json.Unmarshal([]byte(line), &status); err != nil {
			r.t.Fatal(err)
		}
		return done(&status)
	})
}

func TestDestinationCommands(t *testing.T) {
	t.Parallel()
	r := newDestinationRig(t)
	document := func(name, address, secret string) string {
		return fmt.Sprintf("---\ndestination: %s\naudience: cart\nurl: %s/{user}\nparams: {user: {formula: key}}\nheaders:\n  Authorization: Bearer ${%s}\n", name, address, secret)
	}
	file := write(t, "all.yaml", "audience: cart\nwhen: {event: Product Added}\n"+document("crm", r.receiver, "CRM_KEY")+
		document("moved", "http://127.0.0.1:1", "CRM_KEY")+document("other", r.receiver, "OTHER_KEY"))
	mustRun(t, "validate", file)
	r.run(exitOK, "all members are sent", "apply", file)
	r.run(exitOK, "unchanged", "apply", write(t, "again.yaml", r.run(exitOK, "destination: moved", "get", "-o", "yaml")))
	r.run(exitOK, `"destination":"crm"`, "get", "destination/crm", "--json")

	r.run(exitFailed, "may be sent only to", "destinations", "test", "moved")
	r.run(exitFailed, "is not allowed", "destinations", "test", "other")
	r.run(exitFailed, "no such destination", "destinations", "test", "missing")
	r.run(exitOK, "Bearer ${CRM_KEY}", "destinations", "test", "crm", "--dry-run")
	if got := r.received.String(); got != "" {
		t.Fatalf("the receiver got %s", got)
	}
	r.run(exitFailed, "you sent [redacted]", "destinations", "test", "crm")

	r.run(exitOK, "", "publish", "ann", `{"event": "Product Added"}`)
	r.received.await(t, "/ann Bearer "+destinationSecret)
	r.await(func(s *destination.Status) bool { return s.DeadLetters == 1 })
	r.run(exitFailed, "0 sent, 1 failed again", "destinations", "redrive", "crm")
	r.status.Store(http.StatusOK)
	r.run(exitOK, "1 sent", "destinations", "redrive", "crm")
	r.run(exitOK, "/ann\n", "destinations", "test", "crm", "--user-key", "ann")

	r.run(exitOK, "", "destinations", "pause", "crm")
	r.run(exitOK, "paused", "destinations", "list")
	r.run(exitOK, "", "destinations", "resume", "crm")
	r.run(exitOK, "", "publish", "bob", `{"event": "Product Added"}`)
	r.received.await(t, "/bob ")
	r.run(exitOK, "destinations.redrive", "audit")
	r.run(exitOK, "removed", "delete", "destination/moved")

	r.node.cancel(&interruption{syscall.SIGTERM})
	r.node.end(t)
	wantNowhere(t, destinationSecret, r.printed.String()+r.node.err.String(), r.dir)
}

func TestDestinationFlagErrors(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--destination-secret=KEY", "--destination-secret=KEY=*.example", "--destination-allow-private=10.0.0.0/8"} {
		code, _, said := usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", t.TempDir(), flag)
		if name, _, _ := strings.Cut(flag, "="); code != exitUsage || !strings.Contains(said, name) {
			t.Errorf("%s: got code %d and %s", flag, code, said)
		}
	}
}
