package gateway

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An event without a timestamp happens when it is stored, and partitions store
// independently. To keep the order of one person's calls under several ids, a batch is
// stored in stages. Timestamps from the gateway's clock would not do: they could precede
// an earlier request or an erasure.

// stagesMax bounds the round trips of one request. The last stage takes the remainder.
const stagesMax = 100

// ordering collects what decides the stages of a batch.
type ordering struct {
	undated map[int]string    // the key of each event without a timestamp, by index
	parent  map[string]string // disjoint sets of ids that belong to one person
}

// note records the valid event at an index of the batch.
func (o *ordering) note(index int, ev *rules.Event) {
	key := string(ev.Key)
	if ev.Timestamp == membership.Never {
		if o.undated == nil {
			o.undated = make(map[int]string)
		}
		o.undated[index] = key
	} else if ev.Call != audience.Identify && ev.Call != audience.Alias {
		return
	}
	for _, id := range [...]string{ev.AnonymousID, ev.PreviousID} {
		if id == "" {
			continue
		}
		if o.parent == nil {
			o.parent = make(map[string]string)
		}
		if from, to := o.person(id), o.person(key); from != to {
			o.parent[from] = to
		}
	}
}

// person returns the id that represents all ids linked with id.
func (o *ordering) person(id string) string {
	root := id
	for next, linked := o.parent[root]; linked; next, linked = o.parent[root] {
		root = next
	}
	for id != root {
		next := o.parent[id]
		o.parent[id], id = root, next
	}
	return root
}

// stages splits a batch so that a person's undated event is in a later stage than the
// previous one, if their keys differ. The events of each key stay in order.
func (o *ordering) stages(events []bus.Event) [][]bus.Event {
	if len(o.undated) < 2 || len(o.parent) == 0 {
		return [][]bus.Event{events}
	}
	var stages [][]bus.Event
	stageOf := make(map[subject.Token]int)
	lastKey := make(map[string]subject.Token) // of each person's previous undated event
	for i, e := range events {
		if key, undated := o.undated[i]; undated {
			person := o.person(key)
			if last, seen := lastKey[person]; seen && last != e.Key {
				stageOf[e.Key] = min(stageOf[last]+1, stagesMax-1)
			}
			lastKey[person] = e.Key
		}
		stage := stageOf[e.Key]
		if stage == len(stages) {
			stages = append(stages, nil)
		}
		stages[stage] = append(stages[stage], e)
	}
	return stages
}

// store stores each stage in a later millisecond than the one before.
func (g *Gateway) store(ctx context.Context, stages [][]bus.Event) error {
	for i, events := range stages {
		if i > 0 {
			time.Sleep(time.Millisecond)
		}
		if err := g.cfg.Log.Ingest(ctx, events); err != nil {
			return err
		}
	}
	return nil
}
