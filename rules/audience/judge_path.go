package audience

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// rowPosition matches an index in a path. Of bare numbers only 0 counts: scores.2024 is a name.
var rowPosition = regexp.MustCompile(`\[(-?\d+|\*)?\]|\.0(\.|$)`)

// position warns about a path that tries to index a list.
func (j *judge) position(at Place, path string) {
	if found := rowPosition.FindStringIndex(path); len(found) > 0 && found[0] > 0 {
		plain := rowPosition.ReplaceAllString(path, "$2")
		j.report(at, fmt.Sprintf("path %q is read as names: it cannot index a list", path), fmt.Sprintf("write %s, which goes through every row", plain))
	}
}

// unfilteredRows notes a where on the list that is aggregated: it selects events, not rows.
func (j *judge) unfilteredRows(c *Aggregate) {
	for end, char := range c.Property {
		list := c.Property[:end]
		if char != '.' || segmentObject(list) {
			continue
		}
		if slices.ContainsFunc(c.Match.Where, func(w Comparison) bool { return w.Path == list || strings.HasPrefix(w.Path, list+".") }) {
			j.note(c.Place, fmt.Sprintf("where selects events, not rows: if %s is a list, %s takes all its rows", list, c.Kind),
				fmt.Sprintf(`to take only some rows, write %s: {formula: "properties.%s.filter(row, ...).map(row, row%s)"}`, c.Kind, list, c.Property[end:]))
			return
		}
	}
}

// eventTime notes an aggregate that seems to mean the event's own time.
func (j *judge) eventTime(c *Aggregate) {
	if c.Property == "timestamp" {
		j.note(c.Place, "this reads a property called timestamp, not the time of the event",
			"send the time as a property; to test for a recent event, count it with within")
	}
}
