package program

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// clockSource is added to package main in a program with a settable clock. It reads the clock's offset in
// seconds from a memory-mapped file.
const clockSource = `package main

import (
	"sync"
	"syscall"
	_ "unsafe"
)

var (
	clockOnce sync.Once // other packages read the time before this one is initialized
	clockPage []byte
)

func mapClock() []byte {
	path, ok := syscall.Getenv("CLOCK")
	if !ok {
		return nil
	}
	fd, err := syscall.Open(path, syscall.O_RDONLY, 0)
	if err != nil {
		panic("CLOCK: " + err.Error())
	}
	page, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic("CLOCK: " + err.Error())
	}
	return page
}

//go:linkname clockAhead
func clockAhead() (seconds int64) {
	clockOnce.Do(func() { clockPage = mapClock() })
	for _, b := range clockPage {
		seconds = seconds<<8 | int64(b)
	}
	return seconds
}
`

// BuildWithClock is [BuildEdited] for a program whose wall clock a [Clock] can shift. Timers and durations still
// use the machine's clock. source must be a directory.
func BuildWithClock(source string, edits ...Edit) (binary string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	in := filepath.Join(strings.TrimSpace(string(root)), "src", "time")
	const now = "\tsec, nsec, mono := runtimeNow()"
	const declaration = "package time\nimport _ \"unsafe\"\n//go:linkname clockAhead main.clockAhead\nfunc clockAhead() int64\n"
	return buildRelinked(source, append(edits, Edit{File: filepath.Join(source, "shifted_clock.go"), New: clockSource}), "time",
		Edit{File: filepath.Join(in, "time.go"), Old: now, New: now + "; sec += clockAhead()"},
		Edit{File: filepath.Join(in, "zz_clock.go"), New: declaration})
}

// LastingNodeRecords is an edit of the repository at root for tests that skip time. A skip has no heartbeats, so a
// server that checks for expired messages before the next one would delete a live node's record.
func LastingNodeRecords(root string) Edit {
	return Edit{File: root + "/cluster/nats_join.go", Old: "recordTTLMin = 5 * time.Minute", New: "recordTTLMin = 365 * 24 * time.Hour"}
}

// Clock shifts the wall clock of the programs that are started with its [Clock.Variable].
type Clock struct{ path string }

// NewClock returns a clock without an offset.
func NewClock(t testing.TB) *Clock {
	t.Helper()
	c := &Clock{path: filepath.Join(t.TempDir(), "clock")}
	c.Set(t, 0)
	return c
}

// Variable returns the environment variable that gives a program this clock.
func (c *Clock) Variable() string { return "CLOCK=" + c.path }

// Set sets the clock's offset from the machine's, in whole seconds. It may be negative, and applies at once.
func (c *Clock) Set(t testing.TB, ahead time.Duration) {
	t.Helper()
	f, err := os.OpenFile(c.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(ahead/time.Second)), 0)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}
