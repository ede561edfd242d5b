//go:build platforms && linux

package platforms

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

// repository is the root of the clone under test.
const repository = "../.."

// outputDelayMax is how long a script's background processes may hold its output open after it has ended.
const outputDelayMax = 5 * time.Second

// cgroupLayout selects the cgroup trees that a box shows.
type cgroupLayout string

const (
	machineCgroups cgroupLayout = "machine" // those that have the machine's controllers, for memory limits
	unifiedCgroups cgroupLayout = "unified" // only cgroup v2, which systemd needs
)

// box is a throwaway host. box.sh describes its folders.
type box struct {
	dir   string
	share string // the box's /share, as the test sees it; /share/bin is on the box's PATH
}

// startBox starts a box, which ends with the test.
func startBox(t testing.TB, cgroups cgroupLayout) *box {
	t.Helper()
	lab, err := filepath.Abs(cmp.Or(os.Getenv("PLATFORMS_LAB"), repository+"/bin/_platforms"))
	testutil.Must(t, err)
	if _, err := os.Stat(filepath.Join(lab, "ready")); err != nil {
		t.Fatalf("the base is not installed; run this test with make, as root: %v", err)
	}
	dir, err := os.MkdirTemp(lab, "usher-box-")
	testutil.Must(t, err)

	var stderr strings.Builder
	cmd := exec.Command("./box.sh", "start", dir, filepath.Join(lab, "root"), string(cgroups))
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it must outlive an interrupted test, to clean up
	lifeline, err := cmd.StdinPipe()
	testutil.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() {
		if err := errors.Join(lifeline.Close(), cmd.Wait()); err != nil {
			t.Errorf("box.sh: %v\n%s", err, &stderr)
		}
	})
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatalf("the box did not start: %v", err)
	}
	return &box{dir: dir, share: filepath.Join(dir, "share")}
}

// command returns the command that runs a bash script in the box, as root. The script ends at its first failure.
func (b *box) command(script string) *exec.Cmd {
	cmd := exec.Command("./box.sh", "run", b.dir, "bash", "-euo", "pipefail", "-c", script)
	cmd.WaitDelay = outputDelayMax
	return cmd
}

// try runs a script, and returns its standard output and error together. The error includes them.
func (b *box) try(script string) (string, error) {
	return output(b.command(script), script)
}

// run runs a script that must succeed, and returns its standard output and error together.
func (b *box) run(t testing.TB, script string) string {
	t.Helper()
	out, err := b.try(script)
	testutil.Must(t, err)
	return out
}

// await repeats a script until it succeeds, and returns that output.
func (b *box) await(t testing.TB, script string) (out string) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		out, err = b.try(script)
		return err
	})
	return out
}

// put copies a file or a folder of the machine to a path below the box's /share.
func (b *box) put(t testing.TB, from, to string) {
	t.Helper()
	to = filepath.Join(b.share, to)
	testutil.Must(t, os.MkdirAll(filepath.Dir(to), 0o755))
	// cp writes the file, because one that this process had open could leak into a child, and then not be run.
	_, err := output(exec.Command("cp", "--recursive", "--dereference", "--no-target-directory", from, to), "cp")
	testutil.Must(t, err)
}

// output runs a command for at most [testutil.Timeout]. Its error begins with the label, and ends with the output.
func output(cmd *exec.Cmd, label string) (string, error) {
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return "", err
	}
	timer := time.AfterFunc(testutil.Timeout, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	if err := cmd.Wait(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return out.String(), fmt.Errorf("%s: %w\n%s", label, err, &out)
	}
	return out.String(), nil
}

func TestBoxIsIsolatedAndLeavesNothing(t *testing.T) {
	t.Parallel()
	for _, layout := range []cgroupLayout{machineCgroups, unifiedCgroups} {
		var made []string
		t.Run(string(layout), func(t *testing.T) {
			b := startBox(t, layout)
			cgroups, err := os.ReadFile(filepath.Join(b.dir, "cgroups"))
			testutil.Must(t, err)
			made = append(strings.Fields(string(cgroups)), b.dir)
			if routes := b.run(t, "ip route; ip -6 route show default"); routes != "" {
				t.Errorf("got the routes %q, want none", routes)
			}
			b.run(t, "findmnt --noheadings --options ro /proc/sys; findmnt --noheadings --options ro /sys")
			b.run(t, "sleep infinity >/dev/null 2>&1 &") // its cgroup is busy unless it ends with the box
		})
		for _, path := range made {
			if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s after the box ended: got %v, want it removed", path, err)
			}
		}
	}
}
