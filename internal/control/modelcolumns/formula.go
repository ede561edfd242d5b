package modelcolumns

import (
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// A formula reaches a column in several steps. With cart as a value of a model, cart.exists(p, p.price * 2.0 > 50.0)
// binds p to its rows, selects their price, and multiplies that. So each expression has an origin in the model, and its
// operator says which kind of value it must be.

// The kinds that an operator needs, named like the types of a sync.
const (
	anyKind     = ""
	numberKind  = "number"
	booleanKind = "boolean"
)

// origin says which part of a model an expression gives, alone or in a list. The zero value is none.
type origin struct {
	rows   bool
	column string
}

// operand is a column that a formula uses as a number or a boolean.
type operand struct{ column, kind string }

// variables are the origins of a formula's names.
type variables map[string]origin

// formulaReader finds the operands of formulas that are columns of one model.
type formulaReader struct {
	model      *audience.Model
	attributes map[string]*audience.Value
}

func newFormulaReader(model *audience.Model, attributes []audience.Versioned) *formulaReader {
	r := &formulaReader{model: model, attributes: make(map[string]*audience.Value)}
	for _, d := range attributes {
		if value, ok := d.When.(*audience.Value); ok {
			r.attributes[d.Attribute()] = value
		}
	}
	return r
}

// operands returns the different operands of a value's formula, if it has one.
func (r *formulaReader) operands(v *audience.Value) []operand {
	if v.Of != nil {
		return nil
	}
	parsed := celfunc.Parse(v.Formula)
	if parsed == nil {
		return nil
	}
	names := make(variables)
	for name, value := range r.attributes {
		names[name] = r.originOf(value)
	}
	for _, named := range v.Named() {
		names[named.Name] = r.originOf(named.Value)
	}
	var w operandWalk
	w.visit(parsed, names, anyKind)
	return w.found
}

// originOf returns the origin of a value. Sums and other aggregates read text as numbers, so they have none.
func (r *formulaReader) originOf(v *audience.Value) origin {
	switch source := v.Of.(type) {
	case *audience.ModelRows:
		return origin{rows: source.Model == r.model.Name}
	case *audience.Aggregate:
		if source.Kind == audience.First || source.Kind == audience.Last {
			return r.originOfPath(source.Property)
		}
	case *audience.ContextProperty:
		return r.originOfPath("context." + source.Path)
	case *audience.AttributeRef:
		if value := r.attributes[source.Path]; value != nil { // the compiler has refused cycles
			return r.originOf(value)
		}
	}
	return origin{}
}

func (r *formulaReader) originOfPath(path string) origin {
	for _, id := range r.model.IDs {
		if column, ok := strings.CutPrefix(path, id+"."); ok {
			return origin{column: column}
		}
	}
	return origin{}
}

// operandWalk collects the operands of one formula.
type operandWalk struct{ found []operand }

// visit returns the origin of an expression that must be of a kind.
func (w *operandWalk) visit(e ast.Expr, names variables, kind string) origin {
	var from origin
	switch e.Kind() {
	case ast.IdentKind:
		from = names[e.AsIdent()]
	case ast.SelectKind:
		selected := e.AsSelect()
		if rows := w.visit(selected.Operand(), names, anyKind).rows; rows && !selected.IsTestOnly() {
			from.column = selected.FieldName()
		}
	case ast.CallKind:
		from = w.call(e.AsCall(), names, kind)
	case ast.ComprehensionKind:
		from = w.loop(e.AsComprehension(), names)
	default:
		from = w.literal(e, names)
	}
	use := operand{column: from.column, kind: kind}
	if use.column != "" && kind != anyKind && !slices.Contains(w.found, use) {
		w.found = append(w.found, use)
	}
	return from
}

// literal visits the members of a list or a map. A list has the origin of its last member.
func (w *operandWalk) literal(e ast.Expr, names variables) (from origin) {
	switch e.Kind() {
	case ast.ListKind:
		for _, member := range e.AsList().Elements() {
			from = w.visit(member, names, anyKind)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.visit(entry.AsMapEntry().Value(), names, anyKind)
		}
	default:
	}
	return from
}

// loop visits a macro such as filter or map. Its result has the origin of what each step appends.
func (w *operandWalk) loop(c ast.ComprehensionExpr, names variables) origin {
	inner := maps.Clone(names)
	inner[c.IterVar()] = w.visit(c.IterRange(), names, anyKind)
	inner[c.AccuVar()] = w.visit(c.AccuInit(), names, anyKind)
	if appended := w.visit(c.LoopStep(), inner, anyKind); appended != (origin{}) {
		inner[c.AccuVar()] = appended
	}
	return w.visit(c.Result(), inner, anyKind)
}

// call visits the arguments of a call whose result must be of a kind.
func (w *operandWalk) call(c ast.CallExpr, names variables, kind string) origin {
	args := c.Args()
	if c.IsMemberFunction() {
		args = slices.Concat([]ast.Expr{c.Target()}, args)
	}
	origins := make([]origin, len(args))
	for i, arg := range args {
		origins[i] = w.visit(arg, names, argumentKind(c.FunctionName(), args, i, kind))
	}
	switch c.FunctionName() {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		if column, named := args[1].AsLiteral().(types.String); named && origins[0].rows {
			return origin{column: string(column)}
		}
		return origins[0]
	case operators.Conditional, operators.Add: // filter and map append with these
		return origins[1]
	case "first", "last", "value", "orValue", "@bounded", "distinct", "reverse", "slice", "sort", "@sortByAssociatedKeys":
		return origins[0]
	}
	return origin{}
}

// argumentKind returns the kind that a function needs as one of its arguments, if its result must be of a kind.
func argumentKind(function string, args []ast.Expr, i int, result string) string {
	switch function {
	case operators.Multiply, operators.Divide, operators.Modulo, operators.Subtract, operators.Negate:
		return numberKind
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		return booleanKind
	case operators.Conditional:
		if i == 0 {
			return booleanKind
		}
		return result
	case operators.Add: // it also joins texts
		if result == numberKind {
			return numberKind
		}
		return literalKind(args[1-i])
	case operators.Equals, operators.NotEquals:
		return literalKind(args[1-i])
	case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		if _, ofTexts := args[1-i].AsLiteral().(types.String); !ofTexts {
			return numberKind
		}
	}
	return anyKind
}

func literalKind(e ast.Expr) string {
	switch e.AsLiteral().(type) {
	case types.Double, types.Int, types.Uint:
		return numberKind
	case types.Bool:
		return booleanKind
	}
	return anyKind
}
