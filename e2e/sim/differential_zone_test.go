package sim

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const zoneRules = `
- {audience: tokyo, when: {trait: timezone, eq: Asia/Tokyo}}
- {audience: unknown, when: {trait: timezone, exists: false}}
- {audience: moved, when: {changed: timezone, within: 1h}}
- audience: cart
  when: {any: [{event: View, within: 2h}, {trait: vip, eq: true}]}
  enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone}}
  cooldown: 20m
  carry: {zone: {trait: timezone}}
- {audience: reader, when: {audience: cart}}
- {audience: mail, follow: true, when: {audience: cart}}
- {audience: later, follow: true, when: {audience: mail}, hold_for: 30m}
- audience: announced
  follow: true
  when: {all: [{audience: cart}, {trait: vip, exists: true}]}
  schedule: {start: 2020-01-01, announce: true}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}
- {cap: few, audiences: [mail, later], max_entries: {count: 2, within: 3h}}
`

// Pages, servers and first syncs send zones and blanks, before and after the installation is finalized.
func TestDifferentialZones(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("rules.yaml", []byte(zoneRules))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	const hour = 60 * 60 * 1000
	first, last := valueCases()
	for seed := uint64(first); seed < uint64(last); seed++ {
		source := generate.New(seed, 1)
		c := newFinalizedCase(level.Previous, winter+source.Int64N(24*hour))
		for revision := range uint64(2) {
			c.change(source, revision+1, versioned)
			for range source.IntN(20) {
				c.add(source, drawZoneMessage(source, c.now, seed%2 == 0))
				c.now += source.Int64N(hour)
			}
		}
		c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")}) // fires the other key's deadlines
		diffs, _, err := c.compare(seed)
		if err == nil && len(diffs) == 0 {
			apart, apartErr := c.comparePartitioned(seed)
			diffs, err = apart.diffs, apartErr
		}
		if err != nil || len(diffs) > 0 {
			t.Fatalf("case %d: %v\n%s\n%v", seed, err, lines(diffs), c)
		}
	}
}

// drawZoneMessage draws either sign-ins or imports, because the auditor does not follow imports through merges.
func drawZoneMessage(source *generate.Source, now int64, signIns bool) audit.Message {
	oneOf := func(texts ...string) string { return texts[source.IntN(len(texts))] }
	const user, public = `"userId":"ann"`, `,"origin":"public"`
	sender := user + oneOf("", public, `,"imported":true`)
	if signIns {
		sender = oneOf(user, `"anonymousId":"device"`) + oneOf("", public)
	}
	switch n := source.IntN(10); {
	case n < 2:
		return audit.Message{Kind: subject.KindEvents, Payload: fmt.Appendf(nil, `{%s,"event":"View"}`, sender)}
	case n < 4 && signIns:
		call := fmt.Appendf(nil, `{%s,"type":"identify","anonymousId":"device"}`, user+oneOf("", public))
		return audit.Message{Kind: subject.KindEvents, Payload: call}
	case n > 7:
		sender += fmt.Sprintf(`,"timestamp":%d`, now-source.Int64N(3*60*60*1000))
	}
	zone := oneOf(`"Asia/Tokyo"`, `"Asia/Tokyo"`, `"America/Denver"`, `null`, `""`)
	vip := oneOf("", "", `,"vip":true`, `,"vip":false`)
	return audit.Message{Kind: subject.KindTraits, Payload: fmt.Appendf(nil, `{%s,"traits":{"timezone":%s%s}}`, sender, zone, vip)}
}
