package console

import (
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
)

// inGroups says in how many groups a count or an aggregate must hold; per may be nil.
func inGroups(per *audience.Per) string {
	if per == nil {
		return ""
	}
	n, plural := "one", ""
	if per.Groups > 1 {
		n, plural = "each of at least "+strconv.Itoa(per.Groups), "s"
	}
	if per.Calendar == "" {
		return " for " + n + " value" + plural + " of " + per.Path
	}
	text := " in " + n + " calendar " + string(per.Calendar) + plural
	if per.Zone != (audience.TimeZone{}) {
		text += " in " + per.Zone.String()
	}
	return text
}
