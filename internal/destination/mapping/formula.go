package mapping

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// environment is the same for all formulas, and costs more than most of them.
var environment = sync.OnceValues(newEnv)

// compiling guards the environment's type checker, which cel-go modifies at the first undeclared name.
var compiling sync.Mutex

func compileFormula(text string) (cel.Program, *cel.Ast, error) {
	if len(text) > audience.StringMax {
		return nil, nil, fmt.Errorf("the formula has %d bytes: the limit is %d", len(text), audience.StringMax)
	}
	env, err := environment()
	if err != nil {
		return nil, nil, err
	}
	compiling.Lock()
	defer compiling.Unlock()
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		return nil, nil, compileError(issues.Errors()[0])
	}
	program, err := env.Program(checked, cel.CostLimit(audience.CELCostMax))
	return program, checked, err
}

func newEnv() (*cel.Env, error) {
	options := []cel.EnvOption{
		celfunc.Functions(),
		cel.Function(overloads.TypeConvertString, cel.Overload(overloads.DoubleToString,
			[]*cel.Type{cel.DoubleType}, cel.StringType, cel.UnaryBinding(decimal))),
	}
	for _, v := range declared() {
		options = append(options, cel.Variable(v.name, v.kind))
	}
	return cel.NewEnv(options...)
}

func compileError(issue *cel.Error) error {
	message := strings.ReplaceAll(strings.TrimSuffix(issue.Message, " (in container '')"), "\n", " ")
	message, _, _ = strings.Cut(message, " expecting {")
	if issue.Location != nil && issue.Location.Line() > 0 {
		message += fmt.Sprintf(", at %d:%d of the formula", issue.Location.Line(), issue.Location.Column()+1)
	}
	if strings.HasPrefix(message, "undeclared reference") {
		var names []string
		for _, v := range declared() {
			names = append(names, v.name)
		}
		message += "; the variables are " + strings.Join(names, ", ")
	}
	return errors.New(message)
}

// decimal replaces CEL's string(double), which writes the order number 1234567 as
// 1.234567e+06. Rules keep CEL's, because their stored values have that form.
func decimal(number ref.Val) ref.Val {
	text, _ := Text(number.Value())
	return types.String(text)
}
