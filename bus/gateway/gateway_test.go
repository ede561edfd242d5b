package gateway_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/ushertest"
)

// TestTransition checks that a batch over HTTP makes a user enter an audience.
func TestTransition(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(`
audience: big-cart
when: {event: Product Added, where: {price: {gte: 100}}, within: session}
`)
	g, err := gateway.New(gateway.Config{Log: i.Node.Conn()})
	if err != nil {
		t.Fatal(err)
	}
	body := `{"batch": [{"type": "track", "event": "Product Added", "properties": {"price": 250}, "userId": "ann@example.com", "messageId": "1"}]}`
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/batch", strings.NewReader(body))
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	i.Await(usher.Entered, "big-cart", "ann@example.com")
}
