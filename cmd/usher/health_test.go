package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/ops/health"
)

func TestHealthFindsTheListenerOfAnyCommand(t *testing.T) {
	t.Parallel()
	config := write(t, "usher.env", "USHER_HTTP=:7003")
	for _, tt := range []struct{ args, variable, want string }{
		{"serve", "", "http://127.0.0.1:8081"},
		{"serve --listen :4222 --http 0.0.0.0:7001", "USHER_HTTP=:7002", "http://0.0.0.0:7001"},
		{"serve --gateway-https-cert c.pem", "USHER_HTTP=:7002", "http://:7002"},
		{"serve", "USHER_CONFIG=" + config, "http://:7003"},
		{"gateway --listen=:7004", "", "http://:7004"},
		{"gateway", "USHER_HTTPS_CERT=c.pem", "https://127.0.0.1:8080"},
		{"serve --http=", "", ""},
		{"sync users.csv --key id", "", ""},
		{"", "", ""},
	} {
		listener, err := listenerOf(health.Process{Args: strings.Fields(tt.args), Env: []string{tt.variable}})
		got := ""
		if listener.Host != "" {
			got = listener.String()
		}
		if err != nil || got != tt.want {
			t.Errorf("%s usher %s: got %q, %v, want %q", tt.variable, tt.args, got, err, tt.want)
		}
	}
}
