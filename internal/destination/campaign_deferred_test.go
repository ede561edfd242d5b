package destination

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
)

// night is a campaign on a real server, with a max_age of 20 seconds.
type night struct {
	*jobCluster
	midnight time.Time
	refusing atomic.Bool
	sent     chan string
}

// simulateNight begins a minute before the hours open at 01:00, because a server's timers are slow to simulate.
func simulateNight(t *testing.T, test func(*night)) {
	t.Helper()
	simulateJobsAt(t, 59*time.Minute, jobFields, func(c *jobCluster) {
		n := &night{jobCluster: c, midnight: time.Now().Truncate(time.Hour), sent: make(chan string, 10)}
		n.setChannel("send_during: {hour: {gte: 1}}")
		c.apply("audience: cart, channel: email, max_age: 20s")
		c.playBarrier(func() CaughtUp { return CaughtUp{} })
		c.receiver = jobReceiver(func(transition string) error {
			if n.refusing.Load() {
				return errors.New("refused")
			}
			n.sent <- strings.Fields(transition)[0]
			return nil
		})
		test(n)
	})
}

func (n *night) setChannel(fields string) {
	n.Helper()
	n.applyText(`{channel: email, url: "https://receiver.invalid", consent: none, address: {trait: email}, ` + fields + "}")
}

// replace kills a node, and starts another at a time of the day.
func (n *night) replace(old *jobNode, at time.Duration) *jobNode {
	n.Helper()
	old.die()
	pass(at - time.Since(n.midnight))
	return n.start(at.String())
}

func (n *night) wantSent(within time.Duration, want ...string) {
	n.Helper()
	pass(within)
	var got []string
	for len(n.sent) > 0 {
		got = append(got, <-n.sent)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		n.Fatalf("sent by %v: got %q, want %q", time.Since(n.midnight), got, want)
	}
}

func (n *night) wantOutcome(node *jobNode, key usher.UserKey, want string) {
	n.Helper()
	all, err := node.Deliveries(n.Context(), []usher.UserKey{key})
	testutil.Must(n, err)
	if got := fmt.Sprint(all[0].Outcome, " ", all[0].Reason); got != want {
		n.Errorf("the outcome of %s: got %q, want %q", key, got, want)
	}
}

// Rule 32e.
func TestSuccessorSendsDeferredEntriesOnce(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		n.toggle("erased", "ann", "bob")
		n.wantSent(3 * time.Second)
		n.wantOutcome(a, "ann", "pending quiet_hours")
		d, err := a.find(n.Context(), jobGroup)
		testutil.Must(n, err)
		transitions, err := n.js.Stream(n.Context(), subject.StreamTransitions)
		testutil.Must(n, err)
		testutil.Must(n, transitions.DeleteMsg(n.Context(), n.first))

		b := n.replace(a, time.Hour-10*time.Second)
		n.wantSent(8 * time.Second)
		n.wantSent(5*time.Second, "ann", "bob")
		c := n.replace(b, time.Hour+markKept+time.Second) // its first scan may be at once
		n.wantSent(15 * time.Second)
		index, _, err := c.outcomeLog(d.durable()).readIndex(n.Context())
		if err != nil || len(index.Mornings) > 0 || c.host.active() {
			n.Errorf("got %+v, %v and pinned: %v; want no mark and no pin", index, err, c.host.active())
		}
	})
}

// A node has stored Ann's deferral, and died before its acknowledgement.
func TestUnacknowledgedDeferralIsSentOnce(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		testutil.Must(n, a.Pause(n.Context(), jobGroup))
		pass(time.Second)
		n.toggle("ann")
		d, err := a.find(n.Context(), jobGroup)
		testutil.Must(n, err)
		r, err := streamReader(n.nc)(n.Context(), query{Seq: n.first})
		testutil.Must(n, err)
		log, morning := a.outcomeLog(d.durable()), n.midnight.Add(time.Hour).UnixMilli()
		log.add(outcome{delivery: &delivery{record: r}, skip: QuietHours, deferTo: campaign.Deferral{Morning: morning}})
		log.sync(n.Context())
		fast := n.receiver.(jobReceiver)
		n.receiver = jobReceiver(func(transition string) error {
			<-time.After(time.Second) // so that the first scan finds her
			return fast(transition)
		})
		testutil.Must(n, n.replace(a, time.Hour).Resume(n.Context(), jobGroup))
		n.wantSent(10*time.Second, "ann")
	})
}

func TestDeferredEntryExpiresWithAReason(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		n.toggle("ann")
		n.wantSent(3 * time.Second)
		b := n.replace(a, time.Hour+21*time.Second)
		n.wantSent(5 * time.Second)
		n.wantOutcome(b, "ann", "skipped expired")
	})
}

func TestCommandsAndEditsReachDeferredEntries(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		n.toggle("skipped")
		n.wantSent(3 * time.Second)
		testutil.Must(n, a.SkipAs(n.Context(), control.Actor{Name: "test"}, jobGroup))
		pass(time.Second)
		n.toggle("ann")
		n.wantSent(5 * time.Second)
		n.wantOutcome(a, "skipped", "skipped discarded")

		stored, err := n.control.Resource(n.Context(), "destination", jobGroup)
		testutil.Must(n, err)
		var drop Drop
		if err := a.countDrop(n.Context(), control.Edit{Before: stored}, &drop); err != nil || drop.Pending != 1 {
			n.Errorf("a deletion drops: got %d, %v; want 1", drop.Pending, err)
		}

		pass(10 * time.Second)
		for hour := 2; hour < 6; hour++ { // none of these counts as a night
			n.setChannel(fmt.Sprintf("send_during: {hour: {gte: %d}}", hour))
			n.wantSent(2 * time.Second)
		}
		n.setChannel("")
		n.wantSent(5*time.Second, "ann")
	})
}

func TestRedriveAtNightSendsInTheMorning(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.setChannel("")
		n.refusing.Store(true)
		a := n.start("a")
		n.toggle("ann")
		n.wantSent(2 * time.Second)
		n.refusing.Store(false)
		n.setChannel("send_during: {hour: {gte: 1}}")
		pass(10 * time.Second) // the campaign is idle
		n.expectRound(n.redrive(a), "0 sent, 1 deferred until the channel's hours")
		n.expectRound(n.redrive(a), "0 sent")
		n.wantSent(time.Second)
		n.wantSent(time.Minute, "ann")
	})
}

// Rule 32f.
func TestRingGrowsToKeepDeferredEntries(t *testing.T) {
	t.Parallel()
	var x outcomeIndex
	full := make([]logEntry, pageEntries)
	slots := map[uint64]string{0: "0"} // by the page's start
	add := func(pages int) {
		for range pages {
			full[pageEntries-1].seq++
			next := full[pageEntries-1].seq + 1
			x.extend(full, []logEntry{{seq: next, settled: 7}})
			slots[next] = x.slot(len(x.Starts) - 1)
		}
		used := make(map[string]bool)
		for i, start := range x.Starts {
			if got := x.slot(i); got != slots[start] || used[got] {
				t.Fatalf("page %d: got slot %s, want %s for it alone", i, got, slots[start])
			}
			used[x.slot(i)] = true
		}
	}
	add(pagesMax + 7)
	waits := logEntry{seq: x.Starts[0], ending: ending{Deferral: campaign.Deferral{Morning: 1}}}
	x.mark([]logEntry{waits})
	add(grownPagesMax - pagesMax)
	if x.pageOf(waits.seq) != 0 || x.Overflowed != 0 {
		t.Fatalf("got page %d and an overflow at %d, want the entry kept", x.pageOf(waits.seq), x.Overflowed)
	}
	add(3)
	if len(x.Starts) != grownPagesMax || x.Overflowed != 7 || len(x.Mornings) != 0 {
		t.Errorf("got %d pages, marks %v and an overflow at %d; want %d, none and 7", len(x.Starts), x.Mornings, x.Overflowed, grownPagesMax)
	}
}

func TestDoctorReportsDroppedDeferrals(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		d, err := a.find(n.Context(), jobGroup)
		testutil.Must(n, err)
		before, log := len(a.Examine(n.Context())), a.outcomeLog(d.durable())
		_, err = log.indexes.SwapJSON(n.Context(), log.name, outcomeIndex{First: 1, Starts: []uint64{n.first + 1}}, 0)
		testutil.Must(n, err)
		n.toggle("ann") // her page is gone
		pass(3 * time.Second)
		if got := a.Examine(n.Context()); len(got) != before+1 || !strings.Contains(got[before].Remedy, "enter_during") {
			n.Errorf("got %+v, want one further finding, which advises enter_during", got)
		}
	})
}

// signIn stores the exit of a guest who merges into a user.
func (n *night) signIn(guest, user string) {
	n.Helper()
	to := subject.Transition("cart", subject.Token(guest))
	entry, err := streamReader(n.nc)(n.Context(), query{Last: to})
	testutil.Must(n, err)
	const exit = `{"type":"exited","audience":"cart","version":1,"key":%q,"n":2,"position":"1-2-0","at":%q,"cause":"merge","mergedWith":%q}`
	body := fmt.Appendf(nil, exit, guest, time.Now().Format(time.RFC3339Nano), user)
	_, err = n.js.Publish(n.Context(), to, body, jetstream.WithExpectLastSequencePerSubject(entry.seq))
	testutil.Must(n, err)
}

func TestSignInCancelsADeferredMessageOnlyIfTheGuestHadIt(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.setChannel("send_during: {hour: 0}")
		a := n.start("a")
		n.toggle("laptop")
		n.wantSent(3*time.Second, "laptop")
		n.setChannel("send_during: {hour: {gte: 1}}")
		pass(5 * time.Second)
		n.toggle("ann", "bob", "phone")
		n.wantSent(3 * time.Second)

		n.signIn("laptop", "ann")
		n.signIn("phone", "bob")
		n.wantSent(3 * time.Second)
		b := n.replace(a, time.Hour)
		n.wantSent(10*time.Second, "bob")
		n.wantOutcome(b, "ann", "skipped merged")
	})
}

// The devices' messages are unsent at their sign-ins. Ann's own was skipped as a duplicate, and the slot of
// Bob's address is his phone's. Cy needs only his own.
func TestGuestsAnnouncementReplacesTheDuplicateOfTheirAccount(t *testing.T) {
	simulateNight(t, func(n *night) {
		var owners sync.Map // by message: the key of its first check
		n.recipient = func(r RecipientRequest) *Recipient {
			owner, _ := owners.LoadOrStore(r.Message, string(r.Key))
			if owner == "ann" {
				return &Recipient{Skip: SkipDuplicateAddress}
			}
			return &Recipient{UserID: string(r.Key), HasAnnouncement: owner == "phone"}
		}
		n.start("a")
		n.toggle("laptop", "phone", "tablet", "ann", "cy")
		n.cause = usher.CauseRuleChanged // so that only the slot speaks for the phone's message
		n.toggle("bob")
		n.wantSent(3 * time.Second)
		n.signIn("laptop", "ann")
		n.signIn("phone", "bob")
		n.signIn("tablet", "cy")
		n.wantSent(time.Minute, "ann", "bob", "cy")
	})
}

// Both guests were duplicates. The slot of Ann's address has been released since, and that of Bob's has not.
func TestSlotDecidesAboutTheAccountOfADuplicateGuest(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.recipient = func(r RecipientRequest) *Recipient {
			if r.Key == "ann" {
				return &Recipient{UserID: "ann"}
			}
			return &Recipient{Skip: SkipDuplicateAddress}
		}
		a := n.start("a")
		n.toggle("laptop", "phone")
		n.wantSent(3 * time.Second)
		for guest, user := range map[string]string{"laptop": "ann", "phone": "bob"} {
			n.signIn(guest, user)
			const entry = `{"type":"entered","audience":"cart","version":1,"key":%q,"userId":%[1]q,"n":1,"position":"1-2-0",` +
				`"at":%q,"cause":"merge","mergedWith":%q}`
			body := fmt.Appendf(nil, entry, user, time.Now().Format(time.RFC3339Nano), guest)
			_, err := n.js.Publish(n.Context(), subject.Transition("cart", subject.Token(user)), body)
			testutil.Must(n, err)
		}
		n.wantSent(time.Minute, "ann")
		n.wantOutcome(a, "bob", "skipped duplicate_address")
	})
}
