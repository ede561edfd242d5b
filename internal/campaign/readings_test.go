package campaign

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
)

// admitInUS decides as a node does, in an installation whose region is US and where one address has a record.
func admitInUS(p Policy, value any, recorded string, record Record) *Admission {
	user := &session.Contact{Address: value, Consents: true, GrantedAt: 10}
	if p.NeedsRegion(value) {
		p.DefaultRegion = "US"
	}
	records := map[string]Record{}
	for _, needed := range p.RecordsNeeded(user) {
		if needed == recorded {
			records[needed] = record
		}
	}
	return p.Admit(user, records)
}

func TestARefusalHoldsInEverySpelling(t *testing.T) {
	t.Parallel()
	refusals := map[Reason]Record{
		SkipSuppressed: {Record: address.Record{BlockedAt: 1}},
		SkipNoConsent:  {Record: address.Record{OptOuts: map[string]int64{"news": 10}}},
		SkipExcluded:   {Listed: true},
	}
	harmless := Record{Record: address.Record{OptOuts: map[string]int64{"news": 9, "ads": 11}}, Slots: 1}
	for canonical, spellings := range map[string][]any{
		"+447400123456": {"447400123456", 447400123456.0, "0044 7400 123456", "447400123456 447400123457"},
		"+525512345678": {"+5215512345678", "5215512345678", "whatsapp:+5215512345678"},
		"+14155550102": {
			"(415) 555-0102", "whatsapp:+14155550102", "Ann <+1 415 555 0102>", "+14155550101 +14155550102",
			"415-555-0101 / (415) 555-0102", "4155550101 4155550102", "bea@example.com,+14155550102",
		},
		ann: {
			"Ann Lee <ann@example.com>", `"Lee, Ann"<ANN@example.com>`, "ann@example.com (Ann)", "'ann@example.com'",
			"bea@example.com, ann@example.com", "ann@example.com;bea@example.com", "bea@example.com\nann@example.com",
			[]any{map[string]any{"email": ann, "name": "Ann"}},
		},
	} {
		for _, value := range spellings {
			for _, region := range []string{"", "US", "DE"} {
				p := Policy{Consent: "news", Address: AddressSource{Region: region}}
				for want, record := range refusals {
					got := admitInUS(p, value, canonical, record)
					if got.Skip != want || got.OptedOut != (want == SkipNoConsent) {
						t.Errorf("%v in region %q: got %+v, want %s", value, region, got, want)
					}
				}
			}
			got := admitInUS(Policy{Consent: "news", Limit: 1}, value, canonical, harmless)
			if want := (&Admission{Value: value, HasSlot: map[string]bool{}}); !reflect.DeepEqual(got, want) {
				t.Errorf("%v without a refusal: got %+v, want %+v", value, got, want)
			}
		}
	}
}

func TestAPartOfAnAddressIsNoReading(t *testing.T) {
	t.Parallel()
	for value, blocked := range map[string]string{
		"Jo <jo.ann@example.com>":  ann,
		"Jo <o'ann@example.com>":   ann,
		"whatsapp:+44 2079460958":  "+12079460958",
		"4155550102@example.com":   "+14155550102",
		"token:APA91b4155550102xy": "+14155550102",
	} {
		if got := admitInUS(Policy{}, value, blocked, Record{Listed: true}); got.Value != value {
			t.Errorf("%s while %s is listed: got %+v, want it sent", value, blocked, got)
		}
	}
}

func TestAValueBeyondTheBoundOfReadingsIsNotSent(t *testing.T) {
	t.Parallel()
	var most strings.Builder
	for i := range readingsMax {
		fmt.Fprintf(&most, "a%d@example.com,", i)
	}
	var p Policy
	user := &session.Contact{Consents: true, Address: []any{most.String(), "Ann <ann@example.com>", bea}}
	if got, want := p.Admit(user, nil).Value, []any{most.String(), bea}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	user.Address = most.String() + ann
	if got, reads := p.Admit(user, nil).Skip, p.RecordsNeeded(user); got != SkipBadAddress || len(reads) > 0 {
		t.Errorf("got %q after %d reads, want %q after none", got, len(reads), SkipBadAddress)
	}
}

func TestChannelsShareARegionOnlyIfTheyAgree(t *testing.T) {
	t.Parallel()
	for want, channels := range map[string][]rules.Channel{
		"US": {{}, {Region: "US"}, {}, {Region: "US"}},
		"":   {{Region: "US"}, {Region: "GB"}, {Region: "US"}},
	} {
		if got := SharedRegion(channels); got != want {
			t.Errorf("%v: got %q, want %q", channels, got, want)
		}
	}
}
