package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/source/extsort"
)

// image is a container image's file system and command.
type image struct {
	root       string
	entrypoint []string
	cmd        []string
	volumes    []string
}

// layOut builds an image's file system by following deploy/Dockerfile.
func layOut(t *testing.T) *image {
	t.Helper()
	text, err := os.ReadFile("../deploy/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	i := &image{root: t.TempDir()}
	first, last, _ := strings.Cut(string(text), "FROM scratch\n")
	stage := t.TempDir()
	for _, mkdir := range regexp.MustCompile(`mkdir [^\\\n&]+`).FindAllString(first, -1) {
		shell(t, `mkdir -p "$1/out" && `+strings.ReplaceAll(mkdir, " /out", ` "$1"/out`), stage)
	}
	for line := range strings.Lines(last) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch instruction {
		case "COPY":
			i.copy(t, strings.Fields(rest), stage, binary)
		case "VOLUME":
			i.volumes = append(i.volumes, rest)
		case "ENTRYPOINT":
			err = json.Unmarshal([]byte(rest), &i.entrypoint)
		case "CMD":
			err = json.Unmarshal([]byte(rest), &i.cmd)
		}
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	i.link(t, binary)
	return i
}

// link adds the libraries that the program needs here. In `make stage-e2e` it needs
// none, like the image's.
func (i *image) link(t *testing.T, binary string) {
	t.Helper()
	listed, err := exec.Command("ldd", binary).CombinedOutput()
	if err != nil {
		return // it needs none
	}
	for _, found := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(string(listed), -1) {
		place := filepath.Join(i.root, found[1])
		if err := os.MkdirAll(filepath.Dir(place), 0o755); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("cp", "-L", found[1], place).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// shell runs a script with the build stage's umask.
func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", "umask 022; " + script, "sh"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// copy runs one COPY instruction, for the program or a folder of the build stage. As in Docker, it copies
// a folder's contents with their modes, but not the folder's own mode.
func (i *image) copy(t *testing.T, words []string, stage, binary string) {
	t.Helper()
	from, place := words[len(words)-2], filepath.Join(i.root, words[len(words)-1])
	switch from {
	case "/out/usher":
		shell(t, `mkdir -p "$(dirname "$2")"; ln "$1" "$2" || cp "$1" "$2"`, binary, place)
	case "/etc/ssl/certs/ca-certificates.crt": // the test does not need it
	default:
		shell(t, `mkdir -p "$2"; find "$1" -mindepth 1 -maxdepth 1 -exec cp -a {} "$2" ';'`, stage+from, place)
		if slices.Contains(words, "--chown=65532:65532") && os.Geteuid() == 0 {
			shell(t, `chown -R 65532:65532 "$1"`, place)
		}
	}
}

// confine leaves the image's user only the write access of a read-only root with volumes and a tmpfs. It uses
// ownership, because mounting needs privileges that a container lacks. runc gives a tmpfs to root, with
// the mode of the folder below it unless an option sets one.
func (i *image) confine(t *testing.T, tmpfs string) {
	t.Helper()
	folder, options, _ := strings.Cut(tmpfs, ":")
	entries, err := os.ReadDir(i.root)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := "/" + entry.Name()
		if slices.Contains(i.volumes, name) {
			continue
		}
		if os.Geteuid() == 0 {
			shell(t, `find "$1" -type d -exec chown 0:0 {} +`, i.root+name)
		}
		if name != folder {
			shell(t, `find "$1" -type d -exec chmod go-w {} +`, i.root+name)
		} else if mode := regexp.MustCompile(`mode=(\d+)`).FindStringSubmatch(options); mode != nil {
			shell(t, `chmod "$2" "$1"`, i.root+name, mode[1])
		}
	}
}

// run runs the image as a container would, but on the host's network.
func (i *image) run(t *testing.T, args ...string) *program.Program {
	t.Helper()
	for folder := i.root; folder != filepath.Clean(os.TempDir()); folder = filepath.Dir(folder) {
		if err := os.Chmod(folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	command := []string{"chroot", "--userspec=65532:65532", i.root}
	if os.Geteuid() != 0 {
		command = []string{"unshare", "--map-root-user", "chroot", i.root}
	}
	// A container has nothing of this environment.
	command = slices.Concat([]string{"env", "-i", "PATH=" + os.Getenv("PATH"), "TZ=Asia/Kolkata"}, command, i.entrypoint, args)
	return program.Start(t, exec.Command(command[0], command[1:]...))
}

// serve runs the image's command on free ports, and returns the port of NATS.
func (i *image) serve(t *testing.T, host string, more ...string) (*program.Program, string) {
	t.Helper()
	args := strings.Join(i.cmd, "\n")
	for _, port := range []string{"0.0.0.0:4222", "0.0.0.0:8081"} { // the default ports may be in use
		if !strings.Contains(args, port) {
			t.Fatalf("the image's command does not listen on %s: %q", port, i.cmd)
		}
		_, free, _ := strings.Cut(testnet.FreeAddress(t), ":")
		args = strings.Replace(args, port, host+":"+free, 1)
	}
	p := i.run(t, append(strings.Split(args, "\n"), more...)...)
	return p, p.Await(t, p.Err, `"nats":"nats://[^"]*:(\d+)"`)[1]
}

// TestImageWithReadOnlyRoot runs a stored sync that needs a temporary file, with the tmpfs of the Compose file
// and with that of "docker run --read-only --tmpfs /tmp".
func TestImageWithReadOnlyRoot(t *testing.T) {
	t.Parallel()
	compose, err := os.ReadFile("../deploy/compose.yaml")
	mount := regexp.MustCompile(`tmpfs: \["?([^"\]]+)`).FindSubmatch(compose)
	if mount == nil {
		t.Fatalf("the Compose file has no tmpfs (%v)", err)
	}
	rows := []byte("id,note,v\n")
	for v := 0; len(rows) < extsort.Memory+1<<20; v++ {
		rows = fmt.Appendf(rows, "u1,%s,%d\n", strings.Repeat("x", 30_000), v)
	}
	for _, tmpfs := range []string{string(mount[1]), "/tmp"} {
		i := layOut(t)
		shell(t, `mkdir "$1"; echo '{sync: crm, directory: exports, path: users.csv, key: id, cursor: v}' >"$1/crm.yaml"`, i.root+"/exports")
		if err := os.WriteFile(i.root+"/exports/users.csv", rows, 0o644); err != nil {
			t.Fatal(err)
		}
		i.confine(t, tmpfs)
		p, port := i.serve(t, "127.0.0.1", "--partitions", "1", "--sync-directory", "exports=/exports")
		mustRun(t, "apply", i.root+"/exports/crm.yaml", "--nats", "nats://127.0.0.1:"+port)
		if out := mustRun(t, "syncs", "run", "crm", "--nats", "nats://127.0.0.1:"+port); !strings.Contains(out, " 1 updated") {
			t.Errorf("tmpfs %s: %s", tmpfs, out)
		}
		p.Kill(t)
	}
}

// TestImage runs the image as a new user would: unchanged, in a time zone, with a sync and the demo.
func TestImage(t *testing.T) {
	t.Parallel()
	i := layOut(t)
	p, address := i.serve(t, "0.0.0.0")
	if out := mustRun(t, "status", "--nats", "nats://127.0.0.1:"+address); !strings.Contains(out, "1 node: ready") {
		t.Errorf("status:\n%s", out)
	}
	p.Await(t, p.Err, `"time":"[^"]*\+05:30"`)
	if err := os.WriteFile(filepath.Join(i.root, "users.csv"), []byte("id,plan\nu1,pro\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if sync := i.run(t, "sync", "users.csv", "--key", "id", "--nats", "nats://127.0.0.1:"+address); sync.End(t) != 0 {
		t.Errorf("sync:\n%s%s", sync.Out, sync.Err)
	}
	p.Kill(t)

	demo := i.run(t, "demo", "--for", "3s")
	if code := demo.End(t); code != 0 || !regexp.MustCompile(`entered`).MatchString(demo.Out.String()) {
		t.Errorf("the demo: exit code %d\n%s%s", code, demo.Out, demo.Err)
	}
}
