package doctor_test

import (
	"fmt"
	"testing"
	"time"
)

func TestSharedDelayIsReported(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {audience: cart, when: {event: Added}}
- {audience: recent, when: {event: Added, within: 10m}}
- {audience: weekly, when: {event: [Added, Delivered, Paid], within: 7d}}`)
	send := func(n int, id, event string, delay time.Duration) {
		at := time.Now().Add(-delay).Format(time.RFC3339)
		s.send(n, id, fmt.Sprintf(`"event":%q,"userId":%q,"timestamp":%q`, event, id, at))
	}
	const late = `warning events timestamps: the "Added" events of 40 ids*about 1h* late*affects*cart*recent ->`

	t.Run("offline phones and imports are fine", func(t *testing.T) {
		send(100, "one-phone", "Opened", time.Hour)
		send(20, "offline-#", "Viewed", time.Hour)
		send(30, "online-#", "Viewed", 0)
		send(30, "old-#", "Signed Up", 48*time.Hour)
		for hours := range 24 {
			send(10, fmt.Sprint("yesterday-#-", hours), "Searched", time.Duration(hours)*time.Hour)
		}
		wantFindings(t, s.warnings())
	})
	t.Run("a batch that harms no definition is a note", func(t *testing.T) {
		send(20, "u#", "Delivered", 6*time.Hour)
		wantFindings(t, s.warnings(), `note events timestamps: the "Delivered" events of 20 ids arrive about 6h`)
	})
	t.Run("late, or west of UTC", func(t *testing.T) {
		send(40, "u#", "Added", time.Hour)
		wantFindings(t, s.warnings(), late)
	})
	t.Run("east of UTC", func(t *testing.T) {
		send(20, "u#", "Paid", -2*time.Hour)
		wantFindings(t, s.warnings(), late, `warning events timestamps: the "Paid" events*ahead*affects*weekly ->`)
	})
	t.Run("a session's properties need timely events", func(t *testing.T) {
		s.apply(`{audience: lingering, when: {session: duration, gte: 5m}}`)
		wantFindings(t, s.affecting("lingering"))
		send(500, "u#", "Scrolled", time.Hour)
		wantFindings(t, s.warnings(), ` late*lingering`, `ahead`)
	})
}

func TestDelayedCallWithoutANameHasItsType(t *testing.T) {
	t.Parallel()
	s := startShop(t, `{audience: cart, when: {event: Added}}`)
	s.send(40, "u#", fmt.Sprintf(`"type":"identify","userId":"u#","timestamp":%q`, time.Now().Add(-time.Hour).Format(time.RFC3339)))
	wantFindings(t, s.warnings(), `events timestamps: the "identify" events of 40 ids`)
}
