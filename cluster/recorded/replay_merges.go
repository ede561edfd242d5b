package recorded

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A logged identity merge carries only the state of the conditions that were active. So a replay of drafts first
// replays the merged ids alone, and puts the histories that they send in the place of the logged ones.

// chainMax bounds the identity merges in a row through which a history is followed.
const chainMax = 8

type historyID struct {
	origin Gift
	to     membership.UserKey
}

type simulatedHistory struct {
	payload   []byte
	baselines []*rules.Baseline // of its sender
}

// response returns the head of a transfer that responds to a link, with or without a history, or nil.
func (m *Message) response() *rules.Transfer {
	if m.Kind != rules.TransferInput || m.Recalled > 0 {
		return nil
	}
	t, err := rules.DecodeHead(m.Body)
	if err != nil || t.Kind != rules.PastTransfer && t.Kind != rules.AnswerTransfer {
		return nil
	}
	return t
}

func (pl *player) replaceHistory(m *Message) {
	t := m.response()
	if t == nil {
		return
	}
	h, found := pl.histories[historyID{m.Given, t.To}]
	if !found {
		return
	}
	m.Body = h.payload
	for _, b := range h.baselines {
		if pl.baselines[t.To] == nil {
			pl.baselines[t.To] = []*rules.Baseline{nil}
		}
		if !slices.Contains(pl.baselines[t.To], b) {
			pl.baselines[t.To] = append(pl.baselines[t.To], b)
		}
	}
}

// prepare reads the identity merges into the users of the partitions from first up to end, exclusive.
func (re *Replay) prepare(ctx context.Context, first, end int) error {
	senders := make(keySet)
	for p := first; p < end; p++ {
		transfers := streamRange{filters: []string{subject.Log(p, subject.KindTransfers)}, from: re.from}
		err := re.installation.messages(ctx, p, transfers, func(m *Message) error {
			if t := m.response(); t != nil {
				senders[t.From] = true
				re.noteMoved(m)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if re.history != nil && len(re.history.drafts) == 0 {
		return nil
	}
	return re.simulate(ctx, senders, chainMax)
}

func (re *Replay) noteMoved(m *Message) {
	if t, err := re.set.DecodeTransfer(m.Body); err == nil && t.MovesTraits() {
		re.moved[t.From] = append(re.moved[t.From], t)
		re.moved[t.To] = append(re.moved[t.To], t)
	}
}

// simulate replays some keys, and keeps the histories that they send. Those that have received one are replayed
// again after its sender, up to a depth.
func (re *Replay) simulate(ctx context.Context, keys keySet, depth int) error {
	senders, recipients := make(keySet), make(keySet)
	err := re.playKeys(ctx, keys, func(_ *Message, t *rules.Transfer) { senders[t.From], recipients[t.To] = true, true })
	if err != nil || depth == 0 || len(senders) == 0 {
		return err
	}
	if err := re.simulate(ctx, senders, depth-1); err != nil {
		return err
	}
	return re.simulate(ctx, recipients, 0)
}

// playKeys replays keys of any partitions, and reports each response to one of their links.
func (re *Replay) playKeys(ctx context.Context, keys keySet, received func(*Message, *rules.Transfer)) error {
	after := func(m *Message, _ error) {
		if t := m.response(); t != nil {
			received(m, t)
		}
	}
	for p, own := range keys.byPartition(re.installation.Settings.Partitions) { // the order does not matter
		pl, err := re.start(ctx, p, own, Observer{After: after})
		if err != nil {
			return err
		}
		pl.Give = func(at membership.Position, payload []byte) {
			if t, err := rules.DecodeHead(payload); err == nil && t.Kind == rules.PastTransfer {
				re.histories[historyID{Gift{p, at}, t.To}] = simulatedHistory{payload, pl.baselines[t.From]}
			}
		}
		if err := pl.play(ctx, pl.past); err != nil {
			return err
		}
	}
	return nil
}

// Histories returns the transfers that a user's merged ids would have sent under a rule set, by the log sequences of
// those that they did send.
func (r *Installation) Histories(ctx context.Context, set *rules.RuleSet, key membership.UserKey) (map[uint64][]byte, error) {
	re, senders, ids := r.newReplay(set, 0), make(keySet), make(map[uint64]historyID)
	err := re.playKeys(ctx, keySet{key: true}, func(m *Message, t *rules.Transfer) {
		senders[t.From] = true
		ids[m.Seq] = historyID{m.Given, key}
		re.noteMoved(m)
	})
	if err == nil {
		err = re.simulate(ctx, senders, chainMax)
	}
	payloads := make(map[uint64][]byte)
	for seq, id := range ids {
		payloads[seq] = re.histories[id].payload
	}
	return payloads, err
}
