package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// warehouseEvents is how many past events the warehouse has of each key.
const warehouseEvents = 12

// drawImport returns a message that imports some of a key's past events into every condition
// of the newest revision. The messages of one key overlap.
func (w *world) drawImport() generate.Message {
	key := w.traffic.Next(start).Key
	events := w.warehouse(key)
	from := w.source.IntN(len(events))
	events = events[from : from+1+w.source.IntN(len(events)-from)]
	ingested := map[int]int64{}
	for i := range events {
		if ingested[i] = 0; (from+i)%5 == 0 { // it arrived live
			ingested[i] = start
		}
	}
	definitions := w.bus.Definitions()
	revision := slices.Max(slices.Collect(maps.Keys(definitions)))
	set, err := rules.Compile(revision, definitions[revision])
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	set = w.rows.bind(set)
	cutoff := rules.ImportCutoff{Before: start - int64(w.source.IntN(60_000)), Live: start}
	for _, l := range set.Lookbacks() {
		cutoff.Conditions = append(cutoff.Conditions, l.ID)
	}
	payload, err := json.Marshal(map[string]any{"type": rules.ImportType, "userId": key, "import": map[string]any{
		"revision": revision, "cutoffs": []rules.ImportCutoff{cutoff}, "events": events, "ingested": ingested, "more": w.chance(30),
	}})
	if err != nil {
		panic(fmt.Sprintf("sim: %v", err))
	}
	return generate.Message{Key: key, Kind: subject.KindEvents, Payload: payload, Fault: "import"}
}

// warehouse returns a key's events from before the run, oldest first, and always the same.
func (w *world) warehouse(key string) (events []map[string]json.RawMessage) {
	traffic := generate.New(w.cfg.Seed, 40+uint64(partitionOf(key))).Traffic(1)
	if w.cfg.Models {
		traffic.WithModels()
	}
	for len(events) < warehouseEvents {
		var event map[string]json.RawMessage
		m := traffic.Next(start)
		if m.Kind != subject.KindEvents || m.Fault != "" || json.Unmarshal(m.Payload, &event) != nil {
			continue
		}
		for _, name := range []string{"userId", "anonymousId", "previousId", "messageId", "origin"} {
			delete(event, name)
		}
		age := int64(4_001) << (warehouseEvents - len(events)) // from 8 s to 4.5 h
		event["timestamp"] = fmt.Appendf(nil, "%q", membership.FormatTime(start-age))
		events = append(events, event)
	}
	return events
}
