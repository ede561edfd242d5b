package main

import (
	"math"
	"os"
	"runtime/debug"
	"testing"
)

// TestServeLimitsMemory: a node stays within the machine's memory, or its
// container's, instead of letting the heap grow until the system ends it.
func TestServeLimitsMemory(t *testing.T) {
	if os.Getenv("GOMEMLIMIT") != "" {
		t.Setenv("GOMEMLIMIT", "")
	}
	serveForTest(t)
	if got := debug.SetMemoryLimit(-1); got == math.MaxInt64 || got <= 0 {
		t.Errorf("the limit of memory is %d", got)
	}
}
