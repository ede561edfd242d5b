package ingest

import (
	"bytes"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestCloseSendsQueuedMessages has a producer that reuses its buffer and does not flush.
func TestCloseSendsQueuedMessages(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node()
	s := f.sender("producer", Config{})
	s.closeWait = testutil.Timeout
	f.warm(s)
	var l load
	var buffer []byte
	for _, m := range l.events(8*WindowMax, 1) {
		buffer = append(buffer[:0], m.Payload...)
		m.Payload = buffer
		testutil.Must(t, s.Enqueue(f.ctx, m))
	}
	s.Close()
	f.until("the last message is stored", func() bool {
		stored := f.stored()
		return len(stored) > 0 && bytes.Equal(stored[len(stored)-1].Data(), buffer)
	})
	f.audit(&l)
}
