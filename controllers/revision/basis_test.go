package revision

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A fact without a basis counts as a guess, so it could never fail a commit. All facts are created in this package.
func TestEveryFactStatesItsBasis(t *testing.T) {
	names, _ := filepath.Glob("*.go") // the pattern is valid
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	files, count := token.NewFileSet(), 0
	for _, name := range names {
		file, err := parser.ParseFile(files, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			for _, fields := range factsCreatedBy(node) {
				count++
				if !slices.ContainsFunc(fields, isBasis) {
					t.Errorf("%s: this fact has no Basis", files.Position(node.Pos()))
				}
			}
		}
	}
	if count == 0 {
		t.Error("no fact was found")
	}
}

// factsCreatedBy returns the fields of each verdict.Fact that a literal, a variable or a call of new creates.
func factsCreatedBy(node ast.Node) (facts [][]ast.Expr) {
	is := func(e ast.Expr, text string) bool { return e != nil && types.ExprString(e) == text }
	switch node := node.(type) {
	case *ast.ValueSpec:
		if is(node.Type, "verdict.Fact") {
			facts = append(facts, nil)
		}
	case *ast.CallExpr:
		if is(node, "new(verdict.Fact)") {
			facts = append(facts, nil)
		}
	case *ast.CompositeLit:
		if is(node.Type, "verdict.Fact") {
			facts = append(facts, node.Elts)
		}
		for _, element := range node.Elts {
			if inner, ok := element.(*ast.CompositeLit); ok && inner.Type == nil && is(node.Type, "[]verdict.Fact") {
				facts = append(facts, inner.Elts)
			}
		}
	}
	return facts
}

func isBasis(field ast.Expr) bool {
	pair, ok := field.(*ast.KeyValueExpr)
	return ok && types.ExprString(pair.Key) == "Basis"
}
