package actors

import (
	"testing"
	"testing/synctest"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestInboxIsBounded checks that a sender blocks on a full inbox until it is emptied or closed, and that the
// order is kept.
func TestInboxIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most, messages = 3, 10
		b := newInbox(most)
		told, put := 0, 0
		go func() {
			m := new(partition.Message) // reused, as a reader does
			for m.Seq < messages {
				m.Seq++
				if b.put(m) {
					told++
				}
				put++
			}
		}()
		want := uint64(0)
		for want < messages-1 {
			synctest.Wait()
			if left := put - int(want); left > most {
				t.Fatalf("%d wait, at most %d may", left, most)
			}
			for _, a := range b.take() {
				if want++; a.message.Seq != want {
					t.Fatalf("got message %d, want %d", a.message.Seq, want)
				}
			}
		}
		if synctest.Wait(); told != 4 {
			t.Errorf("told %d times, want once for each time that something was taken, and for the last", told)
		}
		for range most - 1 {
			b.put(partition.LogOpened{})
		}
		b.close()
		if b.put(partition.LogOpened{}) {
			t.Error("the actor is told when it takes nothing any more")
		}
	})
}
