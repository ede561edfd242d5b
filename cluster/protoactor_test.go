package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
)

func TestWarningsOnly(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	l := slog.New(warnHandler{slog.NewTextHandler(&b, nil)}).With("lib", "actors").WithGroup("g")
	l.Info("quiet")
	l.Warn("loud", "n", 1)
	if got := b.String(); strings.Contains(got, "quiet") || !strings.Contains(got, "loud lib=actors g.n=1") {
		t.Errorf("log: got %q, want the warning only", got)
	}
}

func TestCompactRegistryKeepsTheSystemsProcesses(t *testing.T) {
	t.Parallel()
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
	defer system.Shutdown()
	compactRegistry(system.ProcessRegistry)
	for _, id := range []string{"deadletter", "eventstream"} {
		if _, found := system.ProcessRegistry.GetLocal(id); !found {
			t.Errorf("process %s: got none, want the one from before", id)
		}
	}
}
