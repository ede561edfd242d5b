package tuning

import (
	"runtime/debug"
)

// batchGCPercent saves a quarter of a simulation's time. Nearly everything that it allocates
// is either kept to the end or garbage at once.
const batchGCPercent = 400

// ForBatch trades memory for speed until restore is called, unless GOGC is set.
func ForBatch(getenv func(string) string) (restore func()) {
	if getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(batchGCPercent)
	return func() { debug.SetGCPercent(before) }
}
