package celfunc

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
)

// CEL's type checker has no limit of its own. Its work grows with the cube of a type's depth, and a map whose key
// has the type of its value doubles a type's size, so a few hundred bytes can take minutes. Both are bounded from
// the syntax, which is cheap to read.
const (
	depthMax    = 32 // of lists, maps and optional values; each macro in a chain adds its own
	openMapsMax = 6  // map literals whose keys may have any type
)

// syntax is the environment that parses all expressions. It is never modified.
var syntax = func() *cel.Env {
	env, err := cel.NewEnv(Functions())
	if err != nil {
		panic("celfunc: the environment of CEL: " + err.Error())
	}
	return env
}()

// Parse returns the syntax tree of an expression, with its macros expanded, or nil if it has a syntax error.
func Parse(text string) ast.Expr {
	parsed, issues := syntax.Parse(text)
	if issues.Err() != nil {
		return nil
	}
	return parsed.NativeRep().Expr()
}

// CheckLimits refuses an expression that would be too costly to compile. It leaves syntax errors to the compiler.
func CheckLimits(text string) error { return measure(text).check() }

// shape measures an expression.
type shape struct{ levels, openMaps, nodes, operations int }

// measure returns the zero shape for an expression that is plainly cheap, or has a syntax error.
func measure(text string) *shape {
	s := new(shape)
	brackets := strings.Count(text, "(") + strings.Count(text, "[") + strings.Count(text, "{")
	if brackets <= openMapsMax && len(text) <= 4*freeOperations {
		return s
	}
	if parsed := Parse(text); parsed != nil {
		s.levels = s.depth(parsed, false)
	}
	return s
}

func (s *shape) check() error {
	if s.levels > depthMax {
		return fmt.Errorf("the expression builds lists or maps %d levels deep: the limit is %d", s.levels, depthMax)
	}
	if s.openMaps > openMapsMax {
		return fmt.Errorf("the expression has %d maps without fixed keys: the limit is %d", s.openMaps, openMapsMax)
	}
	return nil
}

// depth returns how many levels an expression may add to the types of its variables. It is named if a macro's
// variable may stand for a part of it.
func (s *shape) depth(e ast.Expr, named bool) int {
	s.nodes++
	if kind := e.Kind(); kind == ast.CallKind || kind == ast.ListKind || kind == ast.MapKind {
		s.operations++
	}
	switch e.Kind() {
	case ast.ListKind:
		return 1 + s.deepest(named, e.AsList().Elements()...)
	case ast.MapKind:
		var parts []ast.Expr
		open := named && e.AsMap().Size() == 0
		for _, entry := range e.AsMap().Entries() {
			key := entry.AsMapEntry().Key()
			open = open || key.Kind() != ast.LiteralKind
			parts = append(parts, key, entry.AsMapEntry().Value())
		}
		if open {
			s.openMaps++
		}
		return 1 + s.deepest(named, parts...)
	case ast.StructKind:
		var parts []ast.Expr
		for _, field := range e.AsStruct().Fields() {
			parts = append(parts, field.AsStructField().Value())
		}
		return 1 + s.deepest(named, parts...)
	case ast.SelectKind:
		return s.depth(e.AsSelect().Operand(), named)
	case ast.ComprehensionKind:
		loop := e.AsComprehension()
		return s.deepest(true, loop.IterRange(), loop.AccuInit()) + s.deepest(named, loop.LoopCondition(), loop.LoopStep(), loop.Result())
	case ast.CallKind:
		call := e.AsCall()
		depth := s.deepest(named, call.Args()...)
		if call.IsMemberFunction() {
			depth = max(depth, s.depth(call.Target(), named))
		}
		if name := call.FunctionName(); name == "of" || name == "ofNonZeroValue" || name == "type" {
			depth++
		}
		return depth
	default:
		return 0
	}
}

func (s *shape) deepest(named bool, parts ...ast.Expr) (depth int) {
	for _, part := range parts {
		depth = max(depth, s.depth(part, named))
	}
	return depth
}
