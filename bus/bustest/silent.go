package bustest

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// inactiveSince returns a snapshot, taken at 5000, of a user last active at the given time.
func inactiveSince(at int64) []byte {
	return partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 5000, AppliedSeq: 9, Next: membership.Never, Silent: at, State: []byte("state")})
}

func inactiveUsersExpire(t *tester) {
	const many = 10
	for i := range many {
		t.save(0, membership.UserKey(fmt.Sprintf("key %d", i)), inactiveSince(int64(i+1)), 0)
	}
	held, younger := t.save(0, "held", inactiveSince(membership.Never), 0), t.save(0, "younger", inactiveSince(3001), 0)
	t.save(1, "another", inactiveSince(1), 0)
	t.Damage(0, "damaged")
	t.scan(0) // leaves a marker among the snapshots
	if n := t.ForgetKeys(0, 1000); n != 0 {
		t.Errorf("forgot %d keys of a partition without a checkpoint", n)
	}
	c := partition.Checkpoint{Seq: 10, LogTime: 4000}
	await(t, "the checkpoint", func(done func(partition.CheckpointSaved)) {
		t.Bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: c}, done)
	})
	for _, step := range []struct {
		silent audience.Millis
		gone   int
	}{{4000, 0}, {3999, 1}, {1000, many - 1}, {1000, 0}} {
		if n := t.ForgetKeys(0, step.silent); n != step.gone {
			t.Errorf("forgot %d keys that were silent for %d ms, want %d", n, step.silent, step.gone)
		}
	}
	heads, _ := t.scan(0)
	if _, damaged := heads["damaged"]; len(heads) != 3 || !damaged {
		t.Errorf("%d snapshots are left, want 3, the damaged one among them", len(heads))
	}
	for key, want := range map[membership.UserKey]uint64{"held": held.Revision, "younger": younger.Revision, "key 7": 0} {
		if got := t.snapshot(0, key).Revision; got != want {
			t.Errorf("the snapshot of %q has revision %d, want %d", key, got, want)
		}
	}
	if t.snapshot(1, "another").Data == nil {
		t.Error("another partition's key was forgotten")
	}
	if got := t.save(0, "key 7", inactiveSince(1), 0); got.Outcome != partition.Stored {
		t.Errorf("saving a forgotten key again ended with outcome %d", got.Outcome)
	}
}
