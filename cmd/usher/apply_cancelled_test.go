package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func TestCancelledApplyFails(t *testing.T) {
	t.Parallel()
	const before = "{audience: a, when: {event: A, within: 1d}}\n---\n{audience: b, when: {event: B, within: 1d}}\n"
	const edit = "{audience: a, when: {event: C, within: 1d}}"
	for name, c := range map[string]struct {
		later string
		want  int
	}{
		"the active version again": {before, exitFailed},
		"another audience paused":  {"{audience: b, when: {event: B, within: 1d}, status: paused}", exitOK},
		"another edit":             {"{audience: a, when: {event: D, within: 1d}}", exitOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			server := testserver.Start(t, embedded.Config{})
			conn, login := server.Connect(), server.Credentials()
			n := testnode.Start(t, node.Config{NATS: &bus.Config{InProcess: server.InProcess(), User: login.User, Password: login.Password, Token: login.Token}})
			in := admin.NewDirect(control.New(conn, control.Config{}), control.Actor{})
			n.Apply(before)
			n.Stop() // so the edit stays pending
			store := func(text string) *admin.Plan {
				documents, err := resourceKinds().Parse(map[string][]byte{"f": []byte(text)})
				testutil.Must(t, err)
				plan, err := in.Apply(ctx, &admin.Request{Documents: documents})
				testutil.Must(t, err)
				return plan
			}
			plan, later := store(edit), store(c.later)
			n.Restart()
			_, err := node.AwaitApplied(ctx, conn.NATS(), later.Revision)
			testutil.Must(t, err)
			err = awaitRevision(ctx, &terminal{err: io.Discard}, in, plan.Stored(), waitLimit{Duration: time.Minute}.of(plan))
			if got := exitCode(err); got != c.want {
				t.Errorf("got exit code %d (%v), want %d", got, err, c.want)
			}
		})
	}
}

func TestUnconfirmedCommandsFail(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", bigCartText), "--nats", i.url)
	fillCarts(t, i)
	emptied := write(t, "a.yaml", strings.Replace(bigCartText, "gte: 1", "gte: 9", 1))
	for _, args := range [][]string{{"apply", emptied}, {"delete", "big-cart"}} {
		for _, answer := range []string{"n\n", ""} {
			if got := runWith(t, answer, append(args, "--nats", i.url)...); got.code != exitUsage {
				t.Errorf("%s answered with %q: got exit code %d, want %d\n%s", args[0], answer, got.code, exitUsage, got.err)
			}
		}
	}
}
