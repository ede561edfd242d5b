//go:build life

package life

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// root is the repository's directory.
	root = "../.."
	// imports is the line that imports the probes.
	imports = "\t\"github.com/usher-audiences/usher/internal/probe\"\n"
	// purges is the file with the loop that purges logs and exits.
	purges = "bus/log_retention.go"
)

// checkOut returns a directory with the source of a commit.
func checkOut(b *testing.B, commit string) string {
	dir := b.TempDir()
	if err := program.CheckOut(root, commit, dir); err != nil {
		b.Fatalf("-life.base must be a commit of this repository: %v", err)
	}
	return dir
}

// build builds the usher in a directory, with a shifted clock and the probes.
func build(b *testing.B, dir string) string {
	edits := append(probeEdits(b, dir), program.LastingNodeRecords("."))
	back, err := os.Getwd()
	testutil.Must(b, err)
	b.Chdir(dir) // which selects the module
	defer b.Chdir(back)
	binary, err := program.BuildWithClock("./cmd/usher", edits...)
	testutil.Must(b, err)
	b.Cleanup(func() { testutil.Must(b, os.RemoveAll(filepath.Dir(binary))) })
	return binary
}

// probeEdits attaches the probes. It must fit both this source and the commits that it is compared with.
func probeEdits(b *testing.B, dir string) []program.Edit {
	add := func(file, source string) program.Edit {
		text, err := os.ReadFile(source)
		testutil.Must(b, err)
		return program.Edit{File: file, New: string(text)}
	}
	const (
		actor     = "actors/partition_actor.go"
		deadlines = "actors/partition/timer.go"
		scheduled = "; probe.Scheduled(a.number, a.timers.checkpoint)"
	)
	return append(rewriteEdits(dir),
		add("internal/probe/probe.go", "testdata/probe.go"),
		add("bus/probe.go", "testdata/bus.go"),

		after(purges, "import (\n", imports),
		after(purges, "t := time.NewTicker(r.Every)", "; b.serveProbes(ctx)"),
		program.Edit{File: purges, Old: "case <-t.C:", New: "case <-probe.Purges.Next():"},

		after(actor, "import (\n", imports),
		after(actor, "a.timers.checkpointIn(offset)", scheduled),
		after(actor, "a.timers.checkpointIn(a.node.config.CheckpointEvery)", scheduled),

		after(deadlines, "import (\n", imports),
		deadlineEdit(b, dir, deadlines),
	)
}

// deadlineEdit reports the earliest deadline. Older commits have one queue for the visitors' and the others.
func deadlineEdit(b *testing.B, dir, file string) program.Edit {
	const oneQueue = "next := tm.earliest()"
	text, err := os.ReadFile(filepath.Join(dir, file))
	testutil.Must(b, err)
	if strings.Contains(string(text), oneQueue) {
		return after(file, oneQueue, "; probe.SetDeadline(tm.m.cfg.Partition, next)")
	}
	return after(file, "other := tm.others.earliest()", "; probe.SetDeadline(tm.m.cfg.Partition, min(next, other))")
}

// rewriteEdits attaches the loop that rewrites the shards. Up to 0.4.0, it did so only for marked ones, and the
// other loop purged the expired users.
func rewriteEdits(dir string) []program.Edit {
	const cleaner, rewrites = "bus/cleaning_schedule.go", "bus/erasure_compact.go"
	if _, err := os.Stat(filepath.Join(dir, cleaner)); err == nil {
		return []program.Edit{
			after(cleaner, "import (\n", imports),
			{File: cleaner, Old: "for retry.Sleep(ctx, cleanerEvery)", New: "for probe.Rewrites.Sleep(ctx, cleanerEvery)"},
		}
	}
	return []program.Edit{
		after(purges, "swept[p] = time.Now()", ".Round(0)"), // by the wall clock
		after(rewrites, "import (\n", imports),
		{File: rewrites, Old: "retry.Sleep(ctx, pause)", New: "probe.Rewrites.Sleep(ctx, pause)"},
	}
}

func after(file, text, addition string) program.Edit {
	return program.Edit{File: file, Old: text, New: text + addition}
}
