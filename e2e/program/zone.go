package program

import (
	"fmt"
	"time"
)

// ZoneAtHour returns the name of a time zone whose clock now shows an hour. A test on the real clock puts a user into
// the day or the night with it.
func ZoneAtHour(hour int) string {
	const day = 24
	ahead := (hour - time.Now().UTC().Hour() + day) % day
	if ahead > day/2 {
		ahead -= day
	}
	if ahead == 0 {
		return "Etc/GMT"
	}
	return fmt.Sprintf("Etc/GMT%+d", -ahead) // these names have the opposite sign
}
