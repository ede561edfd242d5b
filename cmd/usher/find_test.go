package main

import (
	"maps"
	"strings"
	"testing"
)

// TestByAddress finds, lists and erases users by address, among a shared address and a visitor's claim.
func TestByAddress(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	fails := func(want string, args ...string) {
		t.Helper()
		if code, _, said := usherRun(t, append(args, "--nats", e.url)...); code == 0 || !strings.Contains(said, want) {
			t.Errorf("%v: got %d and %q, want a failure with %q", args, code, said, want)
		}
	}
	for key, email := range map[string]string{"ann": "Ann@example.com", "bob": "home@example.com", "cy": "home@example.com"} {
		e.send("traits."+key, `{"userId": %q, "traits": {"email": %q}}`, key, email)
	}
	e.send("events.eve", `{"type": "identify", "userId": "eve", "origin": "public", "traits": {"email": "ann@example.com"}}`)
	fails("no trait is indexed", "find", "ann@example.com")
	fails("at most 4", "find", "--index", "a,b,c,d,e")
	e.usher("find", "--index", "email")

	file := write(t, "a.csv", "Name,E-mail\nA,ANN@example.com\nB,home@example.com\nC,new@example.com\nD,none\n")
	if got := e.usher("upload", "vip", file, "--column", "E-mail", "--by-address", "--json"); !strings.Contains(got, `"sample":["ann","bob","cy"]`) ||
		!strings.Contains(got, `"bad":1`) || !strings.Contains(got, `"unmatched":1`) {
		t.Errorf("upload: %s", got)
	}
	if got, want := e.usher("find", "ann@example.com"), "ann\temail\ttrusted\tann@example.com\neve\temail\tuntrusted\tann@example.com\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	fails(`["bob" "cy"]`, "forget", "--by-address", "ann@example.com", "home@example.com")
	e.wantTraits("ann", "email", "list_vip")
	fails(`["eve"] were not erased`, "forget", "--by-address", "ann@example.com")
	e.wantTraits("ann")
	e.wantTraits("eve", "email")
	fails("nobody was erased for 1 of the 1", "forget", "--by-address", "new@example.com")
	fails("row 4", "forget", "--by-address", "--ids", write(t, "bad.txt", "Phone\n4155550100\n4155550100\nnone\n"))
	requests := write(t, "requests.txt", "E-mail address\n\u202a<home@example.com>\n")
	if got := e.forget("--by-address", "--shared", "--ids", requests); !maps.Equal(got, map[string]bool{"bob": true, "cy": true}) {
		t.Errorf("erased %v", got)
	}
	fails("no user has home@example.com", "find", "home@example.com")
	if n := e.stored("home@example.com") + e.stored("new@example.com"); n > 0 || strings.Contains(e.err.String(), "@example.com") {
		t.Errorf("%d stored messages, or the node's log, have an address", n)
	}
	e.usher("find", "--index", "")
	fails("no trait is indexed", "find", "ann@example.com")
}

func TestListByAddressMatchesEverySpellingOfANumber(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	for key, phone := range map[string]string{
		"ann": "+44 (0)20 7946 0958", "bob": "14155550100", "cy": "+1 415 555 0199 x12", "dee": "+1 415 555 0199 x13", "maine": "207 946 0958",
	} {
		e.send("traits."+key, `{"userId": %q, "traits": {"phone": %q}}`, key, phone)
	}
	for _, c := range []struct{ region, phone, want string }{
		{"", "+442079460958", `["ann"]`},
		{"", "+14155550100", `[]`},
		{"us", "+14155550100", `["bob"]`},
		{"us", "+442079460958", `["ann"]`},
		{"us", "415 555 0199 ext. 12", `["cy"]`},
		{"", "+14155550199", `["cy","dee"]`},
	} {
		e.usher("find", "--index", "phone", "--region", c.region)
		got := e.usher("upload", "stop", write(t, "a.txt", c.phone), "--by-address", "--dry-run", "--json")
		if !strings.Contains(got, `"sample":`+c.want) {
			t.Errorf("%s in region %q: got %s, want %s", c.phone, c.region, got, c.want)
		}
	}
	if code, _, said := usherRun(t, "find", "--region", "UK", "--nats", e.url); code == exitOK || !strings.Contains(said, "GB") {
		t.Errorf("an unknown region: got %d and %q, want a refusal with examples", code, said)
	}
}

func TestErasureByAddressNamesAUserWithThatID(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("find", "--index", "email")
	e.send("traits.u1", `{"userId": "u1", "traits": {"email": "ann@example.com"}}`)
	e.inspect("u1")
	e.usher("find", "ann@example.com") // waits for the index
	e.usher("publish", "Ann@example.com", `{"event": "Email Opened"}`)
	forget := func(want string) {
		t.Helper()
		code, _, said := usherRun(t, "forget", "--by-address", "ann@example.com", "--nats", e.url)
		if code == exitOK || !strings.Contains(said, want) {
			t.Errorf("got %d and %q, want a failure with %q", code, said, want)
		}
	}
	forget(`["Ann@example.com"] were not erased`)
	e.wantTraits("u1")
	e.forget("Ann@example.com")
	forget("no user has ann@example.com")
}

func TestFindCountsValuesThatAreNoAddress(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	for user, email := range map[string]string{"ann": "ann@example.com", "bob": "bob at example", "cy": ""} {
		mustRun(t, "publish", user, "--traits", `{"email": "`+email+`"}`, "--nats", i.url)
		i.until(t, "email", "inspect", user)
	}
	interrupt(t, i.call) // saves the users
	serveOn(t, i.data).steps(t, step{words("find --index email"), exitOK, `from 1 saved value `})
}
