package chaos

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// syncPause is a little longer than the pause between two runs of the model's sync.
	syncPause = 1200 * time.Millisecond
	// erasedPrefix starts the ids of the users who are erased.
	erasedPrefix = "erased-"
)

// command runs the binary as a user of deploy/nats, and wants success.
func (in *installation) command(user string, args ...string) {
	in.t.Helper()
	path, err := binary()
	testutil.Must(in.t, err)
	p := program.Start(in.t, exec.Command(path, append(args, "--nats", in.servers.URL(), "--user", user, "--password", user)...))
	p.Timeout = waitMax
	if code := p.End(in.t); code != 0 {
		in.t.Fatalf("usher %s: exit code %d\n%s%s\n%s", args[0], code, p.Out, p.Err, in.lastWords())
	}
}

// awaitLoad waits until the model has the file's rows, and returns that revision.
func (in *installation) awaitLoad() (newest bus.Manifest) {
	in.t.Helper()
	in.await("the model has the rows of the file", func() (err error) {
		ctx, cancel := context.WithTimeout(in.t.Context(), attemptMax)
		defer cancel()
		newest, err = in.feed.Loaded(ctx, in.conn)
		return err
	})
	in.say("revision %d has the rows of the file", newest.Revision)
	return newest
}

// loadThroughFault changes the model's file before and after a fault, which thus meets a run, a load or its sweep. The
// faults take turns. They kill each node, so also the one that runs the sync.
func (in *installation) loadThroughFault() {
	turn := (in.faults - 1) % (nodes + 2)
	if turn%2 == 1 {
		in.feed.ChangeRows()
	}
	in.feed.Change()
	in.pause(in.between(0, syncPause))
	switch turn {
	case nodes:
		in.killServer()
	case nodes + 1:
		in.erase()
	default:
		in.restartKilled(in.nodes[turn])
	}
	in.feed.Change()
	in.awaitLoad()
}

// erase erases users whom every load moves, while the file changes.
func (in *installation) erase() {
	var keys []string
	for i, brand := range []string{"apple", "bosch", "lg", "samsung"} {
		key := erasedPrefix + strconv.Itoa(10*in.faults+i)
		order := fmt.Appendf(nil, `{"event":"Order Completed","userId":%q,"properties":{"brand":%q}}`, key, brand)
		in.producers.store(in.t.Context(), &nats.Msg{Subject: subject.Events(subject.Token(key)), Data: order})
		keys = append(keys, key)
	}
	in.feed.Change()
	in.awaitLoad()
	in.say("erase %v", keys)
	in.feed.Change()
	in.command("operator", append([]string{"forget"}, keys...)...)
}

// restoreAndLoad restores a backup whose rows are outdated. The load that catches up has been news once, before the
// restore. So it must be silent now, and the next one news again.
func (in *installation) restoreAndLoad(before *stored.Report) {
	if before.ByNews == 0 || before.BySilentLoad == 0 {
		in.t.Errorf("too tame: %d transitions by news and %d by silent loads", before.ByNews, before.BySilentLoad)
	}
	backup := filepath.Join(in.t.TempDir(), "backup.zip")
	in.command("operator", "backup", backup)
	in.changeAndAwait("before the restore")

	in.say("kill all nodes, and restore the backup")
	for _, n := range in.nodes {
		n.die()
	}
	in.command("usher", "restore", backup, "--replace")
	in.connect() // the old connection has cached revisions that are gone
	in.heal()
	if caughtUp := in.awaitLoad(); caughtUp.IsNews() {
		in.t.Errorf("revision %d, the first load after the restore, is news", caughtUp.Revision)
	}
	in.awaitQuiet()
	silent := in.audit(nil)
	if silent.ByNews != before.ByNews || silent.BySilentLoad <= before.BySilentLoad {
		in.t.Errorf("transitions by the first load after the restore: got %d as news and %d silent, want only silent ones",
			silent.ByNews-before.ByNews, silent.BySilentLoad-before.BySilentLoad)
	}

	in.changeAndAwait("after the silent load")
	in.awaitQuiet()
	if resumed := in.audit(nil); resumed.ByNews <= silent.ByNews {
		in.t.Error("the second load after the restore caused no transition as news")
	}
}

// changeAndAwait changes the file, and checks that its load is news.
func (in *installation) changeAndAwait(when string) {
	in.feed.Change()
	if load := in.awaitLoad(); !load.IsNews() {
		in.t.Errorf("revision %d, a load %s, is no news", load.Revision, when)
	}
}
