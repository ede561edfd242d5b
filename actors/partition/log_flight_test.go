package partition_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestLargeMessagesPauseReading checks that pending messages are bounded by size, including invalid ones as
// large as the server accepts.
func TestLargeMessagesPauseReading(t *testing.T) {
	const size, most = 1 << 20, 128 << 20
	for name, blocked := range map[string]bool{"being rejected": false, "behind a change of rules": true} {
		t.Run(name, func(t *testing.T) {
			s := &script{snapshots: map[string][]byte{}}
			lines := []string{"machine", "start now=1000", "checkpoint", "rules revision=0", "scanned", "opened last=0", "event key=alice seq=1 at=2000"}
			if blocked {
				lines = append(lines, "put-rules seq=2 at=3000 revision=1")
			} else {
				lines = append(lines, "event key=alice seq=2 at=3000")
			}
			for _, line := range lines {
				s.step(t, strings.Fields(line))
			}
			garbage := bytes.Repeat([]byte("x"), size)
			read := 0
			for paused := false; !paused; read++ {
				if read*size > most {
					t.Fatalf("%d MB are read and not done, and reading goes on", read)
				}
				for _, e := range s.machine.Step(&partition.Message{
					Reading: 1, Seq: uint64(3 + read), Time: 4e9, Kind: partition.EventMessage, Payload: garbage,
				}) {
					_, is := e.(partition.Pause)
					paused = paused || is
				}
			}
			if blocked {
				s.step(t, strings.Fields("rules revision=1"))
			}
			resumed := false
			for i := range read {
				for _, e := range s.machine.Step(partition.RejectStored{Seq: uint64(3 + i)}) {
					_, is := e.(partition.Resume)
					resumed = resumed || is
				}
			}
			if !resumed {
				t.Error("all is done, and reading does not go on")
			}
		})
	}
}
