package bus_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus"
)

// TestCopyOfABucketThatIsWritten checks that a copy has every key, although each is rewritten constantly and
// its original message is gone before it is read.
func TestCopyOfABucketThatIsWritten(t *testing.T) {
	t.Parallel()
	const keys, rounds = 2000, 40
	s := newSite(t, 1)
	ctx := t.Context()
	write := func() error {
		for i := range keys {
			if _, err := s.js.PublishAsync(fmt.Sprintf("usher.snapshots.0.0.k%d", i), []byte("x")); err != nil {
				return err
			}
		}
		<-s.js.PublishAsyncComplete()
		return nil
	}
	if err := write(); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() {
		for range rounds {
			if err := write(); err != nil {
				written <- err
				return
			}
		}
		written <- nil
	}()
	copies := 0
	for writing := true; writing; copies++ {
		select {
		case err := <-written:
			if err != nil {
				t.Fatal(err)
			}
			writing = false
		default:
		}
		before, err := s.conn.StreamState(ctx, "SNAPSHOTS_0")
		if err != nil {
			t.Fatal(err)
		}
		seen, beyond := make(map[string]bool), 0
		err = s.conn.Copy(ctx, "SNAPSHOTS_0", func(m bus.Stored) error {
			seen[m.Subject] = true
			if m.Seq > before.Last {
				beyond++
			}
			return nil
		})
		if err != nil || len(seen) != keys {
			t.Fatalf("copy %d has %d of %d keys, %v", copies, len(seen), keys, err)
		}
		t.Logf("copy %d: %d messages were stored after it began", copies, beyond)
	}
}
