package forward

import (
	"encoding/json"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

func TestFirstPositionReplaysTheBacklogAndNoHistory(t *testing.T) {
	t.Parallel()
	for name, history := range map[string][]int{"an empty stream": nil, "a stream with history": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			positions, err := s.conn.NATS().SubscribeSync(forwarding.SubjectPosition)
			testutil.Must(t, err)
			testutil.Must(t, s.conn.NATS().Flush())
			s.publish(history...)
			f := s.forwarder()
			s.publish(3, 4)
			_, err = f.check(t.Context())
			testutil.Must(t, err)
			m, err := positions.NextMsg(testutil.Timeout)
			testutil.Must(t, err)
			var p forwarding.Position
			testutil.Must(t, json.Unmarshal(m.Data, &p))
			testutil.Must(t, p.Validate())

			s.forwardOnce(s.forwarder(startingAt(p.From), func(cfg *Config) { cfg.Consumer = "replay" }), 3, 4)
		})
	}
}
