// Package mapping evaluates a destination's map: JSON values with CEL formulas
// that see a transition and its carried data.
package mapping

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// ErrMissing is in the error of a formula that reads a field without a value.
var ErrMissing = errors.New("the transition has no field")

// Template is a compiled map. It is safe for concurrent use.
type Template struct {
	fields   object
	formulas []Formula
}

// A node is an object, a list, a *formula or a JSON scalar.
type (
	object []field
	list   []any
	field  struct {
		name string
		node any
	}
	formula struct {
		path    []string
		text    string
		program cel.Program
		// attributes are the names that it reads of user.
		attributes []Read
	}
)

// Compile compiles the formulas in the field of a configuration that has the
// given name. It returns nil for an empty field. An error is a
// [preset.FieldError].
func Compile(name string, fields map[string]any) (*Template, error) {
	if len(fields) == 0 {
		return nil, nil
	}
	var c compiler
	root, err := c.node([]string{name}, fields)
	if err != nil {
		return nil, err
	}
	return &Template{fields: root.(object), formulas: c.formulas}, nil
}

type compiler struct {
	formulas []Formula
}

func (c *compiler) node(path []string, value any) (any, error) {
	below := func(name string) []string { return append(path, name) } // siblings share it, so a formula keeps a copy
	switch value := value.(type) {
	case preset.Formula:
		path := slices.Clone(path)
		program, checked, err := compileFormula(string(value))
		if err != nil {
			return nil, &preset.FieldError{Path: path, Err: err}
		}
		f := &formula{path: path, text: string(value), program: program}
		c.formulas = append(c.formulas, describe(f, checked.NativeRep()))
		return f, nil
	case map[string]any:
		out := make(object, 0, len(value))
		for _, name := range slices.Sorted(maps.Keys(value)) {
			node, err := c.node(below(name), value[name])
			if err != nil {
				return nil, err
			}
			out = append(out, field{name, node})
		}
		return out, nil
	case []any:
		out := make(list, len(value))
		for i, item := range value {
			var err error
			if out[i], err = c.node(below(strconv.Itoa(i)), item); err != nil {
				return nil, err
			}
		}
		return out, nil
	default:
		return value, nil
	}
}

// Apply returns the mapped fields as JSON values, which the caller may change.
// A formula that gives an empty optional, such as data.?coupon, is left out. A
// nil Template has no fields.
func (t *Template) Apply(in *Input) (map[string]any, error) {
	if t == nil {
		return nil, nil
	}
	e := evaluation{in: in, budget: SizeMax}
	out, _, err := e.node(t.fields)
	if err != nil {
		return nil, err
	}
	return out.(map[string]any), nil
}

type evaluation struct {
	in     *Input
	budget int // bytes that formulas may still produce
}

func (e *evaluation) node(node any) (value any, present bool, err error) {
	switch node := node.(type) {
	case *formula:
		if value, present, err = e.formula(node); err != nil {
			return nil, false, &preset.FieldError{Path: node.path, Err: err}
		}
		return value, present, nil
	case object:
		out := make(map[string]any, len(node))
		for _, f := range node {
			if value, present, err = e.node(f.node); err != nil {
				return nil, false, err
			} else if present {
				out[f.name] = value
			}
		}
		return out, true, nil
	case list:
		out := make([]any, 0, len(node))
		for _, item := range node {
			if value, present, err = e.node(item); err != nil {
				return nil, false, err
			} else if present {
				out = append(out, value)
			}
		}
		return out, true, nil
	default:
		return node, true, nil
	}
}

func (e *evaluation) formula(f *formula) (value any, present bool, err error) {
	variables, err := e.in.variables()
	if err != nil {
		return nil, false, err
	}
	out, _, err := f.program.Eval(variables)
	if err != nil {
		return nil, false, e.explain(f, err)
	}
	if optional, ok := out.(*types.Optional); ok && !optional.HasValue() {
		return nil, false, nil
	}
	value, err = e.plain(out)
	return value, true, err
}

// explain adds the remedy for a missing field. It quotes no value of the
// transition, because erasure does not reach logs and the reasons of dead letters.
func (e *evaluation) explain(f *formula, err error) error {
	name, missing := strings.CutPrefix(err.Error(), "no such key: ")
	omitted, _ := e.in.vars["omitted"].([]any)
	switch {
	case !missing || !strings.Contains(f.text, name):
		text := err.Error()
		if at := strings.IndexAny(text, `:"`); at >= 0 {
			text = text[:at]
		}
		if strings.HasPrefix(text, "unknown time zone") {
			text = "unknown time zone"
		}
		if strings.Contains(err.Error(), "cost limit") {
			text = "the formula exceeds the cost limit"
		}
		return errors.New(strings.TrimSpace(text))
	case slices.ContainsFunc(f.attributes, func(r Read) bool { return r.Name == name }) && e.in.User[name] == nil:
		return fmt.Errorf("%w user.%s: the recipient lacks this attribute; make it optional with user.?%[2]s", ErrMissing, name)
	case slices.Contains(omitted, any(name)):
		return fmt.Errorf("%q was omitted from the transition's data because of its size", name)
	default:
		return fmt.Errorf("%w %q: carry it, or make it optional with .?%[2]s", ErrMissing, name)
	}
}

// Merge copies the fields of over into base and returns base. Objects are merged
// at every depth; other values replace.
func Merge(base, over map[string]any) map[string]any {
	for name, value := range over {
		inner, isObject := value.(map[string]any)
		if old, wasObject := base[name].(map[string]any); isObject && wasObject {
			value = Merge(old, inner)
		}
		base[name] = value
	}
	return base
}
