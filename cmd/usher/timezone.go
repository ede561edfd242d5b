package main

import (
	"os"
	"strings"
	"time"
	_ "time/tzdata" // TZ works without zone files, as in the container image
)

// useTimeZone applies TZ. A dependency may have read the local zone during initialization,
// before the embedded zone data was registered, which leaves it at UTC.
func useTimeZone() {
	name := strings.TrimPrefix(os.Getenv("TZ"), ":")
	if zone, err := time.LoadLocation(name); name != "" && err == nil {
		time.Local = zone
	}
}
