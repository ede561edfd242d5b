//go:build sdks

package sdks

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/ushertest"
)

// TestVisitorToken has each SDK register a device with a public key, which a stranger then tries to replace.
func TestVisitorToken(t *testing.T) {
	i := ushertest.Start(t)
	i.Apply(`
audience: push
when: {event: Checkout Started}
carry:
  trait: {trait: push_token}
  context: {context: device.token, trusted_only: true}
`)
	key := &bus.WriteKey{Name: "app", Public: true}
	g, url, sent := serveGateway(t, i, key)
	for _, user := range []usher.UserKey{"segment-node", "rudder-node", "segment-browser", "rudder-browser"} {
		token, err := usher.SignVisitor(key.Secret, user, time.Now().Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("node", "testdata/visitor-token.cjs", url, sent, string(user), token)
		cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
		if sdk := program.Start(t, cmd); sdk.End(t) != 0 {
			t.Fatalf("%s failed:\n%s%s", user, sdk.Out, sdk.Err)
		}
		body := fmt.Sprintf(`{"context": {"device": {"token": "other"}}, "batch": [
			{"type": "identify", "userId": %q, "traits": {"push_token": "other"}}, {"event": "Checkout Started", "userId": %[1]q}]}`, user)
		g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/batch?writeKey="+sent, strings.NewReader(body)))
		if data := i.Await(usher.Entered, "push", user).Data; data["trait"] != "own" || data["context"] != "own" {
			t.Errorf("%s: got %v", user, data)
		}
	}
}
