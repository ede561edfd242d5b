package workers

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/work"
)

func TestOverdueErrorNamesAMalformedAcknowledgement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hub := NewHub(nil, nil)
		sender := hub.Sender(&preset.Config{Name: "mailer"})
		for body, malformed := range map[string]bool{"OK": true, work.InProgress: false} {
			sender.queue.waiting = []*request{{expiry: time.NewTimer(work.Wait)}}
			_, attempt := sender.begin("ack")
			hub.acknowledge(&nats.Msg{Subject: "ack", Data: []byte(body)})
			err := (<-attempt.result).Err
			if !errors.Is(err, ErrOverdue) || errors.Is(err, work.ErrAck) != malformed {
				t.Errorf("%q: got %v, want an overdue error that names a malformed one: %t", body, err, malformed)
			}
		}
	})
}
