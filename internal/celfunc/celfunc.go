// Package celfunc has the CEL functions that rules and destinations share. All are deterministic, and the
// extensions are pinned, so that a newer library changes no result.
package celfunc

import (
	"crypto/sha256"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"

	"github.com/usher-audiences/usher/rules/audience"
)

// CEL charges for a call after it has returned, so these bound the work of one call.
const (
	joinedMax  = 256 << 10 // bytes that join returns
	membersMax = 1000      // members that a list function takes, with those of nested lists
)

// Functions adds the functions and their costs to an environment.
func Functions() cel.EnvOption { return cel.Lib(library{}) }

type library struct{}

func (library) CompileOptions() []cel.EnvOption {
	list := cel.ListType(cel.TypeParamType("T"))
	return []cel.EnvOption{
		cel.OptionalTypes(cel.OptionalTypesVersion(4)),
		ext.Math(ext.MathVersion(3)),
		ext.Lists(ext.ListsVersion(4), ext.ListsMaxRangeSize(membersMax)),
		cel.Macros(bounded("distinct"), bounded("flatten"), bounded("reverse"), bounded("slice"), bounded("sort")),
		cel.Function("@bounded", cel.Overload("list_bounded", []*cel.Type{list}, list, cel.UnaryBinding(checkSize))),
		cel.CrossTypeNumericComparisons(true),
		cel.RegexProgramSizeLimit(10 * audience.PatternMax),
		cel.ASTValidators(cel.ValidateRegexLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateDurationLiterals()),
		cel.Function("join", cel.MemberOverload("list_join",
			[]*cel.Type{cel.ListType(cel.DynType), cel.StringType}, cel.StringType, cel.BinaryBinding(join))),
		cel.Function("sum", cel.MemberOverload("list_sum",
			[]*cel.Type{cel.ListType(cel.DynType)}, cel.DoubleType, cel.UnaryBinding(sum))),
		cel.Function("sha256", cel.Overload("sha256_string", []*cel.Type{cel.StringType}, cel.StringType, onText(hash))),
		cel.Function("trim", cel.MemberOverload("string_trim", []*cel.Type{cel.StringType}, cel.StringType, onText(strings.TrimSpace))),
		cel.Function("lowerAscii", cel.MemberOverload("string_lower_ascii", []*cel.Type{cel.StringType}, cel.StringType, onText(lowerASCII))),
	}
}

func (library) ProgramOptions() []cel.ProgramOption {
	return []cel.ProgramOption{cel.CostTracking(library{}), decimalArithmetic()}
}

// CallCost charges the added functions by size, like CEL's own.
func (library) CallCost(function, _ string, args []ref.Val, result ref.Val) *uint64 {
	switch function {
	case "sha256", "trim", "lowerAscii":
		text, _ := args[0].(types.String)
		return new(1 + uint64(len(text))/10)
	case "sum":
		return new(1 + 2*uint64(members(args[0], membersMax)))
	case "join", "@bounded":
		text, _ := result.(types.String)
		return new(1 + uint64(len(text)+members(args[0], joinedMax))/20)
	}
	return nil
}

// bounded makes a list function check its list first.
func bounded(function string) cel.Macro {
	return cel.ReceiverVarArgMacro(function, func(f cel.MacroExprFactory, list ast.Expr, args []ast.Expr) (ast.Expr, *cel.Error) {
		return f.NewMemberCall(function, f.NewCall("@bounded", list), args...), nil
	})
}

func checkSize(list ref.Val) ref.Val {
	if members(list, membersMax) > membersMax {
		return types.NewErr("cost limit exceeded: a list function takes at most %d members", membersMax)
	}
	return list
}

// members counts the members of a list and its nested lists, until they exceed limit.
func members(v ref.Val, limit int) (n int) {
	if list, ok := v.(traits.Lister); ok {
		for it := list.Iterator(); n <= limit && it.HasNext() == types.True; {
			n += 1 + members(it.Next(), limit-n-1)
		}
	}
	return n
}

func onText(f func(string) string) cel.OverloadOpt {
	return cel.UnaryBinding(func(text ref.Val) ref.Val { return types.String(f(string(text.(types.String)))) })
}

// hash returns SHA-256 in lower-case hexadecimal.
func hash(text string) string {
	digest := sha256.Sum256([]byte(text))
	return hex.EncodeToString(digest[:])
}

func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
}

// join concatenates the items of a list as text. Unlike the function of CEL's
// string extension it takes numbers, and bounds its result.
func join(items, separator ref.Val) ref.Val {
	var texts []string
	between := string(separator.(types.String))
	size := -len(between)
	for it := items.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		text, ok := textOf(it.Next())
		if !ok {
			return types.NewErr("join takes a list of text, numbers or booleans")
		}
		size += max(1, len(between)+len(text))
		if size > joinedMax {
			return types.NewErr("the joined values exceed 256 KB")
		}
		texts = append(texts, text)
	}
	return types.String(strings.Join(texts, between))
}

func textOf(v ref.Val) (text string, ok bool) {
	switch v := v.(type) {
	case types.Double:
		return strconv.FormatFloat(float64(v), 'f', -1, 64), math.Abs(float64(v)) <= math.MaxFloat64
	case types.Timestamp:
		return v.UTC().Format(time.RFC3339Nano), true
	case *types.Optional:
		return textOf(v.GetValue())
	case types.String, types.Bool, types.Int, types.Uint:
		return string(v.ConvertToType(types.StringType).(types.String)), true
	}
	return "", false
}
