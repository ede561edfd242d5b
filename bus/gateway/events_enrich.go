package gateway

import (
	"net/http"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// enriched returns an event's JSON with the fields that the gateway derives. It leaves them out if they would get
// the event rejected for its size.
func (in *intake) enriched(e *sdkevent.Event) []byte {
	if in.key.Public {
		e.FillCampaign()
	}
	sent := *e
	e.MarkBackground(in.key.Background) // first, because a derived device does not show a visit
	in.copyTimezone(e)
	if in.key.ParseUserAgent {
		in.agents.describe(e, in.userAgent(e))
	}
	if in.key.Public && !e.Forwarded() {
		e.SetDefaults(in.location)
	}
	if payload := e.JSON(); len(payload) <= rules.EventMax {
		return payload
	}
	return sent.JSON()
}

// copyTimezone applies the key's CopyTimezone. A value that rules cannot read, such as RudderStack's "GMT+0100",
// must not replace a zone from another device. Nor must UTC, which a browser reports to hide its zone.
func (in *intake) copyTimezone(e *sdkevent.Event) {
	if !in.key.CopyTimezone || sdkevent.TraitLock(in.key.ServerOnlyTraits).Covers(sdkevent.TimezoneTrait) {
		return
	}
	zone := e.Timezone()
	hidden := zone == "UTC" || zone == "Etc/UTC"
	if zone != "" && !hidden && in.zones.has(zone) {
		e.CopyTimezone(in.decoder.Placeholders().Has)
	}
}

// knownZones is safe for concurrent use.
type knownZones struct {
	mu    sync.Mutex
	zones audience.Zones
}

func (z *knownZones) has(name string) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.zones.Find(name) != nil
}

// country returns the two-letter code in a request's country header, or "". Proxies send XX or ZZ if they do not
// know the country, and Cloudflare sends T1 for Tor.
func (g *Gateway) country(r *http.Request) string {
	code := strings.ToUpper(r.Header.Get(g.cfg.CountryHeader))
	notLetter := func(r rune) bool { return r < 'A' || r > 'Z' }
	if len(code) != 2 || strings.ContainsFunc(code, notLetter) || code == "XX" || code == "ZZ" {
		return ""
	}
	return code
}
