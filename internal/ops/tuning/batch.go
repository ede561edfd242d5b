package tuning

import (
	"runtime"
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

// heapFloor is added to the live heap. It is never written, so it is not resident itself.
const heapFloor = 32 << 20

// ForProducer makes collections rarer until restore is called, unless GOGC or GOMEMLIMIT is set.
// A producer keeps almost nothing, so it would otherwise collect every few thousand events.
// Unlike a higher GOGC, a floor does not multiply the memory of large requests.
func ForProducer(getenv func(string) string) (restore func()) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	floor := make([]byte, heapFloor)
	return func() { runtime.KeepAlive(floor) }
}
