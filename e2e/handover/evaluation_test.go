package handover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
)

// buildOther builds usher with a later version of the rules' evaluation.
func buildOther(t *testing.T) string {
	t.Helper()
	path, err := program.BuildNextEvaluation("../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			t.Error(err)
		}
	})
	return path
}

// TestOtherEvaluation starts a build of another evaluation version beside running nodes. It is refused, and
// they are unaffected.
func TestOtherEvaluation(t *testing.T) {
	other := buildOther(t)
	refused := func(s *site, want string, args ...string) {
		t.Helper()
		p := program.Start(t, exec.Command(other, append(args, "--nats", s.servers.URL())...))
		if code := p.End(t); code != 1 || !strings.Contains(p.Err.String(), want) {
			t.Errorf("usher %s by another evaluation: exit code %d, want 1 and %q in:\n%s", args[0], code, want, p.Err)
		}
	}
	serve := []string{"serve", "--user", "usher", "--password", "usher", "--name", "other", "--http", ""}

	s := newSite(t)
	s.start("a")
	before := s.await(nil)
	l := s.load()
	l.warm()
	stop := l.flow()
	theirs := fmt.Sprintf("node \"a\" has %d;", rules.EvaluationVersion)
	refused(s, theirs, serve...)
	refused(s, fmt.Sprintf("the installation has evaluation %d,", level.Newest), "apply", s.folder, "--user", "operator", "--password", "operator")
	if after := s.await(nil); !slices.Equal(after, before) {
		t.Errorf("owners: got %v, want as before %v", after, before)
	}
	stop()
	l.settle()
	l.check()

	// Without any revision, only the running nodes show the installation's version.
	s = newSite(t)
	path, err := usher()
	if err != nil {
		t.Fatal(err)
	}
	a := program.StartNode(t, program.NodeConfig{Binary: path, NATS: s.servers.URL(), Flags: []string{"--name", "a", "--verbose"}})
	refused(s, theirs, serve...)
	if owners, _ := s.owners(); !slices.Equal(owners, before) {
		t.Errorf("owners: got %v, want a of all", owners)
	}
	if strings.Contains(a.Err.String(), "partition saved and released") {
		t.Errorf("partitions were handed over to it:\n%s", a.Err)
	}
}
