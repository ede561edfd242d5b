package rules

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/usher-audiences/usher/rules/audience"
)

// equalities adds the comparisons of a path with a text that a filter's expression requires.
func (b *readingBuilder) equalities(f *filterReading) {
	if !strings.Contains(f.match.CEL, "==") {
		return
	}
	checked, refused := b.compiler.check(f.match.CEL)
	if refused != nil {
		return // Compile reports the error
	}
	for _, of := range celEqualities(checked.NativeRep().Expr()) {
		label := of.Path
		of.Place, of.Path = f.match.CELAt, strings.TrimPrefix(of.Path, "properties.")
		// Its other terms are not read, so nothing is known of its effect.
		c := b.comparison(of, f.site.at("where").times(0), label, f.subject()+of.Path)
		c.paths, c.inCEL = []checkedPath{newCheckedPath(of.Path)}, true
		f.where = append(f.where, c)
	}
}

// celEqualities returns the terms of a conjunction that have the form PATH == 'text', in either order.
func celEqualities(e ast.Expr) []*audience.Comparison {
	if e.Kind() != ast.CallKind {
		return nil
	}
	args := e.AsCall().Args()
	switch e.AsCall().FunctionName() {
	case operators.LogicalAnd:
		return slices.Concat(celEqualities(args[0]), celEqualities(args[1]))
	case operators.Equals:
		subject, literal := args[0], args[1]
		if subject.Kind() == ast.LiteralKind {
			subject, literal = literal, subject
		}
		path, isPath := celPath(subject)
		if !isPath || literal.Kind() != ast.LiteralKind {
			return nil
		}
		if text, ok := literal.AsLiteral().Value().(string); ok {
			return []*audience.Comparison{{Path: path, Operators: []audience.Operator{{Op: audience.OpEq, Operand: text}}}}
		}
	}
	return nil
}

// adviseForCEL replaces the advice for a comparison. An expression cannot be marked as meant, so it gets a note.
func (m *misreading) adviseForCEL() {
	m.advice = "if they are meant, list the spellings with in, or compare after lowerAscii()"
	m.changes = nil
	m.markable = false
	m.isNote = true
}
