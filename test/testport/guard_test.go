package testport

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// opensEphemeralPort matches the calls that listen on a port of the kernel's choice.
var opensEphemeralPort = regexp.MustCompile(`httptest\.New\w*Server\(|(net|tls)\.Listen\w*\(.*[":]0"`)

func TestNoTestFreesAnEphemeralPort(t *testing.T) {
	checked := 0
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !opensEphemeralPort.Match(source) {
			return err
		}
		checked++
		for _, at := range freedPorts(t, path, string(source)) {
			t.Errorf("%s: another process can get this port: open it with testport, or close it in t.Cleanup", at)
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

func TestGuardFindsFreedPorts(t *testing.T) {
	for body, want := range map[string]int{
		`s := httptest.NewTLSServer(h); s.Close(); get(s.URL)`:                  1,
		`l, _ := net.Listen("tcp", "127.0.0.1:0"); check(l.Close())`:            1,
		`l, _ := net.Listen("tcp", ":0"); defer l.Close(); return portOf(l)`:    1,
		`l, _ := net.Listen("tcp", ":0"); defer l.Close(); return nil`:          0,
		`s := httptest.NewServer(h); t.Cleanup(func() { s.Close() }); return s`: 0,
		`s := testport.NewServer(t, h); s.Close()`:                              0,
	} {
		if got := freedPorts(t, "a.go", "package a; func f() {"+body+"}"); len(got) != want {
			t.Errorf("%s: found %v, want %d", body, got, want)
		}
	}
}

// freedPorts returns where a function frees an ephemeral port that it has opened, before the test ends. It does not
// follow a listener into other functions.
func freedPorts(t *testing.T, path, source string) (found []token.Position) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, declaration := range file.Decls {
		f := function{opened: map[string]bool{}, deferred: map[string]bool{}}
		ast.Inspect(declaration, f.visit)
		for _, at := range f.freed {
			found = append(found, files.Position(at))
		}
	}
	return found
}

// function records what a function does with its listeners, by their names.
type function struct {
	opened   map[string]bool
	deferred map[string]bool // closed on return
	freed    []token.Pos
}

func (f *function) visit(node ast.Node) (descend bool) {
	switch node := node.(type) {
	case *ast.AssignStmt:
		if opensEphemeralPort.MatchString(types.ExprString(node.Rhs[0])) {
			f.opened[types.ExprString(node.Lhs[0])] = true
		}
	case *ast.DeferStmt:
		f.deferred[f.closedBy(node.Call)] = true
		return false
	case *ast.ReturnStmt:
		for inner := range ast.Preorder(node) {
			if name, ok := inner.(*ast.Ident); ok && f.deferred[name.Name] {
				f.freed = append(f.freed, name.Pos())
			}
		}
	case *ast.CallExpr:
		if f.closedBy(node) != "" {
			f.freed = append(f.freed, node.Pos())
		}
		return !strings.HasSuffix(types.ExprString(node.Fun), ".Cleanup")
	}
	return true
}

// closedBy returns the name of the listener or server that a call closes, or "".
func (f *function) closedBy(call *ast.CallExpr) string {
	name, closes := strings.CutSuffix(types.ExprString(call.Fun), ".Close")
	if !closes || !f.opened[name] {
		return ""
	}
	return name
}
