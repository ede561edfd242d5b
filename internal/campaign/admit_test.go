package campaign

import (
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
)

const ann, bea = "ann@example.com", "bea@example.com"

// facts are the inputs of a decision.
type facts struct {
	policy Policy
	user   session.Contact
	record Record // of ann
}

// subscriber returns facts that pass every check, with one slot left.
func subscriber() *facts {
	return &facts{
		policy: Policy{Consent: "news", Limit: 2, Kind: EmailAddress},
		user:   session.Contact{Address: ann, Consents: true, GrantedAt: 10, Slots: 1},
		record: Record{Slots: 1},
	}
}

func (f *facts) admit() *Admission { return f.policy.Admit(&f.user, map[string]Record{ann: f.record}) }

// Each obstacle is tried alone, and together with all later ones. The order is that of docs/reference/channels.md.
func TestTheFirstFailedCheckIsTheReason(t *testing.T) {
	t.Parallel()
	obstacles := []struct {
		name string
		want Reason
		add  func(*facts)
	}{
		{"blank address", "no_address", func(f *facts) { f.user.Address = " " }},
		{"unusable address", "bad_address", func(f *facts) { f.policy.Kind = PhoneNumber }},
		{"dead token", "unregistered", func(f *facts) { f.user.Noted = []string{TokenHash(ann)} }},
		{"block", "suppressed", func(f *facts) { f.record.BlockedAt = 1 }},
		{"no grant", "no_consent", func(f *facts) { f.user.Consents = false }},
		{"address opted out", "no_consent", func(f *facts) { f.record.OptOuts = map[string]int64{"news": 10} }},
		{"excluded user", "excluded", func(f *facts) { f.user.Excluded = true }},
		{"listed address", "excluded", func(f *facts) { f.record.Listed = true }},
		{"announced to another id", "duplicate_address", func(f *facts) { f.record.Announced = true }},
		{"limit of the user", "limit_reached", func(f *facts) { f.user.Slots = 2 }},
		{"limit of the address", "limit_reached", func(f *facts) { f.record.Slots = 2 }},
	}
	for i, first := range obstacles {
		t.Run(first.name, func(t *testing.T) {
			f := subscriber()
			for _, obstacle := range obstacles[i:] {
				obstacle.add(f)
				if got := f.admit(); got.Skip != first.want || got.Value != nil {
					t.Fatalf("with all up to %q: got %+v, want %s", obstacle.name, got, first.want)
				}
			}
		})
	}
}

func TestWhatStopsNoMessage(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*facts){
		"an opt-out before the grant": func(f *facts) { f.record.OptOuts = map[string]int64{"news": 9} },
		"another consent's opt-out":   func(f *facts) { f.record.OptOuts = map[string]int64{"ads": 11} },
		"a grant without a date":      func(f *facts) { f.user.GrantedAt = 0 },
		"a service message":           func(f *facts) { f.policy.Consent, f.user.Consents = NoConsent, false },
		"no limit":                    func(f *facts) { f.policy.Limit = 0 },
		"its own slot of the user":    func(f *facts) { f.user.Slots, f.user.HasSlot = 2, true },
		"its own slot of the address": func(f *facts) { f.record.Slots, f.record.HasSlot = 2, true },
		"another dead token":          func(f *facts) { f.user.Noted = []string{TokenHash("other")} },
	} {
		f := subscriber()
		change(f)
		want := &Admission{Value: ann, HasSlot: map[string]bool{ann: f.record.HasSlot}}
		if got := f.admit(); !reflect.DeepEqual(got, want) || got.HasAllSlots() != f.record.HasSlot {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestAMissingGrantIsNoOptOut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ user, address bool }{{false, false}, {true, false}, {false, true}} {
		f := subscriber()
		f.user.Consents, f.user.OptedOut = false, c.user
		if c.address {
			f.record.OptOuts = map[string]int64{"news": 11}
		}
		if got, want := f.admit().OptedOut, c.user || c.address; got != want {
			t.Errorf("opt-outs %+v: got %v, want %v", c, got, want)
		}
	}
}

func TestEachAddressOfAListIsJudgedAlone(t *testing.T) {
	t.Parallel()
	p := Policy{Consent: NoConsent, Address: AddressSource{Region: "US"}}
	user := &session.Contact{Address: []any{"", "Ann@Example.com", bea, "token", "(415) 555-0101"}}
	if got, want := p.RecordsNeeded(user), []string{ann, bea, "+14155550101"}; !slices.Equal(got, want) {
		t.Errorf("records: got %q, want %q", got, want)
	}
	records := map[string]Record{ann: {Listed: true}, bea: {Record: address.Record{BlockedAt: 1}}}
	want := &Admission{Value: []any{"token", "+14155550101"}, HasSlot: map[string]bool{"+14155550101": false}}
	if got := p.Admit(user, records); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	user.Address = []any{ann, bea}
	if got := p.Admit(user, records).Skip; got != SkipExcluded {
		t.Errorf("if none passes: got %q, want the first one's reason, %q", got, SkipExcluded)
	}
	p.Kind = EmailAddress
	if got := p.Admit(user, nil).Skip; got != SkipBadAddress {
		t.Errorf("for a vendor that takes one address: got %q, want %q", got, SkipBadAddress)
	}
}

func TestAnnouncementGoesToTheAddressesThatNoOtherIDHasTaken(t *testing.T) {
	t.Parallel()
	p := Policy{Consent: NoConsent}
	user := &session.Contact{Address: []any{ann, bea, "token"}}
	records := map[string]Record{ann: {Announced: true}, bea: {Announced: true, HasAnnouncement: true}}
	want := &Admission{Value: []any{bea, "token"}, HasSlot: map[string]bool{bea: false}, HasAnnouncement: []string{bea}}
	if got := p.Admit(user, records); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
