package recorded_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

func TestRecipientsOnAChannelHaveAnAddress(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Kinds: control.Kinds{catalog.Resource(), catalog.ChannelResource()}})
	n.Apply("{audience: sale, when: {trait: vip, eq: true}, schedule: {start: 2090-01-01}}")
	channel, err := n.Control().Kinds().Parse(map[string][]byte{"": []byte(`
channel: mail
url: https://mail.example
address: {trait: email}
consent: none
send_during: {hour: 12, tz: {trait: timezone, else: Europe/Paris}}
`)})
	testutil.Must(t, err)
	_, err = n.Control().Apply(t.Context(), control.Actor{}, &control.Request{Documents: channel})
	testutil.Must(t, err)
	for key, traits := range map[string]string{
		"ann": `"vip": true, "email": "ann@example.com", "timezone": "Asia/Tokyo"`,
		"bob": `"vip": true, "email": "bob@example.com", "timezone": "CEST"`,
		"cy":  `"vip": true`,
		"di":  `"email": "di@example.com"`,
	} {
		call := fmt.Appendf(nil, `{"type": "identify", "userId": %q, "traits": {%s}}`, key, traits)
		_, err := n.Conn().NATS().RequestWithContext(t.Context(), "events."+key, call)
		testutil.Must(t, err)
	}
	var got []recorded.Recipients
	draft := node.Draft{Definitions: "{audience: offer, when: {audience: sale}}", Channel: "mail"}
	testutil.Must(t, node.Preview(t.Context(), n.Conn().NATS(), draft, func(f *recorded.Forecast) { got = f.Recipients }))
	if want := []recorded.Recipients{{Audience: "offer", People: 2, WithoutZone: 1, Zone: "Europe/Paris"}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAwaitHoursCountsThoseWhomNothingElseBlocks(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{})
	hour := time.Now().UTC().Hour()
	hours := fmt.Sprintf("enter_during: {hour: {in: [%d, %d]}, tz: {trait: timezone}}", hour, (hour+1)%24) // closed in Tokyo
	definitions := fmt.Sprintf(`
{audience: own, %[1]s}
---
{audience: follower, follow: true, when: {audience: own}}
---
{audience: capped, %[1]s, max_entries: {count: 1, per: lifetime, new_entries_only: true}}
---
{audience: measured, %[1]s, holdout: {percent: 99.99, new_entries_only: true}}
---
{audience: delayed, %[1]s, hold_for: 1h}
---
{audience: future, %[1]s, schedule: {start: 2090-01-01}}
`, "when: {trait: vip, eq: true}, "+hours)
	n.Apply(definitions)
	const atNight = `"vip": true, "timezone": "Asia/Tokyo"`
	for key, updates := range map[string][]string{
		"ann": {atNight},
		"bob": {atNight},
		"cy":  {`"vip": true`, `"vip": false`, atNight}, // has reached the cap, and is held out
		"di":  {`"vip": true`, atNight},                 // has entered, like the next two
		"ed":  {`"vip": true`, atNight},
		"flo": {`"vip": true`},
		"gus": {`"timezone": "Asia/Tokyo"`},
	} {
		for _, traits := range updates {
			call := fmt.Appendf(nil, `{"type": "identify", "userId": %q, "traits": {%s}}`, key, traits)
			_, err := n.Conn().NATS().RequestWithContext(t.Context(), "events."+key, call)
			testutil.Must(t, err)
		}
	}
	got := make(map[string]int)
	draft := node.Draft{Definitions: definitions, MovesOnly: true, Quick: true}
	testutil.Must(t, node.Preview(t.Context(), n.Conn().NATS(), draft, func(f *recorded.Forecast) {
		for _, r := range f.Recipients {
			got[string(r.Audience)] = r.AwaitHours
		}
	}))
	want := map[string]int{"own": 3, "follower": 3, "capped": 2, "measured": 2, "delayed": 0, "future": 0}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
