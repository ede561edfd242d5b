package traitsync

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/modelload"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// modelLoad describes the valid sync of a model, as far as its document shows.
func (s *spec) modelLoad() *control.ModelLoad {
	load := &control.ModelLoad{Interval: func() time.Duration {
		schedule, _ := syncs.ParseSchedule(s.Every) // check has reported any error
		return schedule.LongestPause()
	}}
	extension := path.Ext(strings.TrimSuffix(strings.ToLower(s.Path), ".gz"))
	if format := cmp.Or(s.Format, strings.TrimPrefix(extension, ".")); format == "csv" || format == "tsv" {
		load.IsText = s.lacksType
	}
	return load
}

// lacksType reports whether types could name a model's column, and does not. The key is always text.
func (s *spec) lacksType(name string) bool {
	table := s.at("")
	if name == modelload.KeyColumn(&table) {
		return false
	}
	if i := slices.IndexFunc(s.Columns, func(c column) bool { return c.As == name }); i >= 0 {
		name = s.Columns[i].Name
	}
	for typed := range s.Types {
		if naming.Plain(typed) == naming.Plain(name) {
			return false
		}
	}
	return true
}
