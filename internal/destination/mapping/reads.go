package mapping

import (
	"maps"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/celfunc"
)

// Read is a formula's use of a carried field or an attribute.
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
	// Attributes are the recipient's attributes that it names, as in user.email, sorted. ReadsAttributes is
	// set if it uses the variable user at all.
	Attributes      []Read
	ReadsAttributes bool
	// ReadsUser is set if the formula reads the user's key or one of their IDs.
	ReadsUser bool
	// ReadsType is set if the formula can tell an entry from an exit.
	ReadsType bool
	// CallsSum is set if it calls a list's sum(), which older releases lack.
	CallsSum bool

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
	out := Formula{Path: f.path, compiled: f}
	data := map[string]bool{}
	attributes := map[string]bool{}
	out.CallsSum = celfunc.CallsSum(checked.Expr())
	users := []string{"key", "userId", "anonymousId"}
	isUser := userIdentifiers(checked)
	ast.PreOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch operand, name, guarded := selection(e); {
		case operand == nil:
			out.ReadsUser = out.ReadsUser || slices.Contains(users, e.AsIdent())
			out.ReadsType = out.ReadsType || e.AsIdent() == "entered"
			out.ReadsAttributes = out.ReadsAttributes || isUser[e.ID()]
		case isData(operand):
			data[name] = data[name] || guarded
		case isUser[operand.ID()]:
			attributes[name] = attributes[name] || guarded
		case operand.AsIdent() == "transition":
			out.ReadsUser = out.ReadsUser || slices.Contains(users, name)
			out.ReadsType = out.ReadsType || name == "type"
		}
	}))
	out.ReadsUser = out.ReadsUser || checked.Expr().AsIdent() == "transition"
	out.ReadsType = out.ReadsType || checked.Expr().AsIdent() == "transition"
	out.Reads, out.Attributes = sortedReads(data), sortedReads(attributes)
	f.attributes = out.Attributes
	return out
}

func sortedReads(optional map[string]bool) (reads []Read) {
	for _, name := range slices.Sorted(maps.Keys(optional)) {
		reads = append(reads, Read{name, optional[name]})
	}
	return reads
}

// userIdentifiers returns the ids of the expressions that are the variable user, and not a macro's variable of that
// name, as in data.seats.map(user, user.name).
func userIdentifiers(checked *ast.AST) map[int64]bool {
	ids := map[int64]bool{}
	shadow := ast.NewExprVisitor(func(e ast.Expr) { delete(ids, e.ID()) })
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch loop := e.AsComprehension(); {
		case e.AsIdent() == "user":
			ids[e.ID()] = true
		case e.Kind() == ast.ComprehensionKind && (loop.IterVar() == "user" || loop.AccuVar() == "user"):
			ast.PreOrderVisit(loop.LoopStep(), shadow)
			ast.PreOrderVisit(loop.Result(), shadow)
		}
	}))
	return ids
}

// isData reports whether an expression is data or transition.data.
func isData(e ast.Expr) bool {
	operand, name, _ := selection(e)
	ofTransition := name == "data" && operand.AsIdent() == "transition"
	return e.AsIdent() == "data" || ofTransition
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
