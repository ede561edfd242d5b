package control

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"

	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

// These limits bound the work that a read-only caller's files cause. Callers who may edit are exempt, because they
// can store such definitions one by one.

const (
	// NewFilesMax is the size in bytes of the files that any installation reads.
	NewFilesMax = 512 << 10
	// NewCanonicalMax replaces it for definitions in canonical form, which adds quotes and defaults.
	NewCanonicalMax = 4 * NewFilesMax
	// storedTextFactor allows for comments, indentation and growth in the files of what is stored already.
	storedTextFactor = 4
)

func mayEdit(ctx context.Context) bool {
	caller, _ := auth.PrincipalFrom(ctx)
	return caller.Scope.Includes(auth.Edit)
}

// CheckTextSize refuses a size that leaves over newMax bytes beside the installation's own files. So a pipeline can
// compare any number of stored definitions with a read-only token.
func (s *Service) CheckTextSize(ctx context.Context, size, newMax int) error {
	if size <= newMax || mayEdit(ctx) {
		return nil
	}
	_, definitions, err := s.Conn().Definitions().Current(ctx)
	if err != nil {
		return err
	}
	resources, err := s.AllResources(ctx)
	if err != nil {
		return err
	}
	stored := 0
	for _, def := range definitions {
		stored += len(def.Canonical())
	}
	for i := range resources {
		stored += len(resources[i].Spec)
	}
	if limit := newMax + storedTextFactor*stored; size > limit {
		return Refusef(CodeLimit, "the request has %d bytes of definitions, and a read-only one to this installation may have %d: "+
			"send fewer, or use a credential with the scope edit", size, limit)
	}
	return nil
}

// patternCostMax bounds the regular expressions of one request. The unit is the work of compiling one instruction.
const patternCostMax = 200_000

// CheckPatterns refuses files whose regular expressions together are too costly to compile, with an
// [audience.Diagnostics].
func CheckPatterns(ctx context.Context, files map[string][]byte) error {
	if mayEdit(ctx) {
		return nil
	}
	env, err := cel.NewEnv(cel.OptionalTypes(), cel.ClearMacros()) // the syntax of definitions and of destinations
	var cost patternCost
	for _, file := range slices.Sorted(maps.Keys(files)) {
		if !bytes.Contains(files[file], []byte("matches")) && !bytes.Contains(files[file], []byte(`\`)) { // an escape may spell it
			continue
		}
		audience.EachField(file, files[file], func(at audience.Place, key, text string) {
			switch {
			case err != nil || len(text) > audience.StringMax: // the parser refuses the latter
				return
			case key == "matches":
				cost.add(text)
			case (key == "where" || key == "formula") && strings.Contains(text, "matches"):
				cost.addLiterals(env, text)
			}
			if cost > patternCostMax {
				const remedy = "send fewer or simpler patterns, or use a credential with the scope edit"
				err = audience.Diagnostics{{Place: at, Message: "the regular expressions up to here exceed the budget of a read-only request", Remedy: remedy}}
			}
		})
	}
	return err
}

// patternCost estimates the work of compiling regular expressions.
type patternCost int

// addLiterals adds a CEL expression, any of whose literals may be a pattern.
func (c *patternCost) addLiterals(env *cel.Env, expression string) {
	*c += patternCost(4 * len(expression))
	if parsed, issues := env.Parse(expression); issues.Err() == nil {
		for _, e := range ast.MatchDescendants(ast.NavigateAST(parsed.NativeRep()), ast.KindMatcher(ast.LiteralKind)) {
			c.add(fmt.Sprint(e.AsLiteral()))
		}
	}
}

// add adds a pattern. Parsing can be slow too, so what the text shows is counted first.
func (c *patternCost) add(pattern string) {
	tables := strings.Count(strings.ToLower(pattern), `\p`)
	optional := strings.Count(pattern, "?") + strings.Count(pattern, "*") // they are compared in pairs
	*c += patternCost(len(pattern) + 500*tables + 4*optional*optional)
	// Ignoring case visits each character of a range, at most up to U+1FFFF.
	*c += patternCost(strings.Count(pattern, `-\x{`) * 0x1ffff / 16)
	for at, end := range pattern {
		if strings.HasSuffix(pattern[:at], "-") {
			*c += patternCost(end / 16)
		}
	}
	if *c > patternCostMax {
		return
	}
	if parsed, err := syntax.Parse(pattern, syntax.Perl); err == nil {
		*c += patternCost(instructions(parsed))
	}
}

// instructions estimates the size of a compiled pattern, in which repetitions are written out.
func instructions(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass {
		n = 1 + len(re.Rune)/32
	}
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	return min(n*max(1, re.Min, re.Max), patternCostMax) // nesting could overflow
}
