package servers_test

import (
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/servers"
)

// An empty message ends a server's responses to another account, such as the operator's.
func TestDoctorReadsPastEmptyMessages(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Partitions: 2})
	js := install(t, c, bus.Installation{Partitions: 2})
	const event = `{"userId": "ada", "event": "Login"}`
	for _, body := range []string{"", event, "", "", event, event, ""} {
		if _, err := js.Publish(t.Context(), "events.ada", []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	examine(t, c, "operator").expect(t, bus.Fine, "identity", "", "latest 3 events")
}
