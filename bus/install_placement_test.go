package bus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

func TestPlacementErrorNamesTheRemedy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err    error
		remedy string
	}{
		{placement(10047, 500, "insufficient storage resources available"), "max_file_store"},
		{placement(10028, 500, "insufficient memory resources available"), "max_file_store"},
		{placement(10027, 400, "maximum number of streams reached"), "max_streams"},
		{placement(10074, 500, "replicas > 1 not supported in non-clustered mode"), "--replicas 1"},
		{placement(10005, 400, "no suitable peers for placement, insufficient storage"), "max_file_store"},
		{placement(10005, 400, "no suitable peers for placement, peer offline"), "3 replicas need as many JetStream servers"},
		{placement(10005, 400, "no suitable peers for placement, peer offline, insufficient storage"), "3 replicas need as many JetStream servers"},
		{placement(10008, 503, "JetStream system temporarily unavailable"), ""},
		{placement(10023, 503, "insufficient resources"), ""},
	} {
		got := new(Conn).placementError(tt.err, &jetstream.StreamConfig{Replicas: 3}, false).Error()
		if !strings.Contains(got, tt.remedy) {
			t.Errorf("got %q, want %q in it", got, tt.remedy)
		}
		if tt.remedy == "" && got != tt.err.Error() {
			t.Errorf("got %q, want %q", got, tt.err)
		}
	}
}

// TestRoomWithin checks the remedy for an embedded server, which has no configuration to change.
func TestRoomWithin(t *testing.T) {
	t.Parallel()
	conn := &Conn{cfg: Config{InProcess: new(server.Server)}}
	got := conn.placementError(placement(10047, 500, "insufficient storage resources available"), &jetstream.StreamConfig{Replicas: 1}, false).Error()
	if !strings.Contains(got, "not enough free disk space") || strings.Contains(got, "max_file_store") {
		t.Errorf("got %s", got)
	}
}

func placement(code jetstream.ErrorCode, status int, text string) error {
	return fmt.Errorf("create stream X: %w", &jetstream.APIError{ErrorCode: code, Code: status, Description: text})
}
