package rules

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// formulaExpression compiles a formula over attributes. Each formula has its own
// environment, which declares the attributes that it names with their types.
func (c *compiler) formulaExpression(v *audience.Value) *expression {
	if c.formulaEnv == nil {
		c.formulaEnv = newBaseCELEnv()
	}
	x := &expression{result: cel.DynType}
	fingerprint := v.Formula
	var variables []cel.EnvOption
	declare := func(a *attribute) {
		input := c.resolve(a, v.Place)
		x.inputs = append(x.inputs, a)
		variables = append(variables, cel.Variable(a.name, input.result))
		fingerprint += fmt.Sprintf(" %s=%x", a.name, input.fingerprint)
	}
	for _, name := range freeNames(c.formulaEnv, v) {
		if a := c.attribute(name); a != nil {
			declare(a)
		}
	}
	for _, named := range v.Named() {
		if a := c.rs.values.byName[named.Name]; a != nil && a.scope == c.scope {
			c.refuse(named.Value.Place, "%q is both an attribute and a value under with: rename one", named.Name)
		}
		declare(&attribute{name: named.Name, scope: c.scope, inline: true, value: c.expression(named.Value)})
	}
	x.fingerprint = textID(fingerprint)
	env, err := c.formulaEnv.Extend(variables...)
	if err != nil {
		c.refuse(v.Place, "formula: %v", err)
		return x
	}
	for _, d := range x.compileFormula(&celCompiler{env: env, level: c.rs.level}, v.Formula) {
		c.refused = append(c.refused, c.formulaDiagnostic(d, v))
	}
	return x
}

// freeNames returns the names in a formula that with does not define, sorted; none if it has a syntax error.
func freeNames(env *cel.Env, v *audience.Value) []string {
	parsed, issues := env.Parse(v.Formula)
	if issues.Err() != nil {
		return nil
	}
	return slices.DeleteFunc(identifiersOf(parsed.NativeRep().Expr()), func(name string) bool {
		return slices.ContainsFunc(v.Named(), func(n audience.NamedValue) bool { return n.Name == name })
	})
}

func identifiersOf(root ast.Expr) []string {
	var names []string
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.IdentKind {
			names = append(names, strings.TrimPrefix(e.AsIdent(), "."))
		}
	}))
	return sortedSet(names)
}

func (x *expression) compileFormula(compiler *celCompiler, formula string) audience.Diagnostics {
	checked, refused := compiler.check(formula)
	if refused != nil {
		return refused
	}
	untyped := func(e ast.Expr) bool { return checked.NativeRep().GetType(e.ID()).Kind() == types.DynKind }
	if slices.ContainsFunc(besideIntegers(checked.NativeRep()), untyped) { // CEL allows it, but no attribute is an integer
		return audience.Diagnostics{{Message: "formula: arithmetic on an attribute and an integer always fails", Remedy: doublesRemedy}}
	}
	switch out := checked.OutputType(); out.Kind() {
	case types.DoubleKind, types.IntKind, types.UintKind:
		x.result = cel.NullableType(cel.DoubleType)
	case types.DynKind, types.BoolKind, types.StringKind, types.ListKind, types.MapKind:
	default:
		return audience.Diagnostics{{Message: "formula: the result must be a JSON value, but has type " + cel.FormatCELType(out)}}
	}
	x.output = checked.OutputType()
	x.trends = trendsOf(checked.NativeRep().Expr())
	x.program, refused = compiler.program(checked)
	if refused != nil {
		return refused
	}
	names := make([]string, len(x.inputs))
	for i, a := range x.inputs {
		names[i] = a.name
	}
	x.parts = newFormulaPart(compiler.env, checked.NativeRep(), checked.NativeRep().Expr(), names)
	return nil
}

const doublesRemedy = "numbers in attributes are doubles: write 2.0 for 2"

// besideIntegers returns the operands of arithmetic whose other operand is an integer.
func besideIntegers(checked *ast.AST) (operands []ast.Expr) {
	arithmetic := []string{operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo}
	ast.PostOrderVisit(checked.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		args := e.AsCall().Args() // none unless it is a call
		for i, arg := range args {
			if slices.Contains(arithmetic, e.AsCall().FunctionName()) && checked.GetType(arg.ID()).Kind() == types.IntKind {
				operands = append(operands, args[1-i])
			}
		}
	}))
	return operands
}

// formulaDiagnostic rewords a diagnostic of the CEL compiler, whose messages are written for where.
func (c *compiler) formulaDiagnostic(d audience.Diagnostic, v *audience.Value) audience.Diagnostic {
	d.Message = strings.Replace(d.Message, "where as a CEL expression", "formula", 1)
	if _, word, undeclared := strings.Cut(d.Message, "undeclared reference to '"); undeclared {
		var names []string
		for _, a := range c.rs.attributes() {
			names = append(names, a.name)
		}
		for _, named := range v.Named() {
			names = append(names, named.Name)
		}
		word = strings.TrimSuffix(word, "'")
		if slices.Contains(freeNames(c.formulaEnv, v), word) {
			d.Message, d.Nearest = fmt.Sprintf("formula: there is no attribute %q", word), audience.NearestWord(word, names)
			d.Remedy = "name the value under with, or define an attribute in its own document"
		} else {
			d.Message = fmt.Sprintf("formula: there is no function %q", word)
			d.Nearest = ""
			d.Remedy = "formulas have the standard functions of CEL, and its math and list extensions"
		}
	}
	if strings.Contains(d.Message, "no matching overload") && strings.Contains(d.Message, "int") {
		d.Remedy = doublesRemedy
	}
	return celPlaced(d, &audience.Match{Place: v.Place})
}

// formula evaluates a formula. A missing attribute is null; an error gives a missing value,
// which is inexact if a limit caused it.
func (e *Evaluator) formula(x *expression) valueResult {
	y := valueResult{next: membership.Never}
	inputs := make([]any, 0, 8)
	for _, a := range x.inputs {
		input := e.evaluate(a.value)
		inputs = append(inputs, input.value)
		y.inexact, y.next = y.inexact || input.inexact, min(y.next, input.next)
	}
	result := e.memoized(x, inputs, func() valueResult { return x.run(e, inputs) })
	y.value, y.inexact = result.value, y.inexact || result.inexact
	return y
}

// run evaluates a formula on the values of its inputs.
func (x *expression) run(e *Evaluator, inputs []any) valueResult {
	variables := make(map[string]any, len(inputs))
	for i, a := range x.inputs {
		variables[a.name] = inputs[i]
	}
	if x.parts != nil && slices.ContainsFunc(inputs, e.large) {
		if y, ok := x.byParts(e, variables); ok {
			return y
		}
	}
	out, _, err := x.program.Eval(variables)
	if err != nil {
		return valueResult{inexact: costExceeded(err), next: membership.Never}
	}
	return formulaResult(out)
}

func formulaResult(out ref.Val) valueResult {
	plain, ok := celPlain(out)
	return valueResult{value: plain, inexact: !ok && out.Type() != types.DoubleType, next: membership.Never}
}
