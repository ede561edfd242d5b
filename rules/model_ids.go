package rules

import "slices"

// EventIDs returns a function that visits the ids which an event has at each id path of the models, also at a path
// that no definition reads through. They are the texts that a look-up uses, and share the event's memory.
func (rs *RuleSet) EventIDs() func(ev *Event, visit func(path string, ids []string)) {
	decoder := &RuleSet{paths: newPathSet()}
	nodes := make([]*pathNode, len(rs.paths.ids))
	for i, id := range rs.paths.ids {
		nodes[i] = decoder.paths.add(id.path)
	}
	decoder.paths.number()
	return func(ev *Event, visit func(path string, ids []string)) {
		if len(nodes) == 0 {
			return
		}
		values := ev.under(decoder).values
		for i := range values {
			v := &values[i]
			if at := slices.IndexFunc(nodes, func(n *pathNode) bool { return n.slot == v.slot }); at >= 0 {
				visit(rs.paths.ids[at].path, slices.Collect(v.ids))
			}
		}
	}
}
