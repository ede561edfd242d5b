package destination

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// rewind kills a node, and starts one whose consumer delivers every entry again, as after a restore.
func (n *night) rewind(old *jobNode) {
	n.Helper()
	durable := n.destination(old).durable()
	old.die()
	testutil.Must(n, n.js.DeleteConsumer(n.Context(), subject.StreamTransitions, durable))
	n.start("restored")
}

// Rule 38d.
func TestRestoredTriggerRepeatsNoDelivery(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.setChannel("")
		a := n.start("a")
		n.refusing.Store(true)
		n.toggle("ann")
		n.wantSent(2 * time.Second)
		n.refusing.Store(false)
		n.toggle("bob", "cy")
		n.wantSent(2*time.Second, "bob", "cy")

		n.rewind(a)
		n.toggle("dee")
		n.wantSent(5*time.Second, "ann", "dee")
	})
}

// The backup lists somebody's entry as delivered. Bob's gets the same sequence and time after the restore.
func TestReusedSequenceLosesNoMessage(t *testing.T) {
	for _, hours := range []string{"", "send_during: {hour: {gte: 1}}"} {
		simulateNight(t, func(n *night) {
			n.setChannel(hours)
			a := n.start("a")
			now := time.Now().UnixMilli()
			stale := logEntry{seq: n.first, at: now, settled: now - 1, ending: ending{Outcome: OutcomeDelivered}}
			_, err := a.outcomeLog(n.destination(a).durable()).store(n.Context(), []logEntry{stale})
			testutil.Must(n, err)
			n.toggle("bob")
			n.wantSent(time.Minute, "bob")
		})
	}
}

func TestUnreadableOutcomesSend(t *testing.T) {
	for name, damage := range map[string]func(*night, *outcomeLog) error{
		"missing page":  func(n *night, l *outcomeLog) error { return l.pages.Purge(n.Context(), "0") },
		"damaged page":  func(n *night, l *outcomeLog) error { return l.pages.Put(n.Context(), "0", []byte("{")) },
		"damaged index": func(n *night, l *outcomeLog) error { return l.indexes.Put(n.Context(), l.name, []byte("{")) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateNight(t, func(n *night) {
				n.setChannel("")
				a := n.start("a")
				n.toggle("ann")
				n.wantSent(2*time.Second, "ann")
				testutil.Must(n, damage(n, a.outcomeLog(n.destination(a).durable())))
				n.rewind(a)
				n.wantSent(5*time.Second, "ann")
			})
		})
	}
}

func TestTermReadsEachPageOfOutcomesOnce(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		const pages = earlierPagesMax + 2
		log, entries := s.admin.outcomeLog("mail"), deliveredEntries(1, (pages+1)*pageEntries)
		_, err := log.store(t.Context(), entries[:pages*pageEntries])
		testutil.Must(t, err)
		earlier, nc := newEarlierOutcomes(log), s.admin.conn.NATS()
		before := nc.Stats().OutMsgs
		for i, e := range entries {
			d := &delivery{record: &record{seq: e.seq, summary: summary{At: time.UnixMilli(e.at)}}, earlier: earlier}
			got, err := d.deliveredEarlier(t.Context())
			if want := i < pages*pageEntries; err != nil || got != want {
				t.Fatalf("entry %d: got %t, %v; want %t", i, got, err, want)
			}
		}
		if reads := nc.Stats().OutMsgs - before; reads != pages+1 || len(earlier.pages) != earlierPagesMax {
			t.Errorf("got %d reads and %d kept pages, want %d and %d", reads, len(earlier.pages), pages+1, earlierPagesMax)
		}
	})
}
