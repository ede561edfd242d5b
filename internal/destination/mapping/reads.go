package mapping

import (
	"maps"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// Read is a formula's use of a carried field.
type Read struct {
	Name string
	// Optional is set if the formula allows for a missing value, as data.?coupon
	// and has(data.coupon) do.
	Optional bool
}

// Formula describes one formula of a Template.
type Formula struct {
	// Path starts with the Template's name, as in {"map", "profile", "email"}.
	Path []string
	// Reads are the carried fields that the formula names, sorted.
	Reads []Read
	// ReadsUser is set if the formula reads the user's key or one of their IDs.
	ReadsUser bool
	// ReadsType is set if the formula can tell an entry from an exit.
	ReadsType bool

	compiled *formula
}

// Formulas returns the formulas of a Template, which may be nil.
func (t *Template) Formulas() []Formula {
	if t == nil {
		return nil
	}
	return t.formulas
}

// Value evaluates the formula alone. It returns nil for an empty optional.
func (f *Formula) Value(in *Input) (any, error) {
	e := evaluation{in: in, budget: SizeMax}
	value, _, err := e.node(f.compiled)
	return value, err
}

// describe finds the inputs that a checked expression reads.
func describe(f *formula, checked *ast.AST) Formula {
	out, optional := Formula{Path: f.path, compiled: f}, map[string]bool{}
	users := []string{"key", "userId", "anonymousId"}
	ast.PreOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch operand, name, guarded := selection(e); {
		case operand == nil:
			out.ReadsUser = out.ReadsUser || slices.Contains(users, e.AsIdent())
			out.ReadsType = out.ReadsType || e.AsIdent() == "entered"
		case isData(operand):
			optional[name] = optional[name] || guarded
		case operand.AsIdent() == "transition":
			out.ReadsUser = out.ReadsUser || slices.Contains(users, name)
			out.ReadsType = out.ReadsType || name == "type"
		}
	}))
	out.ReadsUser = out.ReadsUser || checked.Expr().AsIdent() == "transition"
	for _, name := range slices.Sorted(maps.Keys(optional)) {
		out.Reads = append(out.Reads, Read{name, optional[name]})
	}
	return out
}

// isData reports whether an expression is data or transition.data.
func isData(e ast.Expr) bool {
	operand, name, _ := selection(e)
	return e.AsIdent() == "data" || name == "data" && operand.AsIdent() == "transition"
}

// selection takes apart x.name, x["name"], their optional forms, has(x.name) and
// "name" in x. The operand is nil for any other expression.
func selection(e ast.Expr) (operand ast.Expr, name string, guarded bool) {
	if e.Kind() == ast.SelectKind {
		return e.AsSelect().Operand(), e.AsSelect().FieldName(), e.AsSelect().IsTestOnly()
	}
	call := e.AsCall()
	var key ast.Expr
	switch call.FunctionName() {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		operand, key = call.Args()[0], call.Args()[1]
	case operators.In:
		key, operand = call.Args()[0], call.Args()[1]
	default:
		return nil, "", false
	}
	text, ok := key.AsLiteral().(types.String)
	if !ok {
		return nil, "", false
	}
	return operand, string(text), call.FunctionName() != operators.Index
}
