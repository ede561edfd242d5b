//go:build platforms && linux

package platforms

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// engine runs scripts in a copy of the repository, with a Docker engine and with usher on the PATH.
type engine struct {
	// name replaces "usher" in the names of the manual's image, volumes and Compose project, so that the test
	// touches none that the engine already has.
	name string
	// command returns the command for a script.
	command func(script string) *exec.Cmd
	// compiles is set with the real base images. A build then takes minutes, so a script has no time limit.
	compiles bool
	prelude  string // runs before each script
}

// startEngine uses the engine that PLATFORMS_DOCKER names, or else starts one in a box.
func startEngine(t *testing.T) *engine {
	t.Helper()
	binary, err := program.Build(repository + "/cmd/usher")
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(filepath.Dir(binary))) })
	e := &engine{name: "usher-test-" + strings.ToLower(rand.Text()[:8])}
	if host := os.Getenv("PLATFORMS_DOCKER"); host != "" {
		e.useExisting(t, host, binary)
	} else {
		e.startInBox(t, binary)
	}
	return e
}

func (e *engine) startInBox(t *testing.T, binary string) {
	t.Helper()
	t.Log("the base images are stand-ins: e2e/platforms/doc.go says how they differ")
	server, err := servers.Binary()
	testutil.Must(t, err)
	b := startBox(t, machineCgroups)
	b.put(t, binary, "bin/usher")
	b.put(t, server, "bin/nats-server")
	copyRepository(t, filepath.Join(b.share, "clone"))
	e.command = func(script string) *exec.Cmd { return b.command("cd /share/clone\n" + script) }
	b.run(t, "dockerd --data-root /state/docker --ip-masq=false >/state/dockerd.log 2>&1 &")
	b.await(t, "docker version || { tail /state/dockerd.log; false; }")
	e.run(t, "e2e/platforms/standins.sh")
}

func (e *engine) useExisting(t *testing.T, host, binary string) {
	t.Helper()
	clone := t.TempDir()
	copyRepository(t, clone)
	e.compiles = true
	e.command = func(script string) *exec.Cmd {
		cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
		cmd.Dir, cmd.WaitDelay = clone, outputDelayMax
		cmd.Env = []string{"DOCKER_HOST=" + host, "HOME=" + os.Getenv("HOME"), "PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH")}
		return cmd
	}
	t.Cleanup(func() {
		e.run(t, `
			docker ps --all --quiet --filter "name=$NAME" | xargs -r docker rm --force --volumes
			docker ps --all --quiet --filter "volume=$NAME-data" | xargs -r docker rm --force --volumes
			docker volume ls --quiet --filter "name=$NAME" | xargs -r docker volume rm
			docker network ls --quiet --filter "name=$NAME" | xargs -r docker network rm
			docker image ls --format '{{.Repository}}' "$NAME*" | xargs -r docker image rm`)
	})
}

// copyRepository leaves out what git ignores, such as the caller's own deploy/.env.
func copyRepository(t *testing.T, to string) {
	t.Helper()
	const script = `mkdir -p "$1"
		git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$1"`
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script, "bash", to)
	cmd.Dir = repository
	_, err := output(cmd, script)
	testutil.Must(t, err)
}

// with returns the engine with a line that precedes each script.
func (e *engine) with(line string) *engine {
	extended := *e
	extended.prelude += line + "\n"
	return &extended
}

// try runs a script, in which $NAME is the engine's name, and `compose` is short for the manual's command.
func (e *engine) try(script string) (string, error) {
	renamed := strings.NewReplacer(
		"-t usher ", "-t $NAME ", "usher-data:/data usher", "$NAME-data:/data $NAME", "=usher_restored", "=$NAME-restored",
	).Replace(script)
	cmd := e.command("export NAME=" + e.name + " COMPOSE_PROJECT_NAME=" + e.name + "\n" +
		`compose() { docker compose -f deploy/compose.yaml "$@"; }` + "\n" + e.prelude + renamed)
	if !e.compiles {
		return output(cmd, script)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

// run runs a script that must succeed.
func (e *engine) run(t testing.TB, script string) string {
	t.Helper()
	out, err := e.try(script)
	testutil.Must(t, err)
	return out
}

// await repeats a script until it succeeds.
func (e *engine) await(t testing.TB, script string) (out string) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		out, err = e.try(script)
		return err
	})
	return out
}

// expect runs a script that must succeed, and print each of the texts.
func (e *engine) expect(t *testing.T, script string, want ...string) {
	t.Helper()
	wantTexts(t, script, e.run(t, script), want)
}

// refuse runs a script that must fail, and print each of the texts.
func (e *engine) refuse(t *testing.T, script string, want ...string) {
	t.Helper()
	out, err := e.try(script)
	if err == nil {
		t.Errorf("%s: succeeded, want a failure\n%s", script, out)
	}
	wantTexts(t, script, out, want)
}

func wantTexts(t *testing.T, script, got string, want []string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%s: got no %q in:\n%s", script, text, got)
		}
	}
}
