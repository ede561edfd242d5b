package bus

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// A consumer of the transitions asks for removals by also reading [subject.Removals]. Before an
// erasure deletes a membership, it stores an exit there. The consumer's owner deletes it.

// removers returns the consumers that ask for removals.
func (b *Bus) removers(ctx context.Context) ([]*jetstream.ConsumerInfo, error) {
	all, err := b.Durables(ctx, subject.StreamTransitions)
	return slices.DeleteFunc(all, func(c *jetstream.ConsumerInfo) bool {
		return !slices.Contains(c.Config.FilterSubjects, subject.Removals(c.Name))
	}), err
}

// removable is a stored transition, with the fields that its removal repeats.
type removable struct {
	Type        string           `json:"type"`
	Audience    string           `json:"audience"`
	Version     uint64           `json:"version"`
	Key         string           `json:"key"`
	Scope       string           `json:"scope,omitempty"`
	UserID      string           `json:"userId,omitempty"`
	AnonymousID string           `json:"anonymousId,omitempty"`
	N           uint64           `json:"n"`
	Position    string           `json:"position"`
	At          string           `json:"at"`
	Cause       membership.Cause `json:"cause"`
	Data        json.RawMessage  `json:"data,omitempty"`

	seq    uint64
	erased bool
}

// storeRemovals is idempotent while the consumers have not deleted the removals.
func (b *Bus) storeRemovals(ctx context.Context, e partition.Erase, transitions []*jsclient.Message, consumers []*jetstream.ConsumerInfo) error {
	if len(consumers) == 0 {
		return nil
	}
	records := make(map[string][]removable) // by audience
	for _, m := range transitions {
		t := removable{seq: m.Seq, erased: positionedBefore(m, e.Before)}
		if audience, _, ok := subject.ParseTransition(m.Subject); ok && json.Unmarshal(m.Data, &t) == nil {
			records[audience] = append(records[audience], t)
		}
	}
	at := e.Before
	if at.At == membership.Never { // an imported erasure
		at.At = time.Now().UnixMilli()
	}
	for _, c := range consumers {
		for _, audience := range slices.Sorted(maps.Keys(records)) {
			if filters := c.Config.FilterSubjects; !slices.Contains(filters, subject.TransitionsAll) && !slices.Contains(filters, subject.Transitions(audience)) {
				continue
			}
			for i, t := range toRemove(records[audience], c.AckFloor.Stream) {
				at.Order = i
				t.Type = membership.Exited.String()
				t.N++
				t.Cause = membership.CauseErased
				t.Position, t.At = at.String(), membership.FormatTime(at.At)
				data, _ := json.Marshal(t) // cannot fail: it was decoded
				if err := b.storeWithRetry(ctx, jsclient.Expecting(subject.Removal(c.Name, t.seq), data, 0)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// toRemove returns a membership record's last entry, and the earlier ones whose exits a consumer
// may not have delivered. It returns none if a new profile has continued the record, and none
// whose membership went on under another id.
func toRemove(record []removable, acknowledged uint64) (entries []removable) {
	if !record[len(record)-1].erased {
		return nil
	}
	for i, t := range record {
		if t.Type != membership.Entered.String() {
			continue
		}
		if i+1 < len(record) {
			exit := record[i+1]
			endsRecord := i+2 == len(record)
			delivered := exit.seq <= acknowledged
			if exit.Cause == membership.CauseMerge || (delivered && !endsRecord) {
				continue
			}
		}
		if !slices.ContainsFunc(entries, func(other removable) bool { return bytes.Equal(other.Data, t.Data) }) {
			entries = append(entries, t)
		}
	}
	return entries
}
