package node

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

const recipientRules = `
- {consent: news}
- {audience: dnc, when: {trait: list_dnc, in: [uaaaaaaaaaaaa]}}
`

// admitUser sets a user's address and other traits, and returns the recipient of a message on a channel.
func admitUser(t *testing.T, n *Node, user, email, traits, message string) *destination.Recipient {
	t.Helper()
	const update = `{"userId": %q, "timestamp": "2020-01-01T00:00:00Z", "traits": {"email": %q, %s}}`
	body := fmt.Appendf(nil, update, user, email, traits)
	_, err := n.conn.NATS().Request("traits."+user, body, testutil.Timeout)
	testutil.Must(t, err)
	r := destination.RecipientRequest{
		Key: membership.UserKey(user), Channel: "email", Message: message, Entered: time.Now(),
		Policy: &campaign.Policy{
			Address: campaign.AddressSource{Trait: "email"}, Consent: "news", Exclude: "dnc", Limit: 1, Within: time.Hour,
		},
	}
	return awaitRecipient(t, n, r)
}

func awaitRecipient(t *testing.T, n *Node, r destination.RecipientRequest) (to *destination.Recipient) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		to, err = n.services.recipient(t.Context(), r)
		if err == nil && to.Behind {
			return errBehind
		}
		return err
	})
	return to
}

func changeAddress(t *testing.T, n *Node, email string, change address.Change) {
	t.Helper()
	body, err := json.Marshal(address.ChangeRequest{Addresses: []string{email}, Change: change})
	testutil.Must(t, err)
	_, err = n.conn.NATS().Request(address.SubjectChange, body, testutil.Timeout)
	testutil.Must(t, err)
}

// Package campaign tests the decisions. Here each fact that they need comes from a user or an address alone.
func TestAChannelDecidesOnTheStoredFacts(t *testing.T) {
	t.Parallel()
	const grant = `"news": true`
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, recipientRules) })
	_, err := AwaitRevision(t.Context(), n.conn.NATS(), 1)
	testutil.Must(t, err)

	slot := admitUser(t, n, "served", "served@x.example", grant, "first").Slot
	if slot == nil {
		t.Fatal("a subscriber: got no slot to take, want one")
	}
	testutil.Eventually(t, func() error {
		taken, err := slot.Take(t.Context())
		if err == nil && !taken {
			t.Error("the first slot: got a refusal, want it taken")
		}
		return err
	})
	if retry := admitUser(t, n, "served", "served@x.example", grant, "first"); retry.Slot == nil || !retry.Slot.Held {
		t.Errorf("a retry: got %+v, want it to hold its slots", retry)
	}
	testutil.Must(t, admitUser(t, n, "uninstalled", "token", grant, "first").Unregister(t.Context(), "token"))
	changeAddress(t, n, "left@x.example", address.Change{OptOuts: map[string]int64{"news": 0}})
	changeAddress(t, n, "bounced@x.example", address.Change{Block: true})
	changeAddress(t, n, "+14155550102", address.Change{Block: true})
	testutil.Must(t, n.Control().SetPhoneRegion(t.Context(), n.actor(), "US"))
	changeAddress(t, n, "listed@x.example", address.Change{Lists: map[membership.AudienceKey]int64{"dnc": 1}})

	for _, c := range []struct {
		user, email, traits string
		want                destination.Skip
	}{
		{"subscriber", "free@x.example", grant, ""},
		{"uninstalled", "token", grant, destination.SkipUnregistered},
		{"bounced", "bounced@x.example", grant, destination.SkipSuppressed},
		{"national", "(415) 555-0102", grant, destination.SkipSuppressed},
		{"unasked", "free@x.example", `"news": false`, destination.SkipNoConsent},
		{"left", "left@x.example", grant, destination.SkipNoConsent},
		{"member", "free@x.example", grant + `, "list_dnc": "uaaaaaaaaaaaa"`, destination.SkipExcluded},
		{"listed", "listed@x.example", grant, destination.SkipExcluded},
		{"served", "free@x.example", grant, destination.SkipLimitReached},
		{"relative", "served@x.example", grant, destination.SkipLimitReached},
	} {
		if got := admitUser(t, n, c.user, c.email, c.traits, "second").Skip; got != c.want {
			t.Errorf("%s at %s: got the reason %q, want %q", c.user, c.email, got, c.want)
		}
	}
}
