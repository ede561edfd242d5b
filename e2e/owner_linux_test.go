package e2e_test

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestRunAsRootLosesNothing runs a service's node once as root, until its log begins a new file.
func TestRunAsRootLosesNothing(t *testing.T) {
	t.Parallel()
	s := newService(t)
	p := s.serve(t)
	url := p.AwaitReady(t).NATS
	mustRun(t, "apply", write(t, "audiences.yaml", audiencesText), "--nats", url)
	mustRun(t, "publish", "ann", `{"event": "Early"}`, "--nats", url)
	p.Stop(t)

	asRoot := serveAt(t, program.AnyPort, s.data)
	file := fillLogFile(t, asRoot)
	asRoot.Stop(t)
	owner := "root"
	if os.Geteuid() != 0 { // the test has only one user
		testutil.Must(t, os.Chmod(file, 0))
		owner = ""
	}
	before := fileSizes(t, s.data)
	p = s.serve(t)
	if code := p.End(t); code != 1 {
		t.Errorf("got exit code %d, want 1\n%s", code, p.Err)
	}
	p.Await(t, p.Err, `/jetstream/\S+: permission denied: it belongs to the user `+owner)
	if after := fileSizes(t, s.data); !maps.Equal(after, before) {
		t.Errorf("files after the refusal: got %v, want %v", after, before)
	}

	remedy := p.Await(t, p.Err, "run `(.*)`")[1]
	shell(t, remedy)
	p = s.serve(t)
	if got := mustRun(t, "timeline", "ann", "--nats", p.AwaitReady(t).NATS); !strings.Contains(got, "Early") {
		t.Errorf("after %s: got the timeline %q, want the event Early", remedy, got)
	}
}

// TestRestoreAsRootLetsTheServiceStart restores into the service's folder, and then backs that up, as the test's user.
func TestRestoreAsRootLetsTheServiceStart(t *testing.T) {
	t.Parallel()
	n, dir := serve(t, "--partitions", "1"), t.TempDir()
	mustRun(t, "publish", "ann", `{"event": "Early"}`, "--nats", n.url)
	mustRun(t, "backup", filepath.Join(dir, "first.zip"), "--nats", n.url)
	s := newService(t)
	mustRun(t, "restore", filepath.Join(dir, "first.zip"), "--data", s.data)
	mustRun(t, "backup", filepath.Join(dir, "second.zip"), "--stopped", s.data)
	if got := mustRun(t, "timeline", "ann", "--nats", s.serve(t).AwaitReady(t).NATS); !strings.Contains(got, "Early") {
		t.Errorf("got the timeline %q, want the event Early", got)
	}
}

func TestAnEmptyFolderThatIsDeniedNamesItsOwner(t *testing.T) {
	t.Parallel()
	s := newService(t)
	testutil.Must(t, os.Chown(s.data, os.Geteuid(), os.Getegid()))
	testutil.Must(t, os.Chmod(s.data, 0o555))
	p := s.serve(t)
	p.Await(t, p.Err, "/data: permission denied: it belongs to the user .*, and this process runs as .*: run `ch")
}

// service is a data directory, and a binary that its user may run.
type service struct{ binary, data string }

func newService(t *testing.T) service {
	t.Helper()
	dir := t.TempDir()
	s := service{binary: filepath.Join(dir, "usher"), data: filepath.Join(dir, "data")}
	shell(t, `chmod 755 "$1" "$1/.."; ln "$2" "$3" || cp "$2" "$3"; mkdir "$4"`, dir, usherBinary(t), s.binary, s.data)
	if os.Geteuid() == 0 {
		testutil.Must(t, os.Chown(s.data, 65532, 65532))
	}
	return s
}

func (s service) serve(t *testing.T) *program.Program {
	t.Helper()
	command := []string{s.binary, "serve", "--data", s.data, "--listen", program.AnyPort, "--http", "", "--partitions", "1"}
	if os.Geteuid() == 0 {
		command = append([]string{"chroot", "--userspec=65532:65532", "/"}, command...)
	}
	return program.Start(t, exec.Command(command[0], command[1:]...))
}

// fillLogFile publishes until the log has a second file, and returns its path.
func fillLogFile(t *testing.T, n *node) string {
	t.Helper()
	file := filepath.Join(n.data, "jetstream", "$G", "streams", "LOG_0", "msgs", "2.blk")
	ctx, c := limited(t), connect(t, n.url)
	event := usher.Event{Event: "Large", UserID: "bob", Properties: map[string]any{"text": strings.Repeat("x", 30_000)}}
	for {
		if _, err := os.Stat(file); err == nil {
			return file
		}
		testutil.Must(t, c.Publish(ctx, event))
	}
}

func fileSizes(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	sizes := make(map[string]int64)
	testutil.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			sizes[path] = info.Size()
		}
		return err
	}))
	return sizes
}
