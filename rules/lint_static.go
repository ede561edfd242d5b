package rules

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Judge lints definitions. It is [audience.Judge] with this package's semantics for comparisons and CEL.
func Judge(defs []*audience.Definition, idle audience.Millis) audience.Diagnostics {
	return append(audience.Judge(defs, idle, &lintSemantics{}), celfunc.BeyondLimits(defs)...)
}

// CanRecur is [audience.Changed.CanRecur] with this package's semantics.
func CanRecur(c *audience.Changed) bool { return c.CanRecur(&lintSemantics{}) }

// Lifespan is [audience.Lifespan] with this package's semantics.
func Lifespan(c audience.Condition, all map[membership.AudienceKey]*audience.Definition, idle audience.Millis) audience.Millis {
	return audience.Lifespan(c, all, idle, &lintSemantics{})
}

// lintSemantics evaluates comparisons and CEL expressions for the linter.
type lintSemantics struct{ cel celLinter }

func (m *lintSemantics) Test(c *audience.Comparison) func(any) bool {
	compare, err := prepareComparison(c)
	return func(x any) bool {
		v := valueOf(x)
		return err == nil && compare.holds(&v, 0)
	}
}

func (m *lintSemantics) Expression(text string) audience.Expression {
	return m.cel.expression(text).Expression
}

// celExpression is the result of analysing a CEL expression without an event.
type celExpression struct {
	audience.Expression
	test  *celTest // nil if it does not compile
	paths []string // that it reads, such as properties.a.b
	// mentioned also has the paths that it can do without, as in has(properties.a), and those in brackets.
	mentioned []string
}

// celLinter analyses expressions, each text once.
type celLinter struct {
	compiler celCompiler
	known    map[string]*celExpression
}

func (j *celLinter) expression(text string) *celExpression {
	if known := j.known[text]; known != nil {
		return known
	}
	if j.known == nil {
		j.known = make(map[string]*celExpression)
	}
	x := &celExpression{Expression: celUnknown()}
	j.known[text] = x
	checked, refused := j.compiler.check(text)
	if refused != nil {
		return x // Compile reports the error
	}
	x.paths = celPaths(checked.NativeRep().Expr())
	x.mentioned = celMentions(checked.NativeRep().Expr())
	x.test, _ = j.compiler.test(text)
	if x.test != nil { // a formula need not be boolean
		x.Expression = j.possibleResults(checked)
	}
	x.Mixed = celMixed(checked.NativeRep())
	if i := slices.IndexFunc(x.paths, func(path string) bool { return strings.HasPrefix(path, "traits.") }); i >= 0 {
		x.Trait = x.paths[i]
	}
	return x
}

// celUnknown returns the analysis of an expression that may be true or false.
func celUnknown() audience.Expression { return audience.Expression{MayHold: true, MayFail: true} }

// possibleResults evaluates the expression with all variables unknown. A definite result then holds for every
// event.
func (j *celLinter) possibleResults(checked *cel.Ast) audience.Expression {
	program, err := j.compiler.env.Program(checked, cel.EvalOptions(cel.OptPartialEval), cel.CostLimit(audience.CELCostMax))
	if err != nil {
		return celUnknown()
	}
	var unknown []*cel.AttributePatternType
	for _, name := range []string{"properties", "context", "traits", "event", "time"} {
		unknown = append(unknown, cel.AttributePattern(name))
	}
	vars, err := cel.PartialVars(map[string]any{}, unknown...)
	if err != nil {
		return celUnknown()
	}
	out, _, err := program.Eval(vars)
	switch {
	case err == nil && out == types.True:
		return audience.Expression{MayHold: true}
	case err == nil && types.IsUnknown(out):
		return celUnknown()
	}
	return audience.Expression{MayFail: true} // always false, or always an error
}

// celMixed returns a path that the expression uses in arithmetic with an integer. That always fails: an
// event's numbers are doubles, and CEL does not mix the two.
func celMixed(checked *ast.AST) (path string) {
	for _, operand := range besideIntegers(checked) {
		if found, ok := celPath(operand); ok {
			path = found
		}
	}
	return path
}

// celPaths returns the members of the event's objects that an expression
// reads, sorted.
func celPaths(root ast.Expr) []string {
	var out []string
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if path, ok := celPath(e); ok && strings.Contains(path, ".") && !slices.Contains(out, path) {
			out = append(out, path)
		}
	}))
	slices.Sort(out)
	// The walk also found a.b for a.b.c.
	return slices.DeleteFunc(out, func(path string) bool {
		return slices.ContainsFunc(out, func(longer string) bool { return strings.HasPrefix(longer, path+".") })
	})
}

// celPath returns the path that an expression selects, if it consists of plain names.
func celPath(e ast.Expr) (string, bool) {
	switch e.Kind() {
	case ast.IdentKind:
		name := e.AsIdent()
		return name, name == "properties" || name == "context" || name == "traits"
	case ast.SelectKind:
		s := e.AsSelect()
		path, ok := celPath(s.Operand())
		return path + "." + s.FieldName(), ok && !s.IsTestOnly()
	}
	return "", false
}

// celMentions returns the members of the event's objects that an expression names in any form.
func celMentions(root ast.Expr) (paths []string) {
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if path, ok := celMention(e); ok && strings.Contains(path, ".") {
			paths = append(paths, path)
		}
	}))
	return paths
}

// celMention is [celPath] that also reads has(a.b), a.?b, a['b'], a[?'b'] and 'b' in a.
func celMention(e ast.Expr) (string, bool) {
	if e.Kind() == ast.SelectKind {
		path, ok := celMention(e.AsSelect().Operand())
		return path + "." + e.AsSelect().FieldName(), ok
	}
	if e.Kind() != ast.CallKind {
		return celPath(e)
	}
	var object, key ast.Expr
	switch args := e.AsCall().Args(); e.AsCall().FunctionName() {
	case operators.OptSelect, operators.Index, operators.OptIndex:
		object, key = args[0], args[1]
	case operators.In:
		key, object = args[0], args[1]
	default:
		return "", false
	}
	name, isText := key.AsLiteral().(types.String)
	path, ok := celMention(object)
	return path + "." + string(name), ok && isText
}
