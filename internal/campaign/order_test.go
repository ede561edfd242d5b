package campaign

import (
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
)

func TestAnOrderGoesToTheHolderUnlessItHasAnotherAddress(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		order, holder  any
		known, toGuest bool
	}{
		{nil, bea, true, false},
		{ann, []any{bea, " Ann@Example.com"}, true, false},
		{"token", "token", true, false},
		{"token", "other", true, true},
		{ann, bea, true, true},
		{ann, nil, true, true},
		{ann, ann, false, true},
	} {
		path := []*session.Contact{{}, {Address: c.holder}}
		got := new(Policy).Guest("order:1", &session.Contact{Address: c.order}, path, c.known)
		if (got != nil) != c.toGuest {
			t.Errorf("%+v: got the guest %+v", c, got)
		}
	}
}

func TestOnlyTheHoldersRefusalsCountForAGuest(t *testing.T) {
	t.Parallel()
	type contact = session.Contact
	granted := contact{Consents: true, GrantedAt: 10}
	for name, c := range map[string]struct{ order, device, holder, want contact }{
		"the holder's grant":     {holder: granted},
		"the holder's profile":   {order: granted, holder: contact{UserID: "bea", Slots: 2}, want: granted},
		"an earlier withdrawal":  {order: granted, holder: contact{WithdrawnAt: 9}, want: granted},
		"the holder's opt-out":   {order: granted, holder: contact{WithdrawnAt: 10}, want: contact{OptedOut: true, GrantedAt: 10}},
		"the device's opt-out":   {order: granted, device: contact{WithdrawnAt: 11}, want: contact{OptedOut: true, GrantedAt: 10, WithdrawnAt: 11}},
		"the holder's audiences": {holder: contact{Excluded: true, Member: true}, want: contact{Excluded: true, Member: true}},
		"the device's slots":     {device: contact{UserID: "next", Consents: true, Slots: 1}, want: contact{Slots: 1}},
	} {
		c.order.Address, c.holder.Address = ann, bea
		c.want.Address, c.want.AnonymousID = ann, "order:1"
		got := new(Policy).Guest("order:1", &c.order, []*contact{&c.device, &c.holder}, true)
		if !reflect.DeepEqual(got, &c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAHolderIsAnotherPersonIfNoAddressAgrees(t *testing.T) {
	t.Parallel()
	order := &session.Contact{Addresses: map[string][]string{"email": {ann}, "sms": {"+14155550101"}}}
	for _, c := range []struct {
		held map[string][]string
		want bool
	}{
		{nil, false},
		{map[string][]string{"email": {bea}}, true},
		{map[string][]string{"email": {bea}, "sms": {"+14155550101"}}, false},
	} {
		if got := IsOtherPerson(order, &session.Contact{Addresses: c.held}); got != c.want {
			t.Errorf("%v: got %v, want %v", c.held, got, c.want)
		}
	}
}

func TestAnOrderFollowsAHolderWhoHasReplacedItsAddress(t *testing.T) {
	t.Parallel()
	order := &session.Contact{Address: " Ann@Example.com", Addresses: map[string][]string{"email": {ann}}, OwnedAt: 10}
	for name, c := range map[string]struct {
		replaced, by   string
		at             int64
		toGuest, other bool
	}{
		"after the order":  {ann, bea, 11, false, false},
		"before the order": {ann, bea, 9, true, true},
		"another address":  {"cai@example.com", bea, 11, true, true},
		"by none":          {ann, "", 11, true, false},
	} {
		holder := &session.Contact{Address: c.by, Addresses: map[string][]string{"email": {c.by}}}
		holder.Replaced = map[uint64]int64{address.Digest(c.replaced): c.at}
		toGuest := new(Policy).Guest("order:1", order, []*session.Contact{{}, holder}, true) != nil
		if other := IsOtherPerson(order, holder); toGuest != c.toGuest || other != c.other {
			t.Errorf("%s: to the guest, another person: got %v, %v; want %v, %v", name, toGuest, other, c.toGuest, c.other)
		}
	}
}
