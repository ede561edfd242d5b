package node

import (
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
)

// TestPaceRequests: a node responds to a bulk load's request, and to another node's, with an empty object.
func TestPaceRequests(t *testing.T) {
	t.Parallel()
	first := startForTest(t, func(c *Config) { c.Name, c.Installation.Partitions = "a", 2 })
	second := startForTest(t, func(c *Config) {
		c.Name, c.NATS, c.Installation.Partitions = "b", &bus.Config{URL: first.URL()}, 2
	})
	for _, subj := range []string{ingest.SubjectPace, subject.NodeRequest(second.term.Load().member.ID(), "pace")} {
		m, err := first.Conn().NATS().RequestWithContext(t.Context(), subj, nil)
		if err != nil {
			t.Fatalf("%s: %v", subj, err)
		}
		if err := responseError(m); err != nil || string(m.Data) != "{}" {
			t.Errorf("%s: got %q, %v", subj, m.Data, err)
		}
	}
}
