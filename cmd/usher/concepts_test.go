package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestConceptsStoryEndsWithItsMessage follows docs/concepts.md in order, with a local mail service and a
// shorter hold_for.
func TestConceptsStoryEndsWithItsMessage(t *testing.T) {
	t.Parallel()
	mail := newTranscript()
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(mail, r.Body); err != nil {
			t.Errorf("read the message: %v", err)
		}
	}))
	t.Cleanup(service.Close)
	i := serveForTest(t, "--destination-allow-private", service.Listener.Addr().String())
	text, err := os.ReadFile("../../docs/concepts.md")
	testutil.Must(t, err)
	page := strings.NewReplacer("https://mail.example", service.URL, "hold_for: 1h", "hold_for: 1s").Replace(string(text))

	step := regexp.MustCompile("(?s)```yaml\n(.*?)```|usher publish (\\S+) '([^']*)'")
	for _, found := range step.FindAllStringSubmatch(page, -1) {
		if definitions := found[1]; definitions != "" {
			mustRun(t, "apply", write(t, "shop.yaml", definitions), "--nats", i.url)
		} else {
			mustRun(t, "publish", found[2], found[3], "--nats", i.url)
		}
	}

	_, message, _ := strings.Cut(page, "```json\n")
	message, _, _ = strings.Cut(message, "\n```")
	mail.await(t, `^`+regexp.QuoteMeta(message)+`\s*$`)
	begin(t, "", nil, "watch", "--members", "--nats", i.url).out.await(t, "entered interested +ann ")
}
