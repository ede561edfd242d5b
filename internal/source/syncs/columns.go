package syncs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/audience"
)

// SubjectColumns is where a sync has its columns compared with the definitions, which producers cannot read.
const SubjectColumns = subject.ImportPrefix + "columns"

// Columns is a request on [SubjectColumns], and its response.
type Columns struct {
	Entity  string   `json:"entity,omitempty"`
	Paths   []string `json:"paths,omitempty"`   // of the traits that the sync sets
	Warning string   `json:"warning,omitempty"` // set in the response
}

// CompareColumns returns a warning about the columns that an installation reads under another spelling, or "".
// A sync does not rename them: the other trait may hold newer values from another producer, such as opt-outs.
func CompareColumns(ctx context.Context, svc *control.Service, entity string, paths []string) (string, error) {
	read, err := traitsRead(ctx, svc, entity)
	if err != nil {
		return "", err
	}
	columns := make(map[string]string)
	for _, path := range paths {
		columns[naming.Plain(path)] = path
		delete(read, path)
	}
	var pairs []string
	for _, trait := range slices.Sorted(maps.Keys(read)) {
		if column, ok := columns[naming.Plain(trait)]; ok {
			pairs = append(pairs, fmt.Sprintf("column %q does not set the trait %q", column, trait))
		}
	}
	if pairs == nil {
		return "", nil
	}
	return clip(strings.Join(pairs, ", and ")) + ", which the installation reads: rename the column, or select it with the trait's spelling in --columns or columns", nil
}

// traitsRead returns the paths that a scope's definitions and the address index read, and their parents.
func traitsRead(ctx context.Context, svc *control.Service, scope string) (map[string]bool, error) {
	_, definitions, err := svc.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	index, err := svc.AddressIndex(ctx)
	if err != nil {
		return nil, err
	}
	read := make(map[string]bool)
	if scope == "" {
		for _, trait := range index.Traits {
			read[trait] = true
		}
	}
	for _, d := range definitions {
		if d.Scope != scope {
			continue
		}
		if d.Consent() != "" {
			read[d.Consent()] = true
		}
		for _, root := range d.Roots() {
			audience.Walk(root, func(c audience.Condition) {
				if trait, ok := c.(*audience.Trait); ok {
					addPaths(read, "", &trait.Comparison)
				}
			})
		}
	}
	return read, nil
}

func addPaths(read map[string]bool, prefix string, c *audience.Comparison) {
	for name := range strings.SplitSeq(c.Path, ".") {
		read[prefix+name] = true
		prefix += name + "."
	}
	for _, op := range c.Operators {
		if rows, ok := op.Operand.(*audience.Rows); ok {
			for i := range rows.Where {
				addPaths(read, prefix, &rows.Where[i])
			}
		}
	}
}
