package journal

import "slices"

// eventIDs are the ids by which a key's owner deduplicates an event. Either may be empty.
type eventIDs struct{ retry, dedup string }

// markDuplicates marks the events that repeat an earlier one of the page. Nothing records what an owner has dropped,
// but it remembers more ids than a page has events.
func (t *Timeline) markDuplicates() {
	retries, dedups := make(map[string]bool), make(map[string]bool)
	repeats := func(seen map[string]bool, id string) bool {
		repeated := seen[id]
		seen[id] = id != ""
		return repeated
	}
	for _, ev := range slices.Backward(t.Events) {
		ev.Duplicate = repeats(retries, ev.ids.retry) || repeats(dedups, ev.ids.dedup)
	}
}
