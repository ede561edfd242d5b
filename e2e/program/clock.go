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

// clockSource is what package time is given in a program whose clock can be set: the
// seconds that it is ahead, in a file that is mapped into memory.
const clockSource = `
var clock = func() []byte {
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
}()

func clockAhead() (seconds int64) {
	for _, b := range clock {
		seconds = seconds<<8 | int64(b)
	}
	return seconds
}

`

// BuildWithClock is [Build] of a program whose clock is a [Clock]'s if it is started with
// that. Only what time it is differs: timers and durations go by the machine's. It compiles
// everything anew, the standard library as well, which takes minutes the first time.
func BuildWithClock(source string) (binary string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	in := filepath.Join(strings.TrimSpace(string(root)), "src", "time")
	const now, before = "\tsec, nsec, mono := runtimeNow()\n", "// for testing: whatever interrupts a sleep\n"
	return BuildEdited(source,
		Edit{File: filepath.Join(in, "time.go"), Old: now, New: now + "\tsec += clockAhead()\n"},
		Edit{File: filepath.Join(in, "sys_unix.go"), Old: before, New: clockSource + before})
}

// Clock is what programs take for the time that started with its [Clock.Variable].
type Clock struct{ path string }

// NewClock returns a clock that is right.
func NewClock(t testing.TB) *Clock {
	t.Helper()
	c := &Clock{path: filepath.Join(t.TempDir(), "clock")}
	c.Set(t, 0)
	return c
}

// Variable is for the environment of a program.
func (c *Clock) Variable() string { return "CLOCK=" + c.path }

// Set makes the clock so much ahead of the machine's, in whole seconds, or behind it. It is
// at once.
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
