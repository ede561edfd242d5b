package e2e_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
)

// image is a container image's file system and command.
type image struct {
	root       string
	entrypoint []string
	cmd        []string
}

// layOut builds an image's file system by following the last stage of deploy/Dockerfile.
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
	_, last, _ := strings.Cut(string(text), "FROM scratch\n")
	for line := range strings.Lines(last) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch instruction {
		case "COPY":
			words := slices.DeleteFunc(strings.Fields(rest), func(w string) bool { return strings.HasPrefix(w, "--") })
			i.copy(t, words[0], words[1], binary)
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

// link adds the libraries that the program needs here. Under make it needs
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

// copy runs one COPY instruction, for the program or a folder of the build stage.
func (i *image) copy(t *testing.T, from, to, binary string) {
	t.Helper()
	place := filepath.Join(i.root, to)
	var err error
	switch from {
	case "/out/usher":
		err = os.MkdirAll(filepath.Dir(place), 0o755)
		if err == nil {
			err = os.Link(binary, place)
		}
		if err != nil {
			err = exec.Command("cp", binary, place).Run()
		}
	case "/out/data", "/out/tmp":
		err = os.MkdirAll(place, 0o755)
		if err == nil && os.Geteuid() == 0 {
			err = os.Chown(place, 65532, 65532)
		}
	case "/etc/ssl/certs/ca-certificates.crt": // the test does not need it
	default:
		t.Fatalf("the Dockerfile copies %s: say here what that is", from)
	}
	if err != nil {
		t.Fatal(err)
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

// TestImage runs the image as a new user would: unchanged, in a time zone, with a sync and the demo.
func TestImage(t *testing.T) {
	t.Parallel()
	i := layOut(t)
	args := strings.Join(i.cmd, "\n")
	for _, port := range []string{"0.0.0.0:4222", "0.0.0.0:8081"} { // the default ports may be in use
		if !strings.Contains(args, port) {
			t.Fatalf("the image's command does not listen on %s: %q", port, i.cmd)
		}
		_, free, _ := strings.Cut(testnet.FreeAddress(t), ":")
		args = strings.Replace(args, port, "0.0.0.0:"+free, 1)
	}
	p := i.run(t, strings.Split(args, "\n")...)
	address := p.Await(t, p.Err, `"nats":"nats://[^"]*:(\d+)"`)[1]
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
