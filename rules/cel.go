package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// celTest is one distinct CEL expression of a rule set, shared by all
// matchers that name it.
type celTest struct{ program cel.Program }

// holds evaluates the expression for an event. An error, including the cost limit, gives false. failed is set
// for any error but a missing field, such as a value that cannot be compared or converted.
func (t *celTest) holds(vars *celVars) (holds, failed bool) {
	out, _, err := t.program.Eval(vars)
	if err != nil {
		return false, !strings.HasPrefix(err.Error(), "no such key")
	}
	return out == types.True, false
}

// Parse is [audience.Parse], but if a file has errors it also reports those of its CEL expressions. Otherwise
// CEL errors are left to [Compile], except that an expression is too costly to compile.
func Parse(file string, src []byte) ([]*audience.Definition, error) {
	defs, _, err := ParseResources(file, src, nil)
	return defs, err
}

// ParseResources is [Parse] for a file that may also hold resources of the given
// kinds: see [audience.ParseResources].
func ParseResources(file string, src []byte, kinds []string) ([]*audience.Definition, []audience.Resource, error) {
	var c celCompiler
	var budget celfunc.Budget
	defs, resources, err := audience.ParseResources(file, src, kinds, func(m *audience.Match) audience.Diagnostics {
		if budget.Exhausted() {
			return nil
		}
		if costly := budget.Where(m); costly != nil {
			return costly
		}
		_, refused := c.test(m.CEL)
		for i := range refused {
			refused[i] = celPlaced(refused[i], m)
		}
		return refused
	})
	if refused := budget.Definitions(defs); refused != nil {
		return nil, nil, refused.WithSource(file, src)
	}
	return defs, resources, err
}

// celCompiler compiles the CEL expressions of one rule set, each text once.
type celCompiler struct {
	env   *cel.Env
	level level.Level         // zero for the newest
	tests map[string]*celTest // nil for an invalid expression
}

// test returns the compiled expression. It returns the diagnostics only at the first use of a text.
func (c *celCompiler) test(text string) (*celTest, audience.Diagnostics) {
	if known, ok := c.tests[text]; ok {
		return known, nil
	}
	if c.tests == nil {
		c.tests = make(map[string]*celTest)
	}
	t, refused := c.compile(text)
	c.tests[text] = t
	return t, refused
}

func newCELEnv() *cel.Env {
	object := cel.MapType(cel.StringType, cel.DynType)
	return newBaseCELEnv(
		cel.Variable("properties", object),
		cel.Variable("context", object),
		cel.Variable("traits", object),
		cel.Variable("event", cel.StringType),
		cel.Variable("time", cel.DoubleType),
	)
}

// newBaseCELEnv returns the environment that all expressions share, with some variables.
func newBaseCELEnv(variables ...cel.EnvOption) *cel.Env {
	env, err := cel.NewEnv(append(variables, cel.CustomTypeAdapter(celAdapter{}), celfunc.Functions())...)
	if err != nil {
		panic("rules: the environment of CEL: " + err.Error())
	}
	return env
}

// check parses and type-checks an expression.
func (c *celCompiler) check(text string) (*cel.Ast, audience.Diagnostics) {
	if c.env == nil {
		c.env = newCELEnv()
	}
	checked, issues := c.env.Compile(text)
	if issues.Err() != nil {
		return nil, celDiagnostics(issues)
	}
	root := checked.NativeRep().Expr()
	if err := celfunc.CheckSumLevel(cmp.Or(c.level, level.Newest)); err != nil && celfunc.CallsSum(root) {
		return nil, audience.Diagnostics{{Message: err.Error()}}
	}
	return checked, celRefusals(root)
}

func (c *celCompiler) compile(text string) (*celTest, audience.Diagnostics) {
	checked, refused := c.check(text)
	if refused != nil {
		return nil, refused
	}
	if out := checked.OutputType(); !out.IsExactType(cel.BoolType) && !out.IsExactType(cel.DynType) {
		return nil, audience.Diagnostics{{
			Message: fmt.Sprintf("a CEL expression in where must be boolean, but this has type %s", cel.FormatCELType(out)),
			Remedy:  "compare it, as in size(properties.items) > 0",
		}}
	}
	program, refused := c.program(checked)
	if refused != nil {
		return nil, refused
	}
	return &celTest{program}, nil
}

// program prepares a checked expression for evaluation within the cost limit.
func (c *celCompiler) program(checked *cel.Ast) (cel.Program, audience.Diagnostics) {
	if least, err := c.env.EstimateCost(checked, celSizes{}); err != nil || least.Min > audience.CELCostMax {
		return nil, audience.Diagnostics{{Message: fmt.Sprintf("the CEL expression costs at least %d: the limit is %d", least.Min, audience.CELCostMax)}}
	}
	program, err := c.env.Program(checked, cel.EvalOptions(cel.OptOptimize), cel.CostLimit(audience.CELCostMax))
	if err != nil { // constant folding failed, as for int('x'): let it fail at run time
		program, err = c.env.Program(checked, cel.CostLimit(audience.CELCostMax))
	}
	if err != nil {
		return nil, audience.Diagnostics{{Message: "the CEL expression cannot be evaluated: " + err.Error()}}
	}
	return program, nil
}

// celDiagnostics converts the errors of CEL's parser and type checker.
func celDiagnostics(issues *cel.Issues) audience.Diagnostics {
	var out audience.Diagnostics
	for _, e := range issues.Errors() {
		message := strings.ReplaceAll(strings.TrimSuffix(e.Message, " (in container '')"), "\n", " ")
		// The list of expected tokens is too long to help.
		if text, _, long := strings.Cut(message, " expecting {"); long {
			message = strings.Replace(text, "input '<EOF>'", "end", 1)
		}
		d := audience.Diagnostic{Message: "where as a CEL expression: " + message}
		if e.Location != nil && e.Location.Line() > 0 {
			d.Place = audience.Place{Line: e.Location.Line(), Column: e.Location.Column() + 1}
		}
		if word, undeclared := strings.CutPrefix(e.Message, "undeclared reference to '"); undeclared {
			word, _, _ = strings.Cut(word, "'")
			d.Nearest = audience.NearestWord(word, []string{"properties", "context", "traits", "event", "time"})
			d.Remedy = "the available variables are properties, context, traits, event and time"
		}
		if strings.Contains(e.Message, "Syntax error") {
			d.Remedy = "use && for and, || for or, ! for not; put a name with special characters in brackets: properties['$url']"
		}
		out = append(out, d)
	}
	return out
}

// celPlaced converts a diagnostic's position within an expression to its position in the source file.
func celPlaced(d audience.Diagnostic, m *audience.Match) audience.Diagnostic {
	in, text := d.Place, m.CELText
	switch {
	case in.Line > 0 && text.Line > 0:
		d.Place = audience.Place{File: text.File, Line: text.Line + in.Line - 1, Column: text.Column + in.Column - 1}
		return d
	case in.Line > 0:
		d.Message += fmt.Sprintf(", at %d:%d of it", in.Line, in.Column)
	}
	d.Place = cmp.Or(m.CELAt, m.Place)
	return d
}

// celRefusals reports valid CEL that audiences must not use: nondeterministic constructs, and regular
// expressions that an event could supply.
func celRefusals(root ast.Expr) audience.Diagnostics {
	var out audience.Diagnostics
	allowed := append(resultObjects(nil, root), lookupTables(root)...)
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if message := celRefusal(e); message != "" && !slices.Contains(allowed, e.ID()) {
			out = append(out, audience.Diagnostic{Message: "where as a CEL expression: " + message})
		}
	}))
	return out
}

// lookupTables returns the ids of the map literals with literal text keys that are indexed at once, such as a table
// of exchange rates. The order of their keys cannot show.
func lookupTables(root ast.Expr) (ids []int64) {
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.CallKind || e.AsCall().FunctionName() != operators.Index {
			return
		}
		if table := e.AsCall().Args()[0]; table.Kind() == ast.MapKind && hasQuotedNames(table.AsMap()) {
			ids = append(ids, table.ID())
		}
	}))
	return ids
}

func hasQuotedNames(m ast.MapExpr) bool {
	return !slices.ContainsFunc(m.Entries(), func(entry ast.EntryExpr) bool {
		key := entry.AsMapEntry().Key()
		return key.Kind() != ast.LiteralKind || key.AsLiteral().Type() != types.StringType
	})
}

// resultObjects appends the ids of the map literals with literal text keys that only become part of x's
// result. No operation reads those, so the order of their keys cannot show.
func resultObjects(ids []int64, x ast.Expr) []int64 {
	var parts []ast.Expr
	switch x.Kind() {
	case ast.MapKind:
		if !hasQuotedNames(x.AsMap()) {
			return ids
		}
		for _, entry := range x.AsMap().Entries() {
			parts = append(parts, entry.AsMapEntry().Value())
		}
		ids = append(ids, x.ID())
	case ast.ListKind:
		parts = x.AsList().Elements()
	case ast.ComprehensionKind: // the step of map appends to the result
		parts = append(parts, x.AsComprehension().LoopStep())
	case ast.CallKind:
		switch call := x.AsCall(); call.FunctionName() {
		case operators.Add:
			parts = call.Args()
		case operators.Conditional:
			parts = call.Args()[1:]
		}
	default:
	}
	for _, part := range parts {
		ids = resultObjects(ids, part)
	}
	return ids
}

func celRefusal(e ast.Expr) string {
	switch e.Kind() {
	case ast.StructKind:
		return "message literals such as " + audience.ClipWord(e.AsStruct().TypeName()) + " are not supported"
	case ast.MapKind:
		// Their keys would be iterated in random order.
		return "map literals are not supported, except with quoted names in a formula's result or a lookup such as {'a': 1.0}[x]: use a list with in"
	case ast.CallKind:
	default:
		return ""
	}
	call := e.AsCall()
	args := call.Args()
	switch name := call.FunctionName(); {
	case name == "matches" && (len(args) == 0 || args[len(args)-1].Kind() != ast.LiteralKind):
		return "the pattern of matches must be a literal"
	case strings.HasPrefix(name, "get") && call.IsMemberFunction() && len(args) > 0:
		return name + " accepts no time zone here: it uses UTC"
	}
	return ""
}

// celSizes tells CEL's cost estimator that the sizes of an event's values are unknown.
type celSizes struct{}

func (celSizes) EstimateSize(cost.AstNode) *cost.SizeEstimate { return nil }

func (celSizes) EstimateCallCost(string, string, *cost.AstNode, []cost.AstNode) *cost.CallEstimate {
	return nil
}
