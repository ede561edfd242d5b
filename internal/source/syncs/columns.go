package syncs

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// SubjectColumns is where a sync has its columns compared with the definitions, which producers cannot read.
const SubjectColumns = subject.ImportPrefix + "columns"

// Columns is a request on [SubjectColumns], and its response.
type Columns struct {
	Entity  string              `json:"entity,omitempty"`
	Paths   []string            `json:"paths,omitempty"`   // of the traits that the sync sets
	Texts   map[string][]string `json:"texts,omitempty"`   // by path
	Warning string              `json:"warning,omitempty"` // set in the response
	// Suggested is refused by a node of 0.9.0 or older.
	Suggested Suggestions `json:"suggested,omitempty"`
	// Notes are set in the response. Unlike a warning, a note may concern a correct sync, so doctor shows none.
	Notes []string `json:"notes,omitempty"`
}

// AddTexts notes the texts of a path.
func (c *Columns) AddTexts(path string, texts []string) {
	if c.Texts == nil {
		c.Texts = make(map[string][]string)
	}
	c.Texts[path] = texts
}

// CompareColumns responds with the columns that an installation reads under another spelling, or whose
// values it may misread.
func CompareColumns(ctx context.Context, svc *control.Service, columns *Columns) (Columns, error) {
	uses, err := traitsRead(ctx, svc, columns.Entity)
	if err != nil {
		return Columns{}, err
	}
	warnings := misreadValues(uses, columns)
	if pairs := misspelled(uses, columns.Paths); pairs != nil {
		const remedy = ", which the installation reads: rename the column, or select it with the trait's spelling in --columns or columns"
		warnings = slices.Insert(warnings, 0, clip(strings.Join(pairs, ", and "))+remedy)
	}
	warning := strings.Join(warnings[:min(len(warnings), warningsMax)], "; ")
	return Columns{Warning: warning, Notes: uses.notes(columns.Suggested)}, nil
}

// warningsMax bounds the parts of a warning, which a stored sync keeps with its last run.
const warningsMax = 5

// misspelled pairs columns with the traits that differ from them only in case and separators. A sync does not
// rename them: the other trait may hold newer values from another producer, such as opt-outs.
func misspelled(uses traitUses, paths []string) (pairs []string) {
	columns, unset := make(map[string]string), maps.Clone(uses)
	for _, path := range paths {
		columns[naming.Plain(path)] = path
		delete(unset, path)
	}
	for _, trait := range slices.Sorted(maps.Keys(unset)) {
		if column, ok := columns[naming.Plain(trait)]; ok {
			pairs = append(pairs, fmt.Sprintf("column %q does not set the trait %q", column, trait))
		}
	}
	return pairs
}

// traitUses has the paths that an installation reads, and their parents.
type traitUses map[string]*traitUse

// traitsRead returns the traits that a scope's definitions read, and for users also the address index and the channels.
func traitsRead(ctx context.Context, svc *control.Service, scope string) (traitUses, error) {
	_, definitions, err := svc.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	uses := usesIn(definitions, scope)
	if scope != "" {
		return uses, nil
	}
	return uses, uses.addAddresses(ctx, svc)
}

// usesIn returns the traits that a scope's definitions read.
func usesIn(definitions []*audience.Definition, scope string) traitUses {
	uses := make(traitUses)
	attributes := attributesOf(definitions, scope)
	for _, d := range definitions {
		if d.Scope != scope {
			continue
		}
		if d.Consent() != "" {
			uses.add(d.Consent()).consent = new(rules.ConsentOf(d))
		}
		uses.addZone(d.EnterDuring)
		for _, root := range d.Roots() {
			audience.Walk(root, func(c audience.Condition) {
				for _, read := range audience.TraitsRead(c) {
					uses.addComparison("", &read.Comparison)
				}
				uses.addIndirect(d, c, attributes)
			})
		}
	}
	return uses
}

func (u traitUses) addAddresses(ctx context.Context, svc *control.Service) error {
	index, err := svc.AddressIndex(ctx)
	if err != nil {
		return err
	}
	for _, trait := range index.Traits {
		u.add(trait)
	}
	channels, err := svc.Resources(ctx, control.KindChannel)
	for i := range channels {
		u.addChannel(channels[i].Spec)
	}
	return err
}

// addChannel notes the traits with a recipient's address and time zone.
func (u traitUses) addChannel(document []byte) {
	var channel struct {
		Address struct{ Trait string } `json:"address"`
		Hours   json.RawMessage        `json:"send_during"`
	}
	if json.Unmarshal(document, &channel) != nil {
		return // an invalid one sends nothing
	}
	u.add(channel.Address.Trait)
	if hours, err := audience.ParseHours("send_during", channel.Hours); err == nil {
		u.addZone(hours)
	}
}

// addZone notes the trait that names the zone of some hours, which may be nil.
func (u traitUses) addZone(hours *audience.TimeOfDay) {
	if hours != nil && hours.ZoneTrait != "" {
		u.add(hours.ZoneTrait)
	}
}

// add notes a path and its parents, and returns the path's use.
func (u traitUses) add(path string) *traitUse {
	for end := range len(path) + 1 {
		if whole := end == len(path) || path[end] == '.'; whole && u[path[:end]] == nil {
			u[path[:end]] = &traitUse{}
		}
	}
	return u[path]
}

func (u traitUses) addComparison(prefix string, c *audience.Comparison) {
	use := u.add(prefix + c.Path)
	for _, op := range c.Operators {
		if rows, ok := op.Operand.(*audience.Rows); ok {
			for i := range rows.Where {
				u.addComparison(prefix+c.Path+".", &rows.Where[i])
			}
		} else if !op.Op.TestsPresence() {
			use.compared(op.Operand)
			use.zoned = use.zoned || hasZone(op)
			use.list = use.list || textlist.IsExpected(c.Path, string(op.Op))
		}
	}
}
