package rules

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

const denver, paris = "America/Denver", "Europe/Paris"

// sentZone is a value of timezone, with its event time.
type sentZone struct {
	at     int64
	public bool
	value  any
}

func pageSends(at int64, value any) sentZone   { return sentZone{at: at, public: true, value: value} }
func serverSends(at int64, value any) sentZone { return sentZone{at: at, value: value} }

func afterZones(ts Traits, sent ...sentZone) Traits {
	for _, z := range sent {
		u := &TraitUpdate{Traits: map[string]any{timezoneTrait: z.value}}
		p := position{at: z.at, ingested: z.at, seq: uint64(z.at)}
		ts, _, _ = ts.mergeInto(nil, u, p, setBy{public: z.public, untrusted: z.public}, traitRules{keepsPageZone: true})
	}
	return ts
}

func TestAPagesZoneStandsInForABlankInAnyOrder(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct {
		sent []sentZone
		want any
	}{
		{[]sentZone{pageSends(1, denver), serverSends(2, nil)}, denver},
		{[]sentZone{serverSends(1, ""), pageSends(2, paris), pageSends(3, denver)}, denver},
		{[]sentZone{serverSends(1, paris), pageSends(2, denver), serverSends(3, " ")}, denver},
		{[]sentZone{serverSends(1, nil), serverSends(2, paris), pageSends(3, denver)}, paris},
		{[]sentZone{serverSends(1, nil), pageSends(2, denver), pageSends(3, nil)}, nil},
		{[]sentZone{serverSends(1, nil), pageSends(2, denver), pageSends(3, strings.Repeat("x", pageZoneMax+1))}, nil},
	} {
		for range 100 {
			random.Shuffle(len(c.sent), func(i, j int) { c.sent[i], c.sent[j] = c.sent[j], c.sent[i] })
			own := random.IntN(len(c.sent) + 1)
			user, guest := afterZones(nil, c.sent[:own]...), afterZones(nil, c.sent[own:]...)
			merged, _ := user.join(guest, traitRules{keepsPageZone: true}, 0)
			if got := merged.Map()[timezoneTrait]; got != c.want {
				t.Fatalf("%v, merged with %v: got %v, want %v", c.sent[:own], c.sent[own:], got, c.want)
			}
		}
	}
}

func TestAPagesZoneGainsNoTrust(t *testing.T) {
	t.Parallel()
	ts := afterZones(nil, serverSends(1, nil), pageSends(2, denver))
	if current, fromServer := ts.Lookup(timezoneTrait); current != denver || fromServer != nil {
		t.Errorf("got %v, and %v from a server, want Denver and nil", current, fromServer)
	}
	if got := ts.carried(false).Map(); len(got) > 0 {
		t.Errorf("got the carried traits %v, want none", got)
	}
}

func TestASignInTakesAPagesZoneByItsOwnTime(t *testing.T) {
	t.Parallel()
	st := State{Traits: afterZones(nil, pageSends(1, denver), serverSends(3, nil))}
	until, after := st.Traits.split(2)
	if !st.reaches(2) || until.Map()[timezoneTrait] != denver || len(after.Map()) > 0 {
		t.Errorf("got %v until the sign-in and %v after it, want Denver and nothing", until.Map(), after.Map())
	}
}

func TestAReplayNeedsBothPartsOfAZone(t *testing.T) {
	t.Parallel()
	for _, sent := range [][]sentZone{
		{pageSends(1, denver), serverSends(9, nil)},
		{serverSends(1, nil), pageSends(9, denver)},
	} {
		b := Baseline{Traits: afterZones(nil, sent...)}
		b.Rewind(membership.UserKey("ann"), Horizon{At: 5, Seq: 5}, nil)
		b.Observe(&State{Traits: b.Traits}, 6)
		replayed := afterZones(b.Traits, sent[1])
		b.Observe(&State{Traits: replayed}, 9)
		if got, from := replayed.Map()[timezoneTrait], b.replaced[timezoneTrait]; got != denver || from != 9 {
			t.Errorf("%v: got %v, known from %d, want Denver from 9", sent, got, from)
		}
	}
}
