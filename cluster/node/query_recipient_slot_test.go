package node

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	sharedInbox = "ann@x.example"

	announced = "when: {trait: email, blank: false}, schedule: {start: 2020-01-01, announce: true}, " +
		"max_entries: {count: 1, per: lifetime, new_entries_only: true}"
	announcementRules = "[{audience: sale, " + announced + "}, {audience: other, " + announced + "}, " +
		"{audience: coupon, follow: true, when: {audience: sale}}]"
)

// announcer makes the attempts of one campaign. The users "account" and "guest" have sharedInbox, and "app" a token.
type announcer struct {
	*testing.T
	node       *Node
	generation string
	audience   membership.AudienceKey
	limit      int
}

func startAnnouncer(t *testing.T, data string) announcer {
	t.Helper()
	n := startForTest(t, func(c *Config) { c.Server.Data, c.Audiences = data, definitions(t, announcementRules) })
	_, err := AwaitRevision(t.Context(), n.conn.NATS(), 1)
	testutil.Must(t, err)
	for user, email := range map[string]string{"account": sharedInbox, "guest": "Ann@X.example", "app": "token"} {
		body := fmt.Appendf(nil, `{"userId": %q, "traits": {"email": %q}}`, user, email)
		_, err := n.conn.NATS().Request("traits."+user, body, testutil.Timeout)
		testutil.Must(t, err)
	}
	return announcer{T: t, node: n, generation: "first", audience: "sale"}
}

// check expects a decision on a user's message, and returns its slot.
func (a announcer) check(user string, want destination.Skip) *destination.Slot {
	a.Helper()
	to := awaitRecipient(a.T, a.node, destination.RecipientRequest{
		Key: membership.UserKey(user), Channel: "email", Message: user, Entered: time.Now(),
		Generation: a.generation, Audience: a.audience,
		Policy: &campaign.Policy{
			Address: campaign.AddressSource{Trait: "email"}, Consent: campaign.NoConsent, Limit: a.limit, Within: time.Hour,
		},
	})
	if to.Skip != want {
		a.Fatalf("%s in %s of generation %s: got the reason %q, want %q", user, a.audience, a.generation, to.Skip, want)
	}
	if a.limit == 0 && to.Slot != nil && to.HasAnnouncement != to.Slot.Held {
		a.Errorf("%s: got HasAnnouncement %t, want %t", user, to.HasAnnouncement, to.Slot.Held)
	}
	return to.Slot
}

func (a announcer) take(slot *destination.Slot, want bool) {
	a.Helper()
	if slot == nil {
		a.Fatal("got no slot to take, want one")
	}
	var got bool
	testutil.Eventually(a, func() (err error) {
		got, err = slot.Take(a.Context())
		return err
	})
	if got != want {
		a.Fatalf("whether the slot is taken: got %t, want %t", got, want)
	}
}

func TestAnnouncementReachesAnAddressOnce(t *testing.T) {
	t.Parallel()
	a := startAnnouncer(t, t.TempDir())
	for _, limit := range []int{0, 1} {
		a.limit, a.generation = limit, fmt.Sprint("limit-", limit)
		account, guest := a.check("account", ""), a.check("guest", "")
		a.take(account, true)
		a.take(guest, false)
		testutil.Must(t, guest.Release(t.Context()))
		a.check("guest", destination.SkipDuplicateAddress)

		testutil.Must(t, account.Release(t.Context())) // the vendor has refused it
		a.take(a.check("guest", ""), true)
		retry := a.check("guest", "")
		if guest.Held || !retry.Held {
			t.Errorf("limit %d: got Held %t at first and %t in a retry, want it only in the retry", limit, guest.Held, retry.Held)
		}
		testutil.Must(t, retry.Release(t.Context())) // the earlier attempt may have arrived
		a.check("account", destination.SkipDuplicateAddress)
	}

	a.limit, a.audience = 0, "other"
	a.take(a.check("account", ""), true)
	if slot := a.check("app", ""); slot != nil {
		t.Errorf("a push token: got the slot %+v, want none", slot)
	}
	ofEntity := &destination.RecipientRequest{Entity: true, Generation: a.generation, Audience: a.audience}
	owner := new(contact)
	owner.Revision = 1
	if name, err := a.node.services.announcementOf(t.Context(), ofEntity, owner); name != "" || err != nil {
		t.Errorf("an entity: got the slot %q and %v, want none", name, err)
	}
	a.audience = "coupon"
	if slot := a.check("guest", ""); slot != nil {
		t.Errorf("a follower: got the slot %+v, want none", slot)
	}
}

func TestIDThatLosesAnAnnouncementTakesNoSlotOfTheAddress(t *testing.T) {
	t.Parallel()
	a := startAnnouncer(t, t.TempDir())
	a.limit = 2
	account, guest := a.check("account", ""), a.check("guest", "")
	a.take(account, true)
	a.take(guest, false)
	request := address.ReadRequest{Addresses: []string{sharedInbox}}
	read, err := Ask[address.ReadResponse](t.Context(), a.node.conn.NATS(), address.SubjectRead, request, testutil.Timeout)
	testutil.Must(t, err)
	if got, want := read.Records[0].Slots, map[string]int{"email": 1}; !maps.Equal(got, want) {
		t.Errorf("the address's messages by channel: got %v, want %v", got, want)
	}
}

func TestAnnouncementTakesNoSlotBeforeFinalizing(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	server := testserver.Start(t, embedded.Config{Data: data})
	conn := server.Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 2})
	testutil.Must(t, err)
	testserver.KeepPreviousLevel(t, conn.NATS())
	server.Stop()

	a := startAnnouncer(t, data)
	if slot := a.check("account", ""); slot != nil {
		t.Errorf("at the previous level: got the slot %+v, want none", slot)
	}
	_, err = a.node.Control().Finalize(t.Context(), a.node.actor())
	testutil.Must(t, err)
	_, err = AwaitRevision(t.Context(), a.node.conn.NATS(), 2)
	testutil.Must(t, err)
	a.take(a.check("guest", ""), true)
	a.check("account", destination.SkipDuplicateAddress)

	// No partition has the first revision any more, as on a node without partitions.
	first, err := a.node.services.rulesSince(t.Context(), 1)
	testutil.Must(t, err)
	if again, err := a.node.services.rulesSince(t.Context(), 1); again != first {
		t.Errorf("a second read of a revision: got another rule set and %v, want the same", err)
	}
}
