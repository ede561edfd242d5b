package generate

import "github.com/usher-audiences/usher/rules/audience"

// per draws how a count or an aggregate is grouped; most are not. Among the paths are some
// to lists, objects, numbers and booleans.
func (d *generator) per() *audience.Per {
	if d.language != Whole || !d.chance(25) {
		return nil
	}
	per := &audience.Per{Groups: d.groupsNeeded()}
	if d.chance(35) {
		per.Calendar, per.Zone = d.period(), d.timeZone()
	} else {
		per.Path = pick(d.Source, "plan", "sku", "sku", "tags", "flag", "price", "cart.total", "context.device.type", "items.plan")
	}
	if per.Path != "" && d.readsModel(60) {
		per.Path = d.idPath() + pick(d.Source, ".plan", ".stock", ".tags")
	}
	return per
}

func (d *generator) groupsNeeded() int { return pick(d.Source, 1, 1, 1, 2, 2, 3) }

// groupAggregate adds per to some of the aggregates that accept it.
func (d *generator) groupAggregate(c *audience.Aggregate) {
	if c.Kind != audience.First && c.Kind != audience.Last {
		c.Per = d.per()
	}
	if c.Per != nil && c.Per.Path != "" && c.Formula == "" && d.chance(25) { // paired by row
		list := pick(d.Source, "items.", "items.", "context.items.")
		c.Property, c.Per.Path = list+"price", list+pick(d.Source, "plan", "plan", "price")
	}
}

// editPer draws another number of groups for some conditions with per.
func (d *generator) editPer(per *audience.Per) *audience.Per {
	if per == nil || d.chance(60) {
		return per
	}
	changed := *per
	changed.Groups = d.groupsNeeded()
	return &changed
}

func perKinds(c audience.Condition, add func(string, ...any)) {
	per := audience.PerOf(c)
	if per == nil {
		return
	}
	if a, is := c.(*audience.Aggregate); is {
		add("%s per", a.Kind)
	} else {
		add("count per")
	}
	if per.Groups > 1 {
		add("groups")
	}
	if per.Calendar != "" {
		add("calendar")
		add("per %s", per.Calendar)
	}
	if per.Zone.Trait != "" {
		add("per in the user's zone")
	}
}
