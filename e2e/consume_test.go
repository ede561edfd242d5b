package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSubscriberConsumes runs a durable consumer with the subscriber's permissions.
func TestSubscriberConsumes(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.OfferConsumers(); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: singleConfPartitions}); err != nil {
		t.Fatal(err)
	}
	node := stream(t, conn.NATS())
	for _, key := range []string{"good", "bad"} {
		entered := fmt.Sprintf(`{"type":"entered","audience":"vip","version":1,"key":%q,"sessionId":"s","n":1,"position":"1795428000123-1-0",`+
			`"at":"2026-11-23T10:00:00.123Z","cause":"event","expiresAt":null,"because":[]}`, key)
		if _, err := node.Publish(t.Context(), subject.Transition("vip", subject.Token(key)), []byte(entered)); err != nil {
			t.Fatal(err)
		}
	}
	client, err := usher.FromConn(c.Connect(t, "subscriber"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for range 2 { // the second takes over from the first, at once
		replica, end := context.WithCancel(ctx)
		err := client.Consume(replica, "mail", "vip", func(_ context.Context, tr usher.Transition) error {
			if tr.Key == "bad" {
				defer end()
				return fmt.Errorf("%w: no address", usher.ErrPark)
			}
			return nil
		}, usher.FromMembers(), usher.WithConcurrency(1))
		if err != nil || ctx.Err() != nil {
			t.Fatalf("consume: %v", errors.Join(err, ctx.Err()))
		}
		if _, err := node.Publish(ctx, subject.Transition("vip", "bad"), []byte(`{"type":"exited","audience":"vip","version":1,"key":"bad","sessionId":"s","n":2,`+
			`"position":"1795428000124-2-0","at":"2026-11-23T10:00:00.124Z","cause":"event","expiresAt":null,"because":[]}`)); err != nil {
			t.Fatal(err)
		}
	}
	for done := 0; done < 2; {
		n, err := client.ConsumeParked(ctx, "mail", "vip", func(_ context.Context, p usher.Parked) error {
			if p.Key != "bad" || p.Reason != "parked: no address" || time.Since(p.Since) > testutil.Timeout {
				t.Errorf("parked: %+v", p)
			}
			return nil
		})
		if done += n; err != nil {
			t.Fatal(err)
		}
	}
	if err := client.DeleteConsumer(ctx, "mail", "vip"); err != nil {
		t.Error(err)
	}
}
