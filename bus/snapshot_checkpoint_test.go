package bus

import (
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestCheckpointFormat pins the format, because builds of one evaluation version resume from each other's
// checkpoints. Changing this text requires raising [rules.EvaluationVersion].
func TestCheckpointFormat(t *testing.T) {
	t.Parallel()
	const stored = `{"format":1,"seq":1,"time":2,"logTime":3,"revision":4,"evaluation":5,"uncompared":true,` +
		`"transition":{"seq":5,"audience":"a","key":"u","shadow":true,"position":"6-7-8"},"losses":9,` +
		`"erasing":[{"key":"v","before":"10-11-0"}],"taken":{"12":"13-14-15"},"nobody":{"16":17}}`
	want := &partition.Checkpoint{
		Seq: 1, Time: 2, LogTime: 3, Revision: 4, Evaluation: 5, Uncompared: true, Losses: 9,
		Transition: partition.StoredTransition{
			Sequence: 5, Register: partition.RegisterKey{Audience: "a", Key: "u", Shadow: true}, Position: membership.Position{At: 6, Seq: 7, Order: 8},
		},
		Erasing: []partition.Erase{{Key: "v", Before: membership.Position{At: 10, Seq: 11}}},
		Taken:   []partition.Taken{{Sender: 12, Position: membership.Position{At: 13, Seq: 14, Order: 15}}},
		Nobody:  []partition.Nobody{{Hash: 16, At: 17}},
	}
	if got, err := decodeCheckpoint([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if got, err := encodeCheckpoint(want); err != nil || string(got) != stored {
		t.Errorf("got %s, %v, want %s", got, err, stored)
	}
}
