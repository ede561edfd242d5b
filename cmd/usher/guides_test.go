package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	// guideStep matches a block of YAML with its indentation, or a published event with its key.
	guideStep = regexp.MustCompile("(?s)( *)```yaml\n(.*?) *```|usher publish (\\S+) '([^']*)'")
	// wholeDocument matches the start of a document, unlike lines to add to one, or another program's configuration.
	wholeDocument = regexp.MustCompile(`^(- \{)?(audience|attribute|entity|model|consent|channel|destination|sync):`)
	guideSecret   = regexp.MustCompile(`\$\{secret:([\w-]+)\}`)
	guideEndpoint = regexp.MustCompile(`https://[a-z.]+\.example|http://127\.0\.0\.1:9000`)
)

// TestGuidesPrintNoWarning applies each guide's files and publishes its events, in order, on a new installation.
func TestGuidesPrintNoWarning(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/*.md")
	testutil.Must(t, err)
	for _, page := range append(pages, "../../README.md") {
		text, err := os.ReadFile(page)
		testutil.Must(t, err)
		if strings.Contains(string(text), "```yaml\n") {
			t.Run(filepath.Base(page), func(t *testing.T) {
				t.Parallel()
				followGuide(t, filepath.Base(page), string(text))
			})
		}
	}
}

// TestAccountsGuidePassesItsTests runs that guide's files together, as they lie in one folder.
func TestAccountsGuidePassesItsTests(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/accounts.md")
	testutil.Must(t, err)
	var files []string
	for _, step := range guideStep.FindAllStringSubmatch(string(text), -1) {
		if block := step[2]; block != "" {
			files = append(files, write(t, "rules.yaml", block))
		}
	}
	mustRun(t, append([]string{"validate", "--strict"}, files...)...)
	mustRun(t, append([]string{"test"}, files...)...)
}

func followGuide(t *testing.T, name, text string) {
	t.Helper()
	receiver := discardingReceiver(t)
	i := serveForTest(t, "--partitions", "1", "--destination-allow-private", strings.TrimPrefix(receiver, "http://"))
	if name == "nats-clients.md" { // it continues the quick start
		mustRun(t, "apply", write(t, "big-cart.yaml", "{audience: big-cart, when: {event: Product Added}}"), "--nats", i.url)
	}
	applied := 0
	for _, step := range guideStep.FindAllStringSubmatch(guideEndpoint.ReplaceAllString(text, receiver), -1) {
		indent, block, key, event := step[1], step[2], step[3], step[4]
		if block == "" {
			mustRun(t, "publish", key, event, "--nats", i.url)
			continue
		}
		block = strings.TrimPrefix(strings.ReplaceAll(block, "\n"+indent, "\n"), indent)
		needsUpload := strings.Contains(block, "eq: uploaded")
		if wholeDocument.MatchString(block) && !needsUpload {
			applyGuideFile(t, i, block)
			applied++
		}
	}
	if applied == 0 {
		t.Error("got no definitions: the page is not read well")
	}
}

func applyGuideFile(t *testing.T, i *installation, text string) {
	t.Helper()
	args := []string{"apply", write(t, "guide.yaml", text), "--nats", i.url, "--yes"}
	for _, secret := range guideSecret.FindAllStringSubmatch(text, -1) {
		set := begin(t, "test", nil, "secrets", "set", secret[1], "--host", "a.klaviyo.com", "--nats", i.url)
		if code := set.end(t); code != exitOK {
			t.Fatalf("store the secret %s: exit code %d\n%s", secret[1], code, set.err)
		}
		args = append(args, "--dry-run") // nothing may reach the vendor
	}
	if _, stderr := mustRun(t, args...); strings.Contains(stderr, "warning:") {
		t.Errorf("got a warning:\n%s\nfor:\n%s", stderr, text)
	}
}

// discardingReceiver returns the URL of a server that accepts every request.
func discardingReceiver(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	return server.URL
}
