package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHere(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		what, from, host, header string
		want                     bool
	}{
		{what: "a browser here", from: "127.0.0.1:5", host: "127.0.0.1:8081", want: true},
		{what: "by name", from: "[::1]:5", host: "localhost:8081", want: true},
		{what: "by IPv6", from: "[::1]:5", host: "[::1]:8081", want: true},
		{what: "another machine", from: "10.0.0.7:5", host: "127.0.0.1:8081"},
		{what: "a name that was pointed here", from: "127.0.0.1:5", host: "shop.example.com:8081"},
		{what: "a name that begins like this machine", from: "127.0.0.1:5", host: "127.0.0.1.example.com"},
		{what: "through a proxy", from: "127.0.0.1:5", host: "127.0.0.1:8081", header: "X-Forwarded-For"},
		{what: "through another", from: "127.0.0.1:5", host: "localhost", header: "Forwarded"},
		{what: "without a name", from: "127.0.0.1:5"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr, r.Host = tt.from, tt.host
		if tt.header != "" {
			r.Header.Set(tt.header, "10.0.0.7")
		}
		if got := Here(r); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.what, got, tt.want)
		}
	}
}
