package recorded_test

import (
	"fmt"
	"slices"
	"testing"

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
