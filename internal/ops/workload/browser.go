package workload

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// openVisits is the number of short visits whose events are interleaved.
	openVisits = 2000
	// visitEvents is the mean length of a short visit.
	visitEvents = 3

	// A messageId of analytics.js has this prefix, a time of 13 digits, and a UUID. Here the digits number the event.
	browserIDPrefix = "ajs-next-"

	userAgent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0 Safari/537.36"
	pageQuery = "?utm_source=news&utm_medium=email&utm_campaign=spring&utm_term=t&utm_content=c"

	// BrowserFields are the members that analytics.js adds to each call, besides its ids and its times.
	BrowserFields = `"integrations":{"Segment.io":true},"context":{` +
		`"page":{"path":"/catalog","referrer":"https://search.example/","search":"` + pageQuery + `",` +
		`"title":"Page /catalog","url":"https://shop.example/catalog` + pageQuery + `"},` +
		`"userAgent":"` + userAgent + `","userAgentData":{"brands":[{"brand":"Not:A-Brand","version":"8"},` +
		`{"brand":"Chromium","version":"156"}],"mobile":false,"platform":"Linux"},` +
		`"locale":"en-US","library":{"name":"analytics.js","version":"npm:next-1.84.3"},` +
		`"campaign":{"source":"news","medium":"email","name":"spring","term":"t","content":"c"},"timezone":"UTC"},` +
		`"userId":null,"_metadata":{"bundled":["Segment.io"],"unbundled":[],"bundledIds":[]}`
)

// ShortVisits generates a shop's events by anonymous visitors, who send three on average and never return.
// The events have the ids of analytics.js, and a [Browser] adds the rest.
type ShortVisits struct{ load Load }

// NewShortVisits returns the visits of a seed.
func NewShortVisits(seed uint64) *ShortVisits {
	return &ShortVisits{load: Load{random: rand.New(rand.NewPCG(seed, 0)), users: make([]visitor, openVisits)}}
}

// Next returns the next event.
func (v *ShortVisits) Next() Event {
	l := &v.load
	u := &l.users[l.random.IntN(len(l.users))]
	if u.id == "" || l.random.IntN(visitEvents) == 0 {
		*u = newVisitor(UUID(l.random))
	}
	l.n++
	messageID := fmt.Sprintf("%s%013d-%s", browserIDPrefix, l.n, UUID(l.random))
	name, properties := l.action(true)
	payload := fmt.Appendf(nil, `{"event":%q,"type":"track","properties":%s,"messageId":%q,"anonymousId":%q}`,
		name, properties, messageID, u.id)
	return Event{Key: membership.UserKey(u.id), Subject: u.subject, Payload: payload, ID: messageID}
}

// UUID draws a text in the form of a UUID.
func UUID(r *rand.Rand) string {
	hex := fmt.Sprintf("%016x%016x", r.Uint64(), r.Uint64())
	return hex[:8] + "-" + hex[8:12] + "-" + hex[12:16] + "-" + hex[16:20] + "-" + hex[20:]
}

// appendBrowserBody appends what analytics.js sends for an event under the gateway's settings: a batch of one.
func appendBrowserBody(body []byte, e Event, writeKey string, now time.Time) []byte {
	at := now.UTC().Format("2006-01-02T15:04:05.000Z")
	members := e.Payload[1 : len(e.Payload)-1]
	return fmt.Appendf(body, `{"writeKey":"%s","batch":[{"timestamp":"%s",%s,%s}],"sentAt":"%s"}`,
		writeKey, at, members, BrowserFields, at)
}
