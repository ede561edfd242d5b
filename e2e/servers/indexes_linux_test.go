package servers_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/testutil"
)

func bytesRead(t *testing.T, s *servers.Server) (n int) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.Pid()))
	testutil.Must(t, err)
	_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	testutil.Must(t, err)
	return n
}

func TestKeptIndexesOutlastAnElection(t *testing.T) {
	t.Parallel()
	const name, fileBytes, perFile, messages = subject.StreamTransitions, 4 << 20, 32, 6 * 32
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 1})
	js, err := jetstream.New(c.Connect(t, "usher"))
	testutil.Must(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: name, Subjects: []string{subject.TransitionsAll}, Replicas: 3, AllowDirect: true, MaxMsgsPerSubject: 64,
		Duplicates: 100 * time.Millisecond, // a start reads the files within this window
	})
	testutil.Must(t, err)
	for i := range messages {
		_, err := js.Publish(t.Context(), fmt.Sprint("transitions.vip.", i), make([]byte, fileBytes/perFile))
		testutil.Must(t, err)
	}
	info, err := stream.Info(t.Context())
	testutil.Must(t, err)
	for i := range 3 { // a restart drops the indexes
		c.Server(i).Stop()
	}
	c.StartAll()
	c.AwaitReady(t)

	nc := c.Connect(t, "usher")
	keeper := backlog.NewKeeper(nc, func() int64 { return 0 })
	var atStart [3]int
	for i := range atStart {
		atStart[i] = bytesRead(t, c.Server(i))
	}
	testutil.Eventually(t, func() error { // a follower answers direct gets only a while after its start
		if err := keeper.Keep(t.Context(), info, 1<<20); err != nil {
			return err
		}
		for i, before := range atStart {
			if got := bytesRead(t, c.Server(i)) - before; got < 3*fileBytes {
				return fmt.Errorf("server %d has read %d bytes, want most files", i, got)
			}
		}
		return nil
	})
	for range 12 { // by then, chance has left out no replica
		testutil.Must(t, keeper.Keep(t.Context(), info, 1<<20))
	}

	old, elected := c.StreamLeader(t, name), -1
	c.StepDown(t, name)
	await(t, "another server leads", func() bool {
		elected = c.StreamLeader(t, name)
		return elected >= 0 && elected != old
	})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	before := bytesRead(t, c.Server(elected))
	for seq := uint64(2); seq <= messages; seq++ {
		_, err := leader.Get(ctx, nc, name, leader.Query{Seq: seq, Next: "transitions.vip.nobody"})
		testutil.Must(t, err)
	}
	if got := bytesRead(t, c.Server(elected)) - before; got > fileBytes/2 {
		t.Errorf("the new leader read %d bytes to search every file, want no file", got)
	}
	testutil.Must(t, keeper.Keep(ctx, info, 1<<20))
}
