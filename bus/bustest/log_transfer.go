package bustest

import (
	"reflect"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// appendTransfers appends a batch of transfers, and checks the response.
func (t *tester) appendTransfers(a partition.AppendTransfer) {
	t.Helper()
	got := await(t, "the transfers", func(done func(partition.TransferStored)) { t.Bus.AppendTransfer(a, done) })
	if want := (partition.TransferStored{To: a.To, Position: a.Transfer.Position, Following: len(a.Following)}); got != want {
		t.Errorf("the transfers were answered with %+v, want %+v", got, want)
	}
}

func (t *tester) transfer(to int, order int, revision uint64) partition.Transfer {
	t.Helper()
	given := partition.Transfer{Sender: 0, Position: membership.Position{At: 1000, Seq: 7, Order: order}, Payload: []byte("past")}
	t.appendTransfers(partition.AppendTransfer{To: to, Transfer: given, Revision: revision})
	return given
}

// wantTransfers checks that the messages are the given transfers.
func (t *tester) wantTransfers(got []partition.Message, want ...partition.Transfer) {
	t.Helper()
	for i, m := range got {
		read, err := partition.DecodeTransfer(m.Payload)
		if m.Kind != subject.KindTransfers || err != nil || !reflect.DeepEqual(*read, want[i]) {
			t.Errorf("message %d is a %s message of %+v, %v; want %+v", m.Seq, m.Kind, read, err, want[i])
		}
	}
}

// transfersInBatches checks that each transfer of a batch becomes one message, in order.
func transfersInBatches(t *tester) {
	var all []partition.Transfer
	for _, size := range []int{2, 1, 100} {
		batch := make([]partition.Transfer, size)
		for i := range batch {
			batch[i] = partition.Transfer{Position: membership.Position{At: 1000, Seq: uint64(len(all) + i)}, Payload: []byte("past")}
		}
		t.appendTransfers(partition.AppendTransfer{To: 1, Transfer: batch[0], Following: batch[1:]})
		all = append(all, batch...)
	}
	t.wantTransfers(t.read(1, partition.Read{Reading: 1}).wait(len(all)), all...)
}

// erasesTransfers checks that transfers addressed to the key are erased too.
func erasesTransfers(t *tester) {
	set, err := rules.Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for order, to := range []membership.UserKey{"ada", "bob"} {
		given := partition.Transfer{Position: membership.Position{At: 1000, Seq: 7, Order: order}, Payload: set.AppendTransfer(nil, &rules.Transfer{
			Kind: rules.LinkTransfer, To: to, From: "eve", Link: rules.Link{User: "ada"},
		})}
		t.appendTransfers(partition.AppendTransfer{Transfer: given})
	}
	t.erase(0, "ada", everything())
	if got := t.read(0, partition.Read{Reading: 1}).wait(1)[0]; partition.GivenTo(got.Payload) != "bob" {
		t.Errorf("what was given to %q is left, want bob's alone", partition.GivenTo(got.Payload))
	}
}

// transferComesAfterRules checks that the receiver of a transfer first gets the revisions that its sender
// had.
func transferComesAfterRules(t *tester) {
	t.Define(definition("vip"))
	newest := t.Define(definition("vip"), definition("bot"))
	first, second := t.transfer(1, 0, newest), t.transfer(1, 1, newest)

	got := t.read(1, partition.Read{Reading: 1}).wait(int(newest) + 2)
	for i := range newest {
		if revision, err := partition.DecodeRules(got[i].Payload); got[i].Kind != partition.RulesMessage || err != nil || revision != i+1 {
			t.Errorf("message %d is a %s message of revision %d, %v; want %d", i, got[i].Kind, revision, err, i+1)
		}
	}
	t.wantTransfers(got[newest:], first, second)
	own := t.transfer(0, 0, 0) // into the sender's own log
	t.wantTransfers(t.read(0, partition.Read{Reading: 1}).wait(1), own)
}

// transferComesAfterPurgedRules checks that a purged revision is not appended again.
func transferComesAfterPurgedRules(t *tester) {
	newest := t.Define(definition("vip"))
	t.appendRules(2, partition.AppendRules{Revision: newest})
	last := t.event(2, "{}")
	at := t.read(2, partition.Read{Reading: 1}).wait(2)[1]
	t.saveCheckpoint(2, partition.Checkpoint{Seq: last, Time: at.Time, LogTime: at.Time / 1e6, Revision: newest}, partition.Stored)
	t.Purge(2, last)
	given := t.transfer(2, 0, newest)
	t.wantTransfers(t.read(2, partition.Read{Reading: 2}).wait(2)[1:], given)
}
