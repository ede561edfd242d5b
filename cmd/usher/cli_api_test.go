package main

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/internal/server/admin"
)

// apiEnvironment returns the variables that reach an installation over HTTP, with a new token.
func apiEnvironment(t *testing.T, i *installation, scope string) map[string]string {
	t.Helper()
	token, _ := mustRun(t, "tokens", "create", scope, "--scope", scope, "--nats", i.url)
	env := map[string]string{"USHER_API": i.http, apiTokenVariable: token}
	until(t, "the node knows the token", func() bool { return begin(t, "", env, "get", "--json").end(t) == exitOK })
	return env
}

// runIn returns the exit code and both outputs of a command.
func runIn(t *testing.T, env map[string]string, args ...string) string {
	t.Helper()
	c := begin(t, "", env, args...)
	return fmt.Sprintf("exit %d\n%s--\n%s", c.end(t), c.out, c.err)
}

func wantParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("got no %q in:\n%s", part, got)
		}
	}
}

// fillCarts gives ann one item in her cart, and bob two.
func fillCarts(t *testing.T, i *installation) {
	t.Helper()
	mustRun(t, "publish", "ann", `{"type": "identify", "traits": {"email": "ann@example.com"}}`, "--nats", i.url)
	for _, user := range []string{"ann", "bob", "bob"} {
		mustRun(t, "publish", user, `{"event": "Product Added", "properties": {"shop": "s1"}}`, "--nats", i.url)
	}
	awaitSame(t, i)
}

const (
	bigCartText = "audience: big-cart\nwhen: {event: Product Added, count: {gte: 1}, within: 1d}\n"
	// hookText is a destination that gets no request, because a trigger ignores existing members.
	hookText = "destination: hook\naudience: big-cart\nmode: trigger\nurl: %s/a?b=1&c=2\nmap: {to: {formula: 'data.?email'}}\n"
	crmText  = "sync: crm\ndirectory: exports\npath: people.csv\nkey: id\n"
)

func localHook(t *testing.T) string {
	t.Helper()
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	return fmt.Sprintf(hookText, receiver.URL)
}

// TestSameOverHTTP runs each command on two installations with the same past, over NATS and over HTTP.
func TestSameOverHTTP(t *testing.T) {
	t.Parallel()
	file := func(documents ...string) string { return write(t, "a.yaml", strings.Join(documents, "---\n")) }
	edit := func(text, old, now string) string { return strings.Replace(text, old, now, 1) }
	cart, hook := bigCartText+"carry: {email: {trait: email}}\n", localHook(t)
	others := "audience: fans\nwhen: {audience: big-cart}\n---\nattribute: adds\nvalue: {event: Product Added, within: 1d}\n"
	others += "---\nentity: shop\nid: shop\nevents: [Product Added]\n---\ncap: mail\naudiences: [fans]\nmax_entries: {count: 5, within: 7d}\n"
	measured := "audience: offer\nwhen: {event: Viewed}\nholdout: {percent: 10}\ngoal: {event: Bought, within: 7d}\n"
	all := file(cart, others, hook, crmText)
	edited := file(edit(cart, "gte: 1", "gte: 2"), edit(edit(edit(others, "1d", "2d"), "count: 5", "count: 6"), "[Product Added]", "[Product Added, Viewed]"),
		edit(hook, "c=2", "c=3"), edit(crmText, "people", "staff"))
	var large strings.Builder
	for n := 0; large.Len() < previewRequestMax; n++ {
		fmt.Fprintf(&large, "audience: a%d\ndescription: %s\nwhen: {event: Product Added, within: 1d}\n---\n", n, strings.Repeat("x", 1000))
	}
	direct, remote := serveForTest(t), serveForTest(t)
	overNATS, overHTTP := map[string]string{"USHER_NATS": direct.url}, apiEnvironment(t, remote, "admin")
	varying := regexp.MustCompile(`\d{4}-\d\d-\d\d[T ][\d:.]+Z?|after \d.*|\d{4}-\d\d-\d\d|messages [\d ]+ of|` +
		`\d+ [A-Z][a-z]+( \d{4}|, \d\d:\d\d UTC)|` +
		`(still|previewing|waiting|read \d+ of about) .*\n|.*(backfilling|updating stored users|storing its transitions).*\n`)
	same := func(command string, parts ...string) {
		t.Helper()
		want, got := runIn(t, overNATS, strings.Fields(command)...), runIn(t, overHTTP, strings.Fields(command)...)
		if varying.ReplaceAllString(got, "") != varying.ReplaceAllString(want, "") {
			t.Errorf("usher %s over HTTP:\n%s\nover NATS:\n%s", command, got, want)
		}
		wantParts(t, got, parts...)
	}
	same("get", "exit 0", "0 audiences")
	same("diff "+file(bigCartText), "exit 3", "+ big-cart\n", `    + when: {"count":{"gte":1},`, `"within":"1d"}`)
	same("apply "+file(cart), "exit 0", "revision 1 active")
	fillCarts(t, direct)
	fillCarts(t, remote)
	same("apply --dry-run "+file(hook), "exit 0", "missing for 1 of 2 members")
	same("apply "+all, "exit 0", "fans: 0 members; 2 enter", "existing members are not sent")
	same("diff --prune "+all, "exit 0\n--\n", "no difference")
	same("diff "+edited, "exit 3", "~ big-cart: 2 members; 0 enter, 1 leave\n    ~ when.count.gte: 1 -> 2\n", "= fans: 2 members; 0 enter, 1 leave\n",
		"~ attribute:adds\n    ~ value.within: \"1d\" -> \"2d\"\n", "~ cap:mail\n    ~ max_entries.count: 5 -> 6\n", "~ entity:shop\n    + events[1]: \"Viewed\"\n",
		"~ destination/hook\n    ~ url: ", "b=1&c=3", "~ sync/crm\n    ~ path: \"people.csv\" -> \"staff.csv\"\n", "6 differences")
	same("diff --json "+edited, "exit 3", `"members":2,"enter":0,"leave":1,"fields":[{"path":"when.count.gte","before":1,"after":2}]}`)
	same("diff --count=false "+edited, "exit 3", "~ big-cart\n")
	same("diff --prune "+file(cart), "exit 3", "- fans: 2 members; 0 enter, 2 leave\n", "neither deletes nor stops destination/hook", "stops sync/crm")
	same("diff "+write(t, "large.yaml", large.String()), "exit 3", "+ a7: 0 members; 2 enter")
	same("diff "+file("audience: a\nwhen: {event: Product Addedd}\n"), "exit 3", "checked against")
	same("diff "+file("audience: a\nwhen: {audience: missing}\n"), "exit 2", "a.yaml:2:", "^")
	same("apply "+edited, "exit 2", "more than a tenth")
	same("diff --prune "+all, "exit 0", "no difference from revision 2")
	for _, args := range []string{"", "-o yaml", "--json", "big-cart", "entity:shop", "destination/hook --json", "sync/"} {
		same("get "+args, "exit 0")
	}
	for _, command := range []string{"get missing", "get sync/missing", "get what/ever", "members missing", "delete fans missing --yes"} {
		same(command, "exit 1")
	}
	same("members big-cart", "exit 0", "\nann,", "\nbob,")
	same("apply --yes --json "+edited, "exit 0", `"leave":1`)
	same("members big-cart --traits plan --json", "exit 0", `{"key":"bob"`, "no member has plan")
	same("apply --yes "+file(cart+"status: paused\n"), "exit 0")
	same("apply --yes "+file(cart), "exit 0", "big-cart is paused, and this change reactivates it")
	same("apply "+file(measured), "exit 0")
	same("delete offer", "exit 2", "ends the measurement of offer", "10% held out")
	same("delete big-cart fans cap:mail --yes", "exit 1", "destination hook uses")
	same("delete big-cart fans cap:mail destination/hook sync/crm --yes", "exit 0", "- destination/hook", "the state of sync/crm")
	same("get --json", "exit 0")
	audit, _ := mustRun(t, "audit", "--json", "--nats", remote.url)
	wantParts(t, audit, `"name":"admin","kind":"token","via":"api"`)
}

func TestScopesOverHTTP(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	hook := localHook(t)
	file := func(documents ...string) string { return write(t, "a.yaml", strings.Join(documents, "---\n")) }
	mustRun(t, "apply", file(bigCartText, hook, crmText), "--nats", i.url)
	reader, editor := apiEnvironment(t, i, "read"), apiEnvironment(t, i, "edit")
	renamed := bigCartText + "name: Carts\n"
	before, _ := mustRun(t, "get", "--json", "--nats", i.url)
	wantParts(t, runIn(t, reader, "diff", file(renamed, hook+"concurrency: 3\n")), "exit 3", "~ destination/hook")
	wantParts(t, runIn(t, reader, "apply", file(renamed)), "exit 1", "requires the scope edit")
	wantParts(t, runIn(t, editor, "apply", file(renamed, hook+"concurrency: 3\n")), "exit 1", "destination/hook would be changed")
	wantParts(t, runIn(t, editor, "apply", "--prune", "--yes", file(renamed, strings.Replace(crmText, "crm", "erp", 1))), "exit 1", "requires the scope admin")
	wantParts(t, runIn(t, editor, "delete", "sync/crm"), "exit 1", "sync/crm would be removed")
	if after, _ := mustRun(t, "get", "--json", "--nats", i.url); after != before {
		t.Errorf("refused changes stored something: got\n%s, want\n%s", after, before)
	}
	wantParts(t, runIn(t, editor, "apply", "--prune", file(renamed, "# a comment\n"+hook, crmText)), "exit 0", "~ big-cart", "= destination/hook", "= sync/crm")
}

// answerAfter is a standard input that runs a function before it answers the first question with yes.
type answerAfter struct {
	once  sync.Once
	first func()
}

func (a *answerAfter) Read(p []byte) (n int, err error) {
	err = io.EOF
	a.once.Do(func() {
		a.first()
		n, err = copy(p, "y\n"), nil
	})
	return n, err
}

// TestConcurrentChangeOverHTTP checks that a confirmation holds only for the plan that was shown.
func TestConcurrentChangeOverHTTP(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", bigCartText+"---\n"+crmText), "--nats", i.url)
	env := apiEnvironment(t, i, "admin")
	mine := write(t, "a.yaml", bigCartText+"name: Mine\n---\n"+strings.Replace(crmText, "crm", "erp", 1))
	for _, tt := range []struct{ theirs, want string }{
		{bigCartText + "name: Theirs\n", "overwrite a concurrent change to big-cart"},
		{strings.Replace(crmText, "people", "staff", 1), "overwrite a concurrent change to sync/crm"},
		{strings.Replace(crmText, "crm", "new", 1), "sync/crm, sync/new would be deleted"},
	} {
		theirs, said := write(t, "b.yaml", tt.theirs), newTranscript()
		in := &answerAfter{first: func() { run(t.Context(), []string{"apply", theirs, "--nats", i.url}, quietTerminal(nil)) }}
		term := quietTerminal(env)
		term.in, term.err = in, said
		wantParts(t, fmt.Sprintf("exit %d\n%s", run(t.Context(), []string{"apply", "--prune", mine}, term), said), "exit 2", tt.want)
	}
	wantParts(t, runIn(t, env, "get", "big-cart"), "Theirs")
}

func quietTerminal(env map[string]string) *terminal {
	return &terminal{in: strings.NewReader(""), out: io.Discard, err: io.Discard, env: func(name string) (string, bool) { v, ok := env[name]; return v, ok }}
}

func TestAPIAddressAndToken(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", bigCartText), "--nats", i.url)
	token := apiEnvironment(t, i, "read")[apiTokenVariable]
	target, err := url.Parse(i.http)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/usher/", http.StripPrefix("/usher", httputil.NewSingleHostReverseProxy(target)))
	mux.Handle("/moved/", http.RedirectHandler("/usher/v1/documents", http.StatusTemporaryRedirect))
	mux.HandleFunc("/page/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "<html>Sign in</html>") })
	proxy := httptest.NewTLSServer(mux)
	defer proxy.Close()
	secure := " --tls-ca " + write(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}))) + " --api " + proxy.URL
	huge := write(t, "huge.yaml", bigCartText+"# "+strings.Repeat("x", admin.FilesMax/2)+"\n")
	for _, tt := range []struct{ token, args, code, want string }{
		{token, "get" + secure + "/usher/", "exit 0", "big-cart"},
		{token, "get receiver/" + secure + "/usher/", "exit 1", "no such kind"},
		{token, "members big-cart" + secure + "/usher", "exit 0", "key,since"},
		{"wrong", "get --api-token-file " + write(t, "token", token) + " --api " + i.http, "exit 0", "big-cart"},
		{"wrong", "get --api " + i.http, "exit 1", "token was refused"},
		{"", "get --api " + i.http, "exit 2", "USHER_API_TOKEN has none"},
		{"TOKEN = " + token, "get --api " + i.http, "exit 2", "nothing else"},
		{token, "get --token x --api " + i.http, "exit 2", "--token (USHER_TOKEN) is for NATS"},
		{token, "get --api " + i.url, "exit 2", "expected a URL"},
		{token, "get --api=", "exit 2", "expected a URL"},
		{token, "get --api " + strings.Replace(i.http, "//", "//a:b@", 1), "exit 2", "without credentials"},
		{token, "get --api " + proxy.URL + "/usher", "exit 1", "--tls-ca"},
		{token, "get" + secure + "/moved", "exit 1", "307"},
		{token, "members big-cart" + secure + "/page", "exit 1\n--\n", "console's address"},
		{token, "diff " + write(t, "a.yaml", bigCartText) + secure + "/page", "exit 1\n--\n", "console's address"},
		{token, "diff " + huge + " " + write(t, "more.yaml", "# "+strings.Repeat("x", admin.FilesMax/2)+"\n") + " --api " + i.http, "exit 1", "the limit over HTTP"},
	} {
		got := runIn(t, map[string]string{apiTokenVariable: tt.token}, strings.Fields(tt.args)...)
		if wantParts(t, got, tt.code, tt.want); strings.Contains(got, strings.TrimSpace(token)) {
			t.Errorf("usher %s prints the token", tt.args)
		}
	}
}

// TestCIGuide runs the CI commands of docs/changes.md, each block with the credentials that the page names.
func TestCIGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/changes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Definitions in CI\n")
	blocks := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 5 {
		t.Fatalf("got %d code blocks, want the tokens, the review, its output, the deploy and a list", len(blocks))
	}
	const tests = "tests:\n  - name: an empty cart\n    timeline: [{at: 0s, track: Viewed}]\n    expect: []\n"
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", bigCartText+tests+"---\n"+crmText), "--nats", i.url)
	fillCarts(t, i)
	folder := filepath.Dir(write(t, "a.yaml", strings.Replace(bigCartText, "gte: 1", "gte: 2", 1)+tests+"---\n"+crmText))
	paths := strings.NewReplacer("definitions/", folder, "report.xml", filepath.Join(t.TempDir(), "report.xml"))
	script := func(block int, env map[string]string) (outputs []string) {
		for line := range strings.Lines(paths.Replace(blocks[block][1])) {
			command, differs := strings.CutSuffix(line, " || test $? = 3\n")
			c := begin(t, "", env, strings.Fields(command)[1:]...)
			if code := c.end(t); !differs && code != exitOK || differs && code != exitDifference {
				t.Fatalf("%s: exit code %d\n%s%s", line, code, c.out, c.err)
			}
			outputs = append(outputs, c.out.String())
		}
		return outputs
	}
	tokens := script(0, map[string]string{"USHER_NATS": i.url})
	job := func(token string) map[string]string {
		return map[string]string{"USHER_API": i.http, apiTokenVariable: token}
	}
	if got := script(1, job(tokens[0]))[2]; got != blocks[2][1] {
		t.Errorf("got the diff\n%s, want\n%s", got, blocks[2][1])
	}
	mustRun(t, "validate", write(t, "list.yaml", blocks[4][1]), "--strict")
	script(3, job(tokens[1]))
	if members := runIn(t, job(tokens[1]), "members", "big-cart"); strings.Contains(members, "ann") || !strings.Contains(members, "bob") {
		t.Errorf("got the members\n%s, want bob", members)
	}
}
