package session_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	testSecret = "secret"

	addressRules = `# forget-anonymous 30d
- {consent: news}
- {audience: silent, when: {not: {event: A, within: 1d}}}
`
)

func addressKey(canonical string) membership.UserKey {
	return address.Secret(testSecret).Key(canonical)
}

func newAddressRun(t *testing.T) *entityRun {
	t.Helper()
	r := newEntityRun(t)
	r.rs = compileYAML(t, 1, addressRules).WithChannels([]rules.Channel{
		{Name: "email", Address: "email", Consent: "news"},
		{Name: "receipts", Address: "billing"},
		{Name: "sms", Address: "phone", Consent: "news", Region: "US"},
		{Name: "weekly", Address: "email", Consent: "news"},
	}, []byte(testSecret))
	return r
}

func (r *entityRun) changeAddress(canonical string, c address.Change) {
	r.Helper()
	r.deliver(r.rs.AppendTransfer(nil, c.Transfer(addressKey(canonical))))
}

func (r *entityRun) status(canonical string) address.Status {
	r.Helper()
	return r.load(addressKey(canonical)).AddressStatus(r.at, "email", "first")
}

func TestOptOutReachesTheTrustedAddresses(t *testing.T) {
	t.Parallel()
	const (
		ann, guest, page = `"userId":"ann"`, `"anonymousId":"tablet"`, `,"origin":"public"`
		a, b, phone      = "a@shop.example", "b@shop.example", "+14155550101"
		grant, withdraw  = `"news":true`, `"news":false`
		hasA, hasB       = `"email":" A@Shop.example"`, `"email":"b@shop.example"`
	)
	set := func(who, traits string) string { return fmt.Sprintf(`"type":"identify",%s,"traits":{%s}`, who, traits) }
	signIn, pageSignIn := set(ann+","+guest, ""), set(ann+","+guest+page, "")
	afterSignIn := func(calls ...string) []string {
		return append([]string{set(guest, grant+","+hasA), pageSignIn}, calls...)
	}
	leaves := set(guest, withdraw)
	dated := func(at int64) string { return `,"timestamp":"` + membership.FormatTime(at) + `"` }
	for name, c := range map[string]struct {
		calls []string
		want  []string // the recipients of all transfers, in order
	}{
		"on every channel with the consent": {[]string{set(ann, grant+`,"phone":"(415) 555-0101","billing":"b@shop.example",`+hasA), set(ann, withdraw)}, []string{a, phone}},
		"from a page":                       {[]string{set(ann, grant+","+hasA), set(ann+page, withdraw)}, []string{a}},
		"in a list":                         {[]string{set(ann, grant+`,"email":["a@shop.example","n/a","b@shop.example"]`), set(ann, withdraw)}, []string{a, b}},
		"once":                              {[]string{set(ann, grant+","+hasA), set(ann, withdraw), set(ann, withdraw+","+hasA)}, []string{a}},
		"again after a renewal":             {[]string{set(ann, grant+","+hasA), set(ann, withdraw), set(ann, grant), set(ann, withdraw)}, []string{a, a}},
		"not a first withdrawal":            {[]string{set(ann, withdraw+","+hasA), set(ann, hasB)}, nil},
		"not a page's address":              {[]string{set(ann, grant), set(ann+page, hasA), set(ann, withdraw)}, nil},
		"an address that arrives later":     {[]string{set(guest, grant), set(guest, withdraw), set(guest, hasA)}, []string{a}},
		"a user's next address":             {[]string{set(ann, grant+","+hasA), set(ann, withdraw), set(ann, hasB)}, []string{a, b}},
		"both sides of a change":            {[]string{set(ann, grant+","+hasA), set(ann, withdraw+","+hasB)}, []string{a, b}},
		"an address that the call removes":  {[]string{set(guest, grant+","+hasA), set(guest, withdraw+`,"email":null`)}, []string{a}},
		"not a guest's next address":        {[]string{set(guest, grant+","+hasA), set(guest, withdraw), set(guest, hasB)}, []string{a}},
		"not the next guest's empty box":    {[]string{set(guest, grant+","+hasA), set(guest, withdraw+","+hasB)}, nil},
		"the user's, at a sign-in":          {[]string{set(ann, hasA), set(guest, grant), set(guest, withdraw), signIn}, []string{a}},
		"the guest's, at a sign-in":         {[]string{set(ann, grant), set(ann, withdraw), set(guest, hasB), signIn}, []string{b}},

		"a signed-in guest's, once":   {afterSignIn(leaves, leaves), []string{a}},
		"that the call repeats":       {afterSignIn(set(guest, withdraw+","+hasA)), []string{a}},
		"after further sign-ins":      {afterSignIn(pageSignIn, set(guest, hasA), pageSignIn, leaves), []string{a}},
		"whatever a page sends":       {afterSignIn(set(guest+page, withdraw+","+hasB), pageSignIn, leaves), []string{a}},
		"dated before the sign-in":    {afterSignIn(leaves + dated(start+1)), []string{a}},
		"not before the grant":        {afterSignIn(leaves + dated(start-1)), nil},
		"not by a page":               {afterSignIn(set(guest+page, withdraw), set(ann+page, withdraw)), nil},
		"not by the page's user":      {afterSignIn(set(ann, grant), set(ann, withdraw)), nil},
		"not by the next guest's box": {afterSignIn(set(guest, withdraw+","+hasB)), nil},
		"not by the next guest":       {afterSignIn(set(guest, hasB), leaves, pageSignIn, leaves), nil},
		"not one that a page gave":    {[]string{set(guest, grant), set(guest+page, hasA), pageSignIn, leaves}, nil},
		"not one without the grant":   {[]string{set(guest, hasA), pageSignIn, leaves}, nil},
	} {
		r := newAddressRun(t)
		for _, call := range c.calls {
			r.send(call)
		}
		var got []string
		for _, l := range r.log {
			for _, canonical := range []string{a, b, phone} {
				if l.key == addressKey(canonical) && r.status(canonical).OptOuts["news"] > 0 {
					got = append(got, canonical)
				}
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got opt-outs for %q, want %q", name, got, c.want)
		}
	}
}

func TestUserRemembersOnlyTheirOwnEarlierAddresses(t *testing.T) {
	t.Parallel()
	const ann, guest, page = `"userId":"ann"`, `"anonymousId":"tablet"`, `,"origin":"public"`
	const both, signIn = ann + "," + guest, `"type":"identify",` + ann + "," + guest
	set := func(who, name string) string {
		return fmt.Sprintf(`"type":"identify",%s,"traits":{"email":"%s@shop.example"}`, who, name)
	}
	var many []string
	for _, name := range "abcdefghij" {
		many = append(many, set(ann, string(name)))
	}
	for name, c := range map[string]struct {
		calls []string
		want  bool // the address a counts as replaced
	}{
		"sent with the sign-in": {[]string{set(guest, "a"), set(both, "a"), set(ann, "b")}, true},
		"sent before it":        {[]string{set(ann, "a"), set(guest, "A"), signIn, set(ann, "b")}, true},
		"sent after it":         {[]string{set(guest, "a"), signIn, set(ann, "a"), set(ann, "b")}, true},
		"only inherited":        {[]string{set(guest, "a"), signIn, signIn, set(ann, "b")}, false},
		"confirmed by a page":   {[]string{set(guest, "a"), signIn, set(ann+page, "a"), set(ann, "b")}, false},
		"brought by a page":     {[]string{set(guest, "a"), set(both+page, "a"), set(ann, "b")}, false},
		"replaced by a page":    {[]string{set(ann, "a"), set(ann+page, "b")}, false},
		"replaced by a guest's": {[]string{set(ann, "a"), set(guest, "b"), signIn}, false},
		"eight changes ago":     {many[:9], true},
		"nine changes ago":      {many, false},
	} {
		r := newAddressRun(t)
		for _, call := range c.calls {
			r.send(call)
		}
		user, _ := r.load("ann").Contact(r.ev, r.at, session.ContactQuery{Channel: "email", AllAddresses: true})
		if got := user.Replaced[address.Digest("a@shop.example")] > 0; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A merge under an earlier release, like one before the channel, leaves no record of what it brought.
func TestAddressOfAnEarlierMergeIsNotTheUsersOwn(t *testing.T) {
	t.Parallel()
	for _, confirmed := range []bool{false, true} {
		r := newAddressRun(t)
		withChannels := r.rs
		r.rs = compileYAML(t, 1, addressRules)
		r.send(`"type":"identify","anonymousId":"tablet","traits":{"email":"a@shop.example"}`)
		r.send(`"type":"identify","anonymousId":"tablet","userId":"ann"`)
		r.rs = withChannels
		if confirmed {
			r.send(`"type":"identify","userId":"ann","traits":{"email":"a@shop.example"}`)
		}
		r.send(`"type":"identify","userId":"ann","traits":{"email":"b@shop.example"}`)
		user, _ := r.load("ann").Contact(r.ev, r.at, session.ContactQuery{Channel: "email", AllAddresses: true})
		if got := user.Replaced[address.Digest("a@shop.example")] > 0; got != confirmed {
			t.Errorf("the address counts as replaced: got %v, want %v", got, confirmed)
		}
	}
}

func TestLateAddressGetsTheOptOutsDateAndNoIdentity(t *testing.T) {
	t.Parallel()
	r := newAddressRun(t)
	r.send(`"type":"identify","userId":"annabel","traits":{"news":true}`)
	r.send(`"type":"identify","userId":"annabel","traits":{"news":false}`)
	optedOutAt := r.at
	r.pass(3)
	out := r.send(`"type":"identify","userId":"annabel","traits":{"email":"someone@shop.example"}`)
	if got := r.status("someone@shop.example").OptOuts["news"]; got != optedOutAt {
		t.Fatalf("the opt-out's date: got %d, want %d", got, optedOutAt)
	}
	for _, stored := range [][]byte{out.Transfers[0].Payload, r.stored[addressKey("someone@shop.example")]} {
		if bytes.Contains(stored, []byte("annabel")) || bytes.Contains(stored, []byte("someone")) {
			t.Errorf("got %q, want neither the user nor the address in it", stored)
		}
	}
}

func TestAddressRecordKeepsTheLatestOfEachPart(t *testing.T) {
	t.Parallel()
	const to = "a@shop.example"
	type lists = map[membership.AudienceKey]int64
	r := newAddressRun(t)
	blockedAt := r.at + 1
	for _, c := range []struct {
		change address.Change
		want   address.Record
	}{
		{address.Change{Block: true, Lists: lists{"x": 2}}, address.Record{BlockedAt: blockedAt, Lists: lists{"x": 2}}},
		{address.Change{Block: true, Lists: lists{"x": 1, "y": 1}}, address.Record{BlockedAt: blockedAt, Lists: lists{"x": 2, "y": 1}}},
		{address.Change{Unblock: true, ClearLists: []membership.AudienceKey{"x"}}, address.Record{Lists: lists{"y": 1}}},
		{address.Change{Clear: true, OptOuts: map[string]int64{"ads": 5, "news": 7}}, address.Record{OptOuts: map[string]int64{"ads": 5, "news": 7}}},
		{address.Change{ClearOptOuts: []string{"ads"}, OptOuts: map[string]int64{"news": 6}}, address.Record{OptOuts: map[string]int64{"news": 7}}},
	} {
		r.changeAddress(to, c.change)
		if got := r.status(to).Record; !reflect.DeepEqual(got, c.want) {
			t.Errorf("after %+v: got %+v, want %+v", c.change, got, c.want)
		}
	}
	r.step(addressKey(to), rules.Input{Kind: rules.RulesInput, Rules: r.rs})
	r.want() // although it has had no event A
}

func TestAddressExpiresOnlyWhenEmpty(t *testing.T) {
	t.Parallel()
	const to = "a@shop.example"
	r := newAddressRun(t)
	expiry := func() int64 { return r.load(addressKey(to)).RetentionStart() + int64(r.cfg.Forget) }
	r.changeAddress(to, address.Change{Block: true})
	r.pass(1000)
	if s := r.load(addressKey(to)); s.RetentionStart() != membership.Never || r.status(to).BlockedAt == 0 {
		t.Fatalf("after 1,000 days: got %+v, silent since %d; want a block that never expires", r.status(to), s.RetentionStart())
	}

	until := r.at + 400*oneDay
	r.reserve(addressKey(to), "email", "first", 1, 400)
	r.reserve(addressKey(to), "email", "second", 1, 400)
	r.changeAddress(to, address.Change{Clear: true})
	r.pass(399)
	if got := r.status(to); got.Slots["email"] != 1 || !got.HasSlot || expiry() != until {
		t.Errorf("with a slot: got %+v until %d, want the first message's until %d", got, expiry(), until)
	}
	r.reserve(addressKey(to), "email", "first", 1, 0)
	if got := r.status(to); len(got.Slots) > 0 || expiry() != r.at {
		t.Errorf("after its release: got %+v until %d, want nothing from %d", got, expiry(), r.at)
	}
}

func TestNoMessageHasTheKeyOfAnAddress(t *testing.T) {
	t.Parallel()
	r, key := newAddressRun(t), string(addressKey("a@shop.example"))
	text := func(s string) string { return string([]byte{0xa0 + byte(len(s))}) + s }
	for encoding, body := range map[membership.Encoding]string{
		membership.JSON:        `{"type":"alias","userId":"` + key + `","anonymousId":"` + key + `1","previousId":"` + key + `2"}`,
		membership.MessagePack: "\x83" + text("type") + text("alias") + text("userId") + text(key) + text("previousId") + text(key+"2"),
	} {
		e, err := r.rs.DecodeEvent([]byte(body), encoding)
		if err != nil {
			t.Fatal(err)
		}
		sender, _ := rules.SenderOf([]byte(body))
		others, _ := e.Others()
		if keys := append(slices.Clone(others), e.Key, sender); slices.ContainsFunc(keys, address.IsKey) {
			t.Errorf("the keys of %q: got %q, want no address's", body, keys)
		}
	}
}
