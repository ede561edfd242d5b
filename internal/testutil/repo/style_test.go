package repo

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"testing"
)

// The limits of CONTRIBUTING.md on length, in lines.
const (
	fileLinesMax     = 700
	functionLinesMax = 70
)

// clockFunctions are those of package time that read or wait for the clock, or
// ask the machine for a time zone.
func clockFunctions() []string {
	return []string{"Local", "LoadLocation", "Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}
}

// TestStyle checks the rules of CONTRIBUTING.md that a program can check.
func TestStyle(t *testing.T) {
	for _, s := range tree(t) {
		for _, breach := range slices.Concat(lengthBreaches(s), purityBreaches(s), testBreaches(s)) {
			t.Error(breach)
		}
	}
}

func lengthBreaches(s source) []string {
	var breaches []string
	if s.lines > fileLinesMax {
		breaches = append(breaches, fmt.Sprintf("%s has %d lines, limit %d", s.name, s.lines, fileLinesMax))
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		name := "a function literal"
		switch f := n.(type) {
		case *ast.FuncDecl:
			name = f.Name.Name
		case *ast.FuncLit:
		default:
			return true
		}
		// The doc comment of a declaration is not part of its length.
		start := n.Pos()
		first, last := s.fset.Position(start).Line, s.fset.Position(n.End()).Line
		if lines := last - first + 1; lines > functionLinesMax {
			breaches = append(breaches, fmt.Sprintf("%s:%d: %s has %d lines, limit %d", s.name, first, name, lines, functionLinesMax))
		}
		return true
	})
	return breaches
}

// purityBreaches finds clock reads and concurrency in pure packages. Imports show neither.
func purityBreaches(s source) []string {
	if _, ok := pure()[s.dir()]; !ok || s.isTest() {
		return nil
	}
	var breaches []string
	clock, dot := localName(s.file, "time")
	if dot {
		breaches = append(breaches, s.name+" imports time with a dot, which hides clock reads")
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		found := ""
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && clock != "" && x.Name == clock && slices.Contains(clockFunctions(), n.Sel.Name) {
				found = "time." + n.Sel.Name
			}
		case *ast.GoStmt:
			found = "a go statement"
		case *ast.ChanType:
			found = "a channel"
		}
		if found != "" {
			breaches = append(breaches, fmt.Sprintf("%s: %s in a pure package", s.fset.Position(n.Pos()), found))
		}
		return true
	})
	return breaches
}

// testBreaches looks in tests for sleeping and for skipping: the first makes
// a test slow or wrong, the second makes it look green.
func testBreaches(s source) []string {
	if !s.isTest() {
		return nil
	}
	var breaches []string
	clock, _ := localName(s.file, "time")
	ast.Inspect(s.file, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		x, _ := sel.X.(*ast.Ident)
		sleeps := sel.Sel.Name == "Sleep" && x != nil && x.Name == clock
		skips := slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, sel.Sel.Name) && x != nil && slices.Contains([]string{"t", "b", "f", "tb"}, x.Name)
		if sleeps || skips {
			breaches = append(breaches, fmt.Sprintf("%s: a test calls %s", s.fset.Position(n.Pos()), sel.Sel.Name))
		}
		return true
	})
	return breaches
}

// localName returns a file's name for an imported package, "" if it does not
// import it, and whether it imports it with a dot.
func localName(file *ast.File, pkg string) (name string, dot bool) {
	for _, spec := range file.Imports {
		if spec.Path.Value != `"`+pkg+`"` {
			continue
		}
		if spec.Name == nil {
			return path.Base(pkg), false
		}
		return spec.Name.Name, spec.Name.Name == "."
	}
	return "", false
}
