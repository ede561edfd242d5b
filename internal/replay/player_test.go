package replay_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const definitions = `
- {audience: once, when: {event: Viewed, within: 1d, count: {eq: 1}}}
- {audience: gold, when: {trait: tier, eq: gold}}
- {audience: gold-viewer, when: {all: [{trait: tier, eq: gold}, {event: Viewed, within: 1d}]}}
`

var start = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

func ruleSet(t *testing.T) *rules.RuleSet {
	t.Helper()
	parsed, err := rules.Parse("test.yaml", []byte(definitions))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range parsed {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	return set
}

// event returns a log message with the members of a JSON object, dated some seconds after the start.
func event(second int, members string) partition.Message {
	at := start.Add(time.Duration(second) * time.Second)
	payload := fmt.Appendf(nil, `{%s, "timestamp": %q}`, members, at.Format(time.RFC3339))
	return partition.Message{Kind: partition.EventMessage, Time: at.UnixNano(), Payload: payload}
}

// logOf numbers the messages from a sequence on, and decodes them anew for each reader.
func logOf(first uint64, erased *partition.ErasureList, messages []partition.Message) replay.Source {
	return func(_ context.Context, _ int64, each func(*replay.Message) error) error {
		decoder := replay.Decoder{Erased: erased}
		for i, m := range messages {
			m.Seq = first + uint64(i)
			if err := each(decoder.Decode(m)); err != nil {
				return err
			}
		}
		return nil
	}
}

// play replays a new partition's log, and returns its last state and the transfers that it sent.
func play(t *testing.T, number int, messages ...partition.Message) (run *dryrun.Run, sent []partition.Message) {
	t.Helper()
	observer := replay.Observer{Give: func(at membership.Position, payload []byte) {
		transfer := partition.EncodeTransfer(&partition.Transfer{Sender: number, Position: at, Payload: payload})
		sent = append(sent, partition.Message{Kind: partition.TransferMessage, Time: at.At * int64(time.Millisecond), Payload: transfer})
	}}
	player := replay.NewShared(false).NewPlayer(ruleSet(t), session.Config{}, dryrun.Part{Number: number}, observer)
	testutil.Must(t, player.Play(t.Context(), logOf(1, nil, messages)))
	return player.Run, sent
}

// erasedAt returns a list on which ann was erased some seconds after the start.
func erasedAt(second int) *partition.ErasureList {
	secrets, at := [][]byte{[]byte("secret")}, start.Add(time.Duration(second)*time.Second).UnixMilli()
	hash := partition.NewErasureList(secrets, nil).Hashes("ann")[0]
	return partition.NewErasureList(secrets, []partition.Tombstone{{Hash: hash, Seq: 1, Time: at, LogTime: at}})
}

func TestReplayAppliesWhatThePartitionApplied(t *testing.T) {
	t.Parallel()
	const view = `"userId": "ann", "event": "Viewed"`
	signIn := event(2, `"type": "identify", "userId": "ann", "anonymousId": "phone"`)
	_, links := play(t, 0, signIn)
	_, histories := play(t, 1, event(1, `"anonymousId": "phone", "event": "Viewed"`), links[0])
	before, _ := play(t, 0, event(-60, `"type": "identify", "userId": "ann", "traits": {"tier": "gold"}`))

	for name, c := range map[string]struct {
		log       []partition.Message
		erased    *partition.ErasureList
		stored    *rules.Baseline
		transfers int // that are applied
		want      []string
	}{
		"a merge":              {log: []partition.Message{signIn, histories[0]}, transfers: 1, want: []string{"entered once"}},
		"a duplicate transfer": {log: []partition.Message{signIn, histories[0], histories[0]}, transfers: 1, want: []string{"entered once"}},
		"an unreadable transfer": {
			log:  []partition.Message{{Kind: partition.TransferMessage, Time: start.UnixNano(), Payload: []byte("?")}, event(1, view)},
			want: []string{"entered once"},
		},
		"a user who is not erased": {log: []partition.Message{event(1, view), event(9, view)}, want: []string{"entered once", "exited once"}},
		"an erased user's events":  {log: []partition.Message{event(1, view), event(9, view)}, erased: erasedAt(5), want: []string{"entered once"}},
		"an erased user's history": {log: []partition.Message{signIn, histories[0]}, erased: erasedAt(5)},
		"a seeded user": {
			log: []partition.Message{event(1, view)}, stored: before.Session("ann").Baseline(),
			want: []string{"member of gold", "entered gold-viewer", "entered once"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var got []string
			transfers := 0
			player := replay.NewShared(false).NewPlayer(ruleSet(t), session.Config{}, dryrun.Part{}, replay.Observer{
				Member:     func(p *membership.Published) { got = append(got, fmt.Sprint("member of ", p.Audience)) },
				Transition: func(p *membership.Published) { got = append(got, fmt.Sprintf("%v %s", p.Kind, p.Audience)) },
				After: func(m *replay.Message, rejected error) error {
					if m.Kind == rules.TransferInput {
						transfers++
					}
					return rejected
				},
			})
			horizon := rules.Horizon{At: start.UnixMilli(), Seq: 1}
			if c.stored != nil {
				horizon.Seq = 100
				player.Seed("ann", c.stored, horizon)
			}
			testutil.Must(t, player.Play(t.Context(), logOf(horizon.Seq, c.erased, c.log)))
			if !slices.Equal(got, c.want) || transfers != c.transfers {
				t.Errorf("got %q after %d transfers, want %q after %d", got, transfers, c.want, c.transfers)
			}
		})
	}
}
