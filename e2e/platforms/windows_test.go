//go:build platforms && linux

package platforms

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// inWine precedes each script. Its folder has a space in its name, as many on Windows do.
const inWine = `export WINEPREFIX=/state/wine WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml= XDG_RUNTIME_DIR=/run
mkdir -p "$WINEPREFIX/drive_c/My Usher"; cd "$WINEPREFIX/drive_c/My Usher"
`

// wine is a box in which the command usher runs usher.exe.
type wine struct{ box *box }

func startWine(t *testing.T) wine {
	t.Helper()
	w := wine{startBox(t, machineCgroups)}
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", filepath.Join(w.box.share, "usher.exe"), repository+"/cmd/usher")
	build.Env = append(os.Environ(), "GOOS=windows", "GOARCH=amd64")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	// A shell's background job would ignore Ctrl-C.
	const command = "#!/bin/sh\nexec env --default-signal=INT wine /share/usher.exe \"$@\"\n"
	testutil.Must(t, os.WriteFile(filepath.Join(w.box.share, "usher.sh"), []byte(command), 0o600))
	// Wine's services stay, so that they inherit no later command's output.
	w.run(t, "install /share/usher.sh /usr/local/bin/usher; { wineserver --persistent; wineboot --init; } >/state/wine.log 2>&1")
	return w
}

func (w wine) run(t testing.TB, script string) string {
	t.Helper()
	return w.box.run(t, inWine+script)
}

func (w wine) await(t testing.TB, script string) string {
	t.Helper()
	return w.box.await(t, inWine+script)
}

// serve starts the README's node, and waits until it is ready.
func (w wine) serve(t *testing.T) {
	t.Helper()
	w.run(t, quickStartCommand(t, "usher serve")+" >serve.log 2>&1 & echo $! >serve.pid")
	w.await(t, "cat serve.log; grep 'usher is ready' serve.log")
}

// stop sends the node a signal, and returns its log once it has ended. Wine makes SIGINT a Ctrl-C.
func (w wine) stop(t *testing.T, signal string) string {
	t.Helper()
	w.run(t, "kill -"+signal+" $(cat serve.pid)")
	return w.await(t, "[[ ! -e /proc/$(cat serve.pid) ]]; cat serve.log")
}

func (w wine) stopCleanly(t *testing.T) {
	t.Helper()
	if log := w.stop(t, "INT"); !strings.Contains(log, "msg=stopped") || strings.Contains(log, "ERROR") {
		t.Errorf("got the log\n%swant an orderly stop without an error", log)
	}
}

func TestWindows(t *testing.T) {
	w := startWine(t)
	w.serve(t)
	followQuickStart(t, w)
	w.run(t, manualBlock(t, "docs/backup.md", "usher backup"))
	w.stopCleanly(t)

	w.serve(t)
	addMember(t, w, "u_43")
	w.stop(t, "KILL")
	w.serve(t)
	awaitMembers(t, w, "u_42", "u_43")
	w.stopCleanly(t)

	w.run(t, "mv usher-data before; usher restore monday.zip --data ./usher-data")
	w.serve(t)
	addMember(t, w, "u_44")
	awaitMembers(t, w, "u_42", "u_44")
	w.stopCleanly(t)
}
