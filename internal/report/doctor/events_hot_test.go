package doctor_test

import "testing"

func TestHotIDIsNamed(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{audience: browsing, when: {event: Viewed, within: 1d}}`)
	send := func(n int, id string) { s.send(n, id, `"event":"Pinged","userId":"`+id+`"`) }
	send(700, "earlier-#") // most of the sample, as the other logs are on an old site

	t.Run("a few events are not enough", func(t *testing.T) {
		send(299, "uptime-check")
		wantFindings(t, s.warnings())
	})
	t.Run("it is compared with the events of its time", func(t *testing.T) {
		send(1, "uptime-check")
		send(10, "u#")
		wantFindings(t, s.warnings(), `warning events volume: the id "uptime-check" has sent 300 of the 310 events*placeholders --add`)
	})
	t.Run("a small share is fine, and a placeholder has its own check", func(t *testing.T) {
		send(600, "undefined")
		wantFindings(t, s.warnings())
	})
}
