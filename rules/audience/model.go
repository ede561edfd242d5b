package audience

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The limits of models.
const (
	// ModelsMax bounds the models of an installation.
	ModelsMax = 8
	// ModelPathsMax bounds the id paths of one model.
	ModelPathsMax = 16
	// ModelIDsMax is how many of its ids a [ModelRows] reads.
	ModelIDsMax = 100
)

// Model declares a shared table, such as products or accounts, which a stored sync loads.
type Model struct {
	Name string
	// IDs are the paths at which events name a row, as in where, sorted. A path that continues past one reads that row.
	IDs []string
}

// ModelKey returns the key under which a model's declaration is stored, listed and deleted: "model:NAME".
func ModelKey(name string) membership.AudienceKey { return JoinKey(KindModel, name) }

// Covers reports whether a path of an event is one of the model's id paths, or continues past one.
func (m *Model) Covers(path string) bool {
	return slices.ContainsFunc(m.IDs, func(id string) bool { return atOrBelow(path, id) })
}

func atOrBelow(path, root string) bool { return strings.HasPrefix(path+".", root+".") }

// modelDefinition reads a model's document.
func (p *parser) modelDefinition(m parserMapping) *Definition {
	model := &Model{Name: p.entityName(m.get(KindModel), KindModel)}
	d := &Definition{Place: m.Place, Audience: ModelKey(model.Name), Model: model}
	p.only(m, "a model", []string{KindModel, "name", "description", "id"})
	for _, f := range m.fields {
		switch f.name {
		case "id":
			model.IDs = p.idPaths(f.value)
		case "name", "description":
			p.definitionField(d, f)
		}
	}
	return d
}

// idPaths reads one id path of a model, or a list of them.
func (p *parser) idPaths(n *parserNode) []string {
	items := []*parserNode{n}
	if n.kind == parserList {
		items = p.list(n, "id")
	}
	if len(items) > ModelPathsMax {
		p.report(n.Place, fmt.Sprintf("id has %d paths: the limit is %d", len(items), ModelPathsMax), "")
		return nil
	}
	var paths []string
	for _, item := range items {
		path := p.path(item, "id")
		if path == "context" || path == "traits" {
			p.report(item.Place, fmt.Sprintf("id cannot be the whole of %s", path), fmt.Sprintf("name the id in it, as in %s.account_id", path))
		}
		if rest, ok := strings.CutPrefix(path, "properties."); ok {
			p.report(item.Place, fmt.Sprintf("id %q looks inside a property called properties", path), "paths already start at properties: write "+rest)
		}
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func (m *Model) canonical() canonicalObject {
	out := canonicalObject{{KindModel, canonicalText(m.Name)}}
	if len(m.IDs) > 0 {
		out.set("id", canonicalArray(canonicalTexts(m.IDs)))
	}
	return out
}

// models checks the number of models, that each path belongs to one, and the references to them.
func (c *checkedSet) models() {
	var models []*Model
	var names []string
	for _, d := range c.order {
		if d.Model == nil {
			continue
		}
		models = append(models, d.Model)
		names = append(names, d.Model.Name)
		if len(models) == ModelsMax+1 {
			c.report(d.Place, fmt.Sprintf("more than %d models", ModelsMax), "delete one that is no longer used")
			return
		}
		c.overlappingIDs(d, models)
	}
	for _, d := range c.order {
		Walk(&Group{Of: d.Roots()}, func(cond Condition) {
			if read, ok := cond.(*ModelRows); ok && c.byKey[ModelKey(read.Model)] == nil {
				c.diags = append(c.diags, Diagnostic{
					Place: read.Place, Message: fmt.Sprintf("there is no model %q", read.Model), Nearest: NearestWord(read.Model, names),
					Remedy: "declare it in a document that starts with model: " + read.Model,
				})
			}
		})
	}
}

// overlappingIDs reports an id path of d that equals or continues another among models, which end with d's own.
func (c *checkedSet) overlappingIDs(d *Definition, models []*Model) {
	for _, other := range models {
		for _, theirs := range other.IDs {
			for _, own := range d.Model.IDs {
				itself := other == d.Model && own <= theirs // each pair of one model is reported once
				if !itself && (atOrBelow(own, theirs) || atOrBelow(theirs, own)) {
					c.report(d.Place, fmt.Sprintf("the id %s of model %s overlaps the id %s of model %s", own, d.Model.Name, theirs, other.Name),
						"a path belongs to one model: remove one of them")
				}
			}
		}
	}
}

// celPath matches a chain of names in CEL, and the parenthesis that makes its last name a method.
var celPath = regexp.MustCompile(`(\w+(?:\.\??\w+)+)\s*(\(?)`)

// columnInCEL warns about an expression that continues past an id path. CEL sees the event as it was sent.
func (l *linter) columnInCEL(at Place, expression string) {
	for _, chain := range celPath.FindAllStringSubmatch(expression, -1) {
		names := strings.Split(strings.ReplaceAll(chain[1], "?", ""), ".")
		if chain[2] != "" {
			names = names[:len(names)-1]
		}
		for _, m := range l.models {
			if path := m.pathPastID(names); path != "" {
				l.reportLeniently(at, fmt.Sprintf("CEL reads %s from the event as it was sent, not from model %s", chain[1], m.Name),
					fmt.Sprintf("to read the model, write the path %s without CEL", path))
				return
			}
		}
	}
}

// pathPastID returns the path that a chain of names in CEL stands for, if it continues past an id path. The chain may
// start at a row of a list: with the id path products.sku, p.sku.price stands for products.sku.price.
func (m *Model) pathPastID(names []string) string {
	rest := strings.Join(names[1:], ".")
	for _, id := range m.IDs {
		list, field := "", id
		switch dot := strings.LastIndexByte(id, '.'); {
		case strings.HasPrefix(id, names[0]+"."): // as with context
			list, field = id[:len(names[0])+1], id[len(names[0])+1:]
		case names[0] != "properties" && dot > 0:
			list, field = id[:dot+1], id[dot+1:]
		case names[0] != "properties":
			continue
		}
		if strings.HasPrefix(rest, field+".") {
			return list + rest
		}
	}
	return ""
}

func schemaModel() schema {
	paths := schemaAnyOf(schemaRef("path"), schema{"type": "array", "items": schemaRef("path"), "minItems": 1, "maxItems": ModelPathsMax})
	return schemaMapping("One model: a shared table, such as products or accounts, that a stored sync loads.", schema{
		KindModel:     schemaEntityName("The name."),
		"name":        schemaDescribed(schemaRef("text"), "A display name."),
		"description": schemaDescribed(schemaRef("text"), "What the model is for."),
		"id":          schemaDescribed(paths, "The paths at which events name a row, as in where."),
	}, KindModel)
}
