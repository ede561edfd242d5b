package rules

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// In `rows.exists(r, r.sale) && views > 2.0` every view changes an input, but not the costly part. So a
// formula is also compiled as a tree of parts. Each part reads fewer attributes than its parent, and is
// cached separately. The tree is used only if an input is large.

// formulaPart is a formula, or a subexpression of one, with variables in place of its own parts.
type formulaPart struct {
	program cel.Program
	inputs  []string                // the attributes that it reads, also through parts
	parts   map[string]*formulaPart // by variable
}

// partResult is the result of a part, which may be an error, with its cost in the units of CEL.
type partResult struct {
	out   ref.Val
	cost  uint64
	parts uint64 // the number of parts that were read
}

// partCostError bounds by how much reading a part as a variable changes a formula's cost.
const partCostError = 3

// newFormulaPart compiles a checked expression over some attributes. It returns nil if CEL
// cannot plan it, and the whole formula is then used.
func newFormulaPart(env *cel.Env, checked *ast.AST, root ast.Expr, attributes []string) *formulaPart {
	factory := ast.NewExprFactory()
	own := ast.NewCheckedAST(ast.NewAST(factory.CopyExpr(root), checked.SourceInfo()), checked.TypeMap(), maps.Clone(checked.ReferenceMap()))
	p := &formulaPart{inputs: namesIn(root, attributes), parts: make(map[string]*formulaPart)}
	var divide func(ast.Expr)
	divide = func(outer ast.Expr) {
		for _, x := range operandsOf(outer) {
			reads, costly := len(namesIn(x, attributes)), x.Kind() == ast.CallKind || x.Kind() == ast.ComprehensionKind
			if !costly || reads == 0 || reads == len(p.inputs) {
				divide(x)
			} else if part := newFormulaPart(env, checked, x, attributes); part != nil {
				name := "@part" + strconv.Itoa(len(p.parts))
				p.parts[name] = part
				x.SetKindCase(factory.NewIdent(x.ID(), name))
				own.SetReference(x.ID(), ast.NewIdentReference(name, nil))
			}
		}
	}
	divide(own.Expr())
	var err error
	if p.program, err = env.PlanProgram(own, cel.EvalOptions(cel.OptOptimize), cel.CostLimit(audience.CELCostMax)); err != nil {
		return nil
	}
	return p
}

// operandsOf returns the subexpressions that are evaluated at most once, and in the same scope.
func operandsOf(x ast.Expr) []ast.Expr {
	switch x.Kind() {
	case ast.CallKind:
		if call := x.AsCall(); call.IsMemberFunction() {
			return append([]ast.Expr{call.Target()}, call.Args()...)
		}
		return x.AsCall().Args()
	case ast.ListKind:
		return x.AsList().Elements()
	case ast.SelectKind:
		return []ast.Expr{x.AsSelect().Operand()}
	case ast.ComprehensionKind:
		return []ast.Expr{x.AsComprehension().IterRange()}
	}
	return nil
}

// namesIn returns the given names that occur as identifiers in an expression.
func namesIn(x ast.Expr, names []string) []string {
	found := identifiersOf(x)
	return slices.DeleteFunc(found, func(name string) bool { return !slices.Contains(names, name) })
}

// partVariables resolves attributes, and evaluates a part when it is read.
type partVariables struct {
	e           *Evaluator
	of          *formulaPart
	attributes  map[string]any
	cost, parts uint64 // of the parts that were read
}

// Parent returns nil: there are no other variables.
func (v *partVariables) Parent() cel.Activation { return nil }

// ResolveName returns a variable.
func (v *partVariables) ResolveName(name string) (any, bool) {
	part := v.of.parts[name]
	if part == nil {
		x, ok := v.attributes[name]
		return x, ok
	}
	if v.cost > 2*audience.CELCostMax { // the formula has failed
		return nil, false
	}
	r := part.evaluate(v.e, v.attributes)
	v.cost, v.parts = v.cost+r.cost, v.parts+r.parts+1
	return r.out, true
}

func (p *formulaPart) evaluate(e *Evaluator, attributes map[string]any) partResult {
	inputs := make([]any, 0, 4)
	for _, name := range p.inputs {
		inputs = append(inputs, attributes[name])
	}
	return e.memoized(p, inputs, func() valueResult {
		variables := &partVariables{e: e, of: p, attributes: attributes}
		out, details, err := p.program.Eval(variables)
		r := partResult{out, variables.cost, variables.parts}
		switch {
		case err != nil && costExceeded(err):
			r.cost += 2*audience.CELCostMax + 1
		case details != nil && details.ActualCost() != nil:
			r.cost += *details.ActualCost()
		}
		if err != nil {
			r.out = types.WrapErr(err)
		}
		return valueResult{value: r, next: membership.Never}
	}).value.(partResult)
}

func costExceeded(err error) bool { return strings.Contains(err.Error(), "cost limit exceeded") }

// byParts evaluates a formula from its parts, with the result of the whole program. It returns false if the
// cost is so near the limit that only the whole program can decide.
func (x *expression) byParts(e *Evaluator, attributes map[string]any) (y valueResult, ok bool) {
	r := x.parts.evaluate(e, attributes)
	switch doubt := r.parts * partCostError; {
	case r.cost > audience.CELCostMax+doubt:
		return valueResult{inexact: true, next: membership.Never}, true
	case r.cost+doubt > audience.CELCostMax:
		return valueResult{}, false
	case types.IsError(r.out):
		return valueResult{next: membership.Never}, true
	}
	var result any = r.out
	if r.out.Type() != types.ListType && r.out.Type() != types.MapType {
		return formulaResult(r.out), true
	}
	switch native := r.out.Value().(type) { // an input gets a new wrapper each time
	case []any, map[string]any:
		result = native
	}
	return e.memoized(&x.parts, []any{result}, func() valueResult { return formulaResult(r.out) }), true
}
