package bus_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSameMessageID checks that a new event with a reused Nats-Msg-Id is stored, and not only acknowledged.
func TestSameMessageID(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	send := func(body string) bool {
		m := &nats.Msg{Subject: subject.Events("ada"), Data: []byte(body), Header: nats.Header{nats.MsgIdHdr: {"1"}}}
		ack, err := s.js.PublishMsg(ctx, m)
		if err != nil {
			t.Fatalf("%s was not stored: %v", body, err)
		}
		return !ack.Duplicate
	}
	send(`{"type":"track","event":"Seen","userId":"ada"}`)
	testutil.Eventually(t, func() error { // until the duplicate window has passed
		if !send(`{"type":"track","event":"Bought","userId":"ada"}`) {
			return errors.New("the event still counts as a duplicate")
		}
		return nil
	})
}
