package generate

import "github.com/usher-audiences/usher/rules/audience"

// sequence draws two to four steps, the last perhaps an absence.
func (d *generator) sequence() audience.Condition {
	c := &audience.Sequence{Within: pick(d.Source, audience.Window{Session: true}, audience.Window{Lifetime: true},
		audience.Window{Last: pick(d.Source, minute, 10*minute, hour)}, audience.Window{Session: true, Last: pick(d.Source, minute, 10*minute, hour)})}
	n := 2 + d.IntN(2)
	if d.chance(10) {
		n = 1 + 3*d.IntN(2)
	}
	absent := n > 1 && d.chance(35)
	var named []string
	for i := range n {
		step := audience.Step{Match: d.match()}
		if len(named) > 0 && d.chance(60) {
			step.Match.CEL = ""
			step.Match.Where = append(step.Match.Where, d.reference(named))
			step.Match.Where = firstOfEachPath(step.Match.Where)
		}
		switch last := i == n-1; {
		case last && absent:
			step.Absent = true
			step.For = pick(d.Source, second, 5*second, 30*second)
		case d.chance(30):
			step.Within = d.duration()
		}
		if !step.Absent && d.chance(40) {
			step.As = string(rune('p' + i))
			named = append(named, step.As)
		}
		c.Steps = append(c.Steps, step)
	}
	if d.chance(40) {
		c.Lasts = d.duration()
	}
	return c
}

// reference compares a value with that of an earlier step.
func (d *generator) reference(named []string) audience.Comparison {
	path := pick(d.Source, "sku", "sku", "plan", "price", "tags", "seen", "context.device.type", "traits.plan", "items.plan")
	op := pick(d.Source, audience.OpEq, audience.OpEq, audience.OpNeq, audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte,
		audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith)
	of := path
	switch path {
	case "tags":
		op, of = audience.OpIncludes, pick(d.Source, "sku", "plan")
	case "seen":
		op = pick(d.Source, audience.OpBefore, audience.OpAfter)
	}
	if path != "seen" && d.readsModel(60) {
		column := pick(d.Source, ".plan", ".price", ".stock")
		path, of = d.idPath()+column, d.idPath()+column
	}
	c := audience.Comparison{Path: path, Operators: []audience.Operator{{Op: op, Ref: pick(d.Source, named...) + "." + of}}}
	c.IgnoreCase = path == "plan" && d.chance(30)
	return c
}

// firstOfEachPath leaves one comparison of each path.
func firstOfEachPath(where []audience.Comparison) []audience.Comparison {
	known := make(map[string]bool)
	var out []audience.Comparison
	for i := len(where) - 1; i >= 0; i-- {
		if !known[where[i].Path] {
			known[where[i].Path] = true
			out = append(out, where[i])
		}
	}
	return out
}
