package actors

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// addressesSince is the first evaluation version with the records of addresses.
const addressesSince = 19

// addressExamples returns a change of an address, and the state that results. The change also pins how a key is derived.
func addressExamples(t *testing.T) []stored {
	t.Helper()
	set, key := compiled(t, 7, "consent: news\n"), address.Secret("secret").Key("ann@shop.example")
	change := address.Change{
		Block: true, OptOuts: map[string]int64{"news": 1}, Lists: map[membership.AudienceKey]int64{"listed": 2},
		Unblock: true, ClearOptOuts: []string{"ads"}, ClearLists: []membership.AudienceKey{"old"},
	}
	state := session.New(key, set, session.Config{})
	_, err := state.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TransferInput, At: 1_767_225_600_000, Seq: 1, Transfer: change.Transfer(key)})
	testutil.Must(t, err)
	transfer := stored{"address change", set.AppendTransfer(nil, change.Transfer(key)), func(data []byte) ([]byte, error) {
		given, err := set.DecodeTransfer(data)
		if err != nil {
			return nil, err
		}
		again, err := address.ChangeOf(given)
		return set.AppendTransfer(nil, again.Transfer(given.To)), err
	}}
	return []stored{transfer, storedState("address state", state, set)}
}
