package rules

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/usher-audiences/usher/rules/audience"
)

// A formula's result may be stored, so its size is bounded like an event's.
const (
	formulaSizeMax  = 32 << 10 // one for each value, plus the bytes of texts and names
	formulaDepthMax = 16       // of nested lists and objects
)

// celFormula is the compiled formula of an aggregate.
type celFormula struct{ program cel.Program }

// result evaluates the formula on an event. Failed is false if the event merely lacks a
// field that the formula reads; the result is missing in both cases.
func (f *celFormula) result(vars *celVars) (v value, failed bool) {
	out, _, err := f.program.Eval(vars)
	if err != nil {
		return value{}, !strings.HasPrefix(err.Error(), "no such key")
	}
	plain, ok := celPlain(out)
	return valueOf(plain), !ok
}

// celPlain converts a result of CEL to a plain value. It is not ok, and nil, if the result
// is too large or contains a non-finite number or a type that JSON lacks.
func celPlain(v ref.Val) (plain any, ok bool) {
	c := celConverter{left: formulaSizeMax}
	plain = c.plain(v, 0)
	if c.left < 0 {
		return nil, false
	}
	return plain, true
}

// celConverter has the size that a result may still take; it is negative after a failure.
type celConverter struct{ left int }

func (c *celConverter) plain(v ref.Val, depth int) any {
	c.left--
	switch v := v.(type) {
	case types.Null:
		return nil
	case types.Bool:
		return bool(v)
	case types.Int:
		return float64(v)
	case types.Uint:
		return float64(v)
	case types.Double:
		if x := float64(v); !math.IsNaN(x) && !math.IsInf(x, 0) {
			return roundComputed(x) + 0 // the sum turns -0 into 0
		}
	case types.String:
		c.left -= len(v)
		return string(v)
	case traits.Lister:
		list := []any{}
		for it := v.Iterator(); c.descends(depth) && it.HasNext() == types.True; {
			list = append(list, c.plain(it.Next(), depth+1))
		}
		return list
	case traits.Mapper:
		object := map[string]any{}
		for it := v.Iterator(); c.descends(depth) && it.HasNext() == types.True; {
			key := it.Next()
			name, _ := key.Value().(string)
			c.left -= len(name)
			object[name] = c.plain(v.Get(key), depth+1)
		}
		return object
	}
	c.left = -1
	return nil
}

// descends reports whether the conversion of a list or an object continues.
func (c *celConverter) descends(depth int) bool {
	if depth >= formulaDepthMax {
		c.left = -1
	}
	return c.left >= 0
}

// formula compiles the formula of an aggregate. The diagnostics have source positions.
func (c *celCompiler) formula(cond *audience.Aggregate) (*celFormula, audience.Diagnostics) {
	checked, refused := c.check(cond.Formula)
	if refused == nil {
		refused = formulaTypeRefusal(cond.Kind, checked.OutputType())
	}
	var program cel.Program
	if refused == nil {
		program, refused = c.program(checked)
	}
	if refused == nil {
		return &celFormula{program}, nil
	}
	at := &audience.Match{Place: cond.Place, CELAt: cond.FormulaAt, CELText: cond.FormulaText}
	for i, d := range refused {
		d.Message = strings.Replace(d.Message, "where as a CEL expression", "formula", 1)
		if strings.Contains(d.Message, "undeclared reference") {
			d.Remedy += ", as in properties.price"
		}
		refused[i] = celPlaced(d, at)
	}
	return nil, refused
}

// formulaTypeRefusal refuses a formula whose result an aggregate can never use.
func formulaTypeRefusal(kind audience.AggregateKind, out *cel.Type) audience.Diagnostics {
	usable := []types.Kind{types.DynKind, types.DoubleKind, types.IntKind, types.UintKind, types.StringKind, types.ListKind}
	want := "a number"
	if kind == audience.Distinct || kind == audience.First || kind == audience.Last {
		usable, want = append(usable, types.BoolKind, types.MapKind), "a JSON value"
	}
	if slices.Contains(usable, out.Kind()) {
		return nil
	}
	d := audience.Diagnostic{Message: fmt.Sprintf("the formula of %s must give %s, but has type %s", kind, want, cel.FormatCELType(out))}
	if out.Kind() == types.BoolKind {
		d.Remedy = "to count matches, write CONDITION ? 1 : 0"
	}
	return audience.Diagnostics{d}
}
