package routes

import (
	"cmp"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/internal/server/ingress"
)

func TestGatewayMatchesDocument(t *testing.T) {
	t.Parallel()
	in, a := startWithBuyer(t)
	doc := a.OpenAPI()
	DescribeGateway(doc)
	start := func(anyKey bool) string {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server, err := ingress.Start(l, in.Node.Conn(), ingress.Config{AnyKey: anyKey})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Stop(time.Minute) })
		return server.URL
	}
	open, closed := start(true), start(false)
	const valid = `{"event": "Bought", "anonymousId": "0123456789abcdef", "data": [], "context": {"targetingKey": "0123456789abcdef"}}`
	_, visitor := callGateway(t, doc, doc.Paths["/v1/me/token"].Post, open+"/v1/me/token", valid)
	token, _ := visitor["token"].(string)
	for path, item := range doc.Paths {
		op := cmp.Or(item.Post, item.Get)
		if op == nil || !slices.Contains(op.Tags, "gateway") {
			continue
		}
		path = strings.Replace(path, "{key}", "buyers", 1)
		if status, _ := callGateway(t, doc, op, open+path+"?token="+token, valid); status != http.StatusOK {
			t.Errorf("%s: status %d", path, status)
		}
		if status, _ := callGateway(t, doc, op, closed+path, valid); (status == http.StatusUnauthorized) != (op.Security != nil) {
			t.Errorf("%s without a write key: status %d", path, status)
		}
		for _, invalid := range []string{`{`, `{"batch": [{"event": "Bought"}]}`} {
			callGateway(t, doc, op, open+path, invalid)
		}
	}
}

// callGateway checks a response against its operation, and returns its JSON, if it has any.
func callGateway(t *testing.T, doc *huma.OpenAPI, op *huma.Operation, url, body string) (status int, object map[string]any) {
	t.Helper()
	if op.RequestBody == nil {
		body = ""
	}
	request, err := http.NewRequestWithContext(t.Context(), op.Method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	described := op.Responses[strconv.Itoa(response.StatusCode)]
	if described == nil || described.Content[mediaType] == nil {
		t.Fatalf("%s %s: %s as %s is not described", op.Path, body, response.Status, mediaType)
	}
	if mediaType == "application/json" {
		var result huma.ValidateResult
		err := json.NewDecoder(response.Body).Decode(&object)
		huma.Validate(doc.Components.Schemas, described.Content[mediaType].Schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, object, &result)
		if err != nil || len(result.Errors) > 0 {
			t.Errorf("%s %s: %v: %v %v", op.Path, body, object, err, result.Errors)
		}
	}
	return response.StatusCode, object
}
