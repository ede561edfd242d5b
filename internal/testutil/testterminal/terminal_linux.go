package testterminal

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/usher-audiences/usher/internal/testutil"
)

// Open returns both ends of a new terminal.
func Open(tb testing.TB) (ours, theirs *os.File) {
	tb.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	testutil.Must(tb, err)
	tb.Cleanup(func() { _ = ours.Close() })
	fd := int(ours.Fd())
	testutil.Must(tb, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	testutil.Must(tb, err)
	theirs, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	testutil.Must(tb, err)
	tb.Cleanup(func() { _ = theirs.Close() })
	return ours, theirs
}
