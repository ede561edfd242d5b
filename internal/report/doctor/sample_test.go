package doctor_test

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/report/doctor"
)

func TestChecksShareOneSample(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{audience: cart, when: {event: Added, within: 1d}}`)
	wantFindings(t, s.affecting("cart")) // which fills the site's cache
	s.send(25, "everybody", `"type":"identify","userId":"everybody","anonymousId":"device-#"`)
	cfg := bus.Config{URL: s.URL()}
	aboutIDs := func(all []bus.Finding) []bus.Finding {
		return slices.DeleteFunc(all, func(f bus.Finding) bool {
			return (f.Check != "identity" && f.Check != "events") || f.About == "forget-anonymous"
		})
	}
	const devices = `warning events ids: the user id "everybody" comes from 25 devices`

	t.Run("one fault has one finding", func(t *testing.T) {
		wantFindings(t, aboutIDs(s.site.ExamineAll(t.Context(), cfg, s.Destinations())), devices)
	})
	t.Run("the engine alone keeps its check", func(t *testing.T) {
		wantFindings(t, aboutIDs(bus.Examine(t.Context(), cfg)), `warning identity links*"everybody" (25 ids)`)
	})
	t.Run("another fault keeps its finding", func(t *testing.T) {
		s.send(21, "u#", `"type":"identify","userId":"u#","anonymousId":"kiosk"`)
		got := aboutIDs(doctor.Examine(t.Context(), cfg, s.Control().Kinds()))
		wantFindings(t, got, `warning identity links*updates: "kiosk" (21 ids) ->`, devices)
	})
}
