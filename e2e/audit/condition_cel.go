package audit

import (
	"encoding/json"
	"fmt"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// expressions holds the definitions' CEL programs, by source. The auditor shares the CEL library with the
// engine, but decides independently when to evaluate a program, and on which input.
type expressions map[string]cel.Program

// eventEnv returns the environment of expressions over an event.
var eventEnv = sync.OnceValues(func() (*cel.Env, error) {
	object := cel.MapType(cel.StringType, cel.DynType)
	return cel.NewEnv(cel.Variable("properties", object), cel.Variable("context", object), cel.Variable("traits", object),
		cel.Variable("event", cel.StringType), cel.Variable("time", cel.DoubleType), celfunc.Functions())
})

func compileExpressions(revisions map[uint64][]audience.Versioned) (expressions, error) {
	env, err := eventEnv()
	if err != nil {
		return nil, err
	}
	all := make(expressions)
	for _, defs := range revisions {
		for _, d := range defs {
			audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
				if a, is := c.(*audience.Aggregate); is {
					if failed := all.compile(env, a.Formula); failed != nil {
						err = fmt.Errorf("audience %s: %q: %w", d.Audience, a.Formula, failed)
					}
				}
				for _, m := range matchesOf(c) {
					if failed := all.compile(env, m.CEL); failed != nil {
						err = fmt.Errorf("audience %s: %q: %w", d.Audience, m.CEL, failed)
					}
				}
			})
		}
	}
	return all, err
}

func (x expressions) compile(env *cel.Env, text string) error {
	if text == "" || x[text] != nil {
		return nil
	}
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		return issues.Err()
	}
	program, err := env.Program(checked, cel.CostLimit(audience.CELCostMax), ownArithmetic())
	x[text] = program
	return err
}

// evalCEL reports whether an expression is true for an event, and caches the result.
func (e *entry) evalCEL(text string) bool {
	asked := celQuestion{text, e.o}
	if known, ok := e.celResults[asked]; ok {
		return known
	}
	out, _, err := e.exprs[text].Eval(e.celVariables())
	if e.celResults == nil {
		e.celResults = make(map[celQuestion]bool)
	}
	e.celResults[asked] = err == nil && out == types.True
	return e.celResults[asked]
}

// celQuestion is an expression at an event time. Entries with different times may share a body.
type celQuestion struct {
	text string
	at   int64
}

func (e *entry) celVariables() any {
	seen, err := each(map[string]any{"properties": e.properties, "context": e.context, "traits": e.traits, "event": e.name, "time": float64(e.o)}, double)
	if err != nil {
		panic(fmt.Sprintf("audit: %v", err))
	}
	return seen
}

// double converts a number to a float64, the only numeric type that expressions receive.
func double(v any) (any, error) {
	if n, isWhole := v.(json.Number); isWhole {
		return n.Float64()
	}
	return v, nil
}
