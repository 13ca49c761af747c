package server_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// applied are the packages whose functions Apply may call: the store, its schema, and the objects in it.
var applied = []string{"../state", "../state/tables", "../internal/object"}

// impure lists functions by package that do I/O, or whose result differs between servers. "*" is every function.
var impure = map[string]string{
	"time":                              "Now Since Until After AfterFunc NewTicker NewTimer Sleep Tick",
	"math/rand":                         "*",
	"math/rand/v2":                      "*",
	"crypto/rand":                       "*",
	"k8s.io/apimachinery/pkg/util/rand": "*",
	"k8s.io/apimachinery/pkg/util/uuid": "*",
	"os":                                "*",
	"os/exec":                           "*",
	"net":                               "*",
	"net/http":                          "*",
	"syscall":                           "*",
}

// function is a declared function or method: the names it mentions, and the impure calls in it.
type function struct {
	at     string
	calls  []string
	impure []string
}

// TestApplyIsDeterministic follows every call from Apply. It goes by names only, so it may check functions that Apply
// does not reach, but misses none. It omits publish, which runs after the new state is complete: feeds drop old changes
// by the clock.
func TestApplyIsDeterministic(t *testing.T) {
	t.Parallel()
	declared := map[string][]function{}
	for _, dir := range applied {
		readFunctions(t, dir, declared)
	}
	if len(declared["Apply"]) == 0 {
		t.Fatal("there is no Apply")
	}
	seen := map[string]bool{"publish": true}
	for next := []string{"Apply"}; len(next) > 0; {
		name := next[0]
		next = next[1:]
		if seen[name] {
			continue
		}
		seen[name] = true
		for _, f := range declared[name] {
			next = append(next, f.calls...)
			for _, call := range f.impure {
				t.Errorf("%s: Apply reaches %s, which calls %s", f.at, name, call)
			}
		}
	}
	for _, name := range []string{"decodeEntry", "decodeTxn", "merge", "copyOthers"} { // in three files
		if !seen[name] {
			t.Errorf("Apply does not reach %s: the test no longer sees its calls. Seen: %v", name,
				slices.Sorted(maps.Keys(seen)))
		}
	}
}

// readFunctions adds the functions and methods of a package, by name.
func readFunctions(t *testing.T, dir string, declared map[string][]function) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no files: %v", dir, err)
	}
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		imported := importedAs(file)
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
				read := readFunction(f, imported)
				read.at = set.Position(f.Pos()).String()
				declared[f.Name.Name] = append(declared[f.Name.Name], read)
			}
		}
	}
}

// importedAs returns the paths of a file's imports by the names they have there.
func importedAs(file *ast.File) map[string]string {
	paths := map[string]string{}
	for _, spec := range file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		name := filepath.Base(strings.TrimSuffix(path, "/v2"))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		paths[name] = path
	}
	return paths
}

func readFunction(f *ast.FuncDecl, imported map[string]string) (read function) {
	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident: // includes functions passed as values
			read.calls = append(read.calls, n.Name)
		case *ast.SelectorExpr:
			if n.Sel.Name == "clock" {
				read.impure = append(read.impure, "the store's clock")
			}
			from, ok := n.X.(*ast.Ident)
			if !ok {
				break
			}
			names := impure[imported[from.Name]]
			if names == "*" || slices.Contains(strings.Fields(names), n.Sel.Name) {
				read.impure = append(read.impure, from.Name+"."+n.Sel.Name)
			}
		}
		return true
	})
	return read
}
