//go:build compat

package compat

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestNewExportedNames prints the names that the next release would have to keep.
func TestNewExportedNames(t *testing.T) {
	t.Parallel()
	released := exportedNames(t, latest.source.path(t))
	if !released["usher.Client.Publish"] {
		t.Fatalf("got %d released names, want usher.Client.Publish among them", len(released))
	}
	added := exportedNames(t, root)
	maps.DeleteFunc(added, func(name string, _ bool) bool { return released[name] })
	heading := fmt.Sprintf("Exported names that are new since %s: %d", latest.commit, len(added))
	fmt.Println(strings.Join(append([]string{heading}, slices.Sorted(maps.Keys(added))...), "\n  "))
}

func TestExportedNamesIncludeFieldsAndMethods(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "a.go"), `package usher
const A, b = 1, 2
type S[T any] struct{ F, g int }
func (*S[T]) M() {}
type I interface{ N(Argument int) }
type hidden struct{ F int }
func (hidden) M() {}
func New() { var Local int }`)
	got := slices.Sorted(maps.Keys(exportedNames(t, dir)))
	if want := strings.Fields("usher.A usher.I usher.I.N usher.New usher.S usher.S.F usher.S.M"); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// exportedNames returns the names that importable packages declare, such as usher/bus.Conn.Close. Unlike
// apidiff, it lists the contents of a new package or type.
func exportedNames(t *testing.T, dir string) map[string]bool {
	t.Helper()
	names := make(map[string]bool)
	eachSourceFile(t, dir, func(name string, file *ast.File) {
		pkg := path.Join(path.Base(module), path.Dir(name))
		if file.Name.Name == "main" || strings.Contains(pkg+"/", "/internal/") {
			return
		}
		for _, declared := range declaredNames(file) {
			outer, member, isMember := strings.Cut(declared, ".")
			if ast.IsExported(outer) && (!isMember || ast.IsExported(member)) {
				names[pkg+"."+declared] = true
			}
		}
	})
	return names
}

// declaredNames returns a file's top-level names, and its fields and methods as Type.Name.
func declaredNames(file *ast.File) (names []string) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.FuncDecl:
			names = append(names, functionName(node))
		case *ast.ValueSpec:
			for _, name := range node.Names {
				names = append(names, name.Name)
			}
		case *ast.TypeSpec:
			names = append(names, node.Name.Name)
			for _, field := range fieldsOf(node.Type) {
				for _, name := range field.Names {
					names = append(names, node.Name.Name+"."+name.Name)
				}
			}
		}
		return false
	})
	return names
}

func functionName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	receiver, _, _ := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[")
	return strings.TrimPrefix(receiver, "*") + "." + f.Name.Name
}

func fieldsOf(typ ast.Expr) []*ast.Field {
	switch typ := typ.(type) {
	case *ast.StructType:
		return typ.Fields.List
	case *ast.InterfaceType:
		return typ.Methods.List
	}
	return nil
}
