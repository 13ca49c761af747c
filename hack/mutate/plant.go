package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// overlayFile tells the compiler which files to read in place of the real ones.
const overlayFile = "overlay.json"

// ignored matches calls that are never removed: panics, and logging, which tests are not meant to check.
var ignored = regexp.MustCompile(`^panic$|\blog\.(Debug|Info|Warn|Error)$`)

// mutation is one change that tests should detect.
type mutation struct {
	number      int
	position    string // file:line
	description string
}

// switchSource is added to each package. Its function planted reports whether a mutation is enabled.
const switchSource = `package %s

import (
	"fmt"
	"os"
	"strconv"
	"sync"
)

var (
	plantedFault, _ = strconv.Atoi(os.Getenv(%q))
	plantedFile     = os.Getenv(%q)
	plantedReached  sync.Map
)

func planted(n int) bool {
	if plantedFile != "" {
		if _, known := plantedReached.LoadOrStore(n, true); !known {
			f, err := os.OpenFile(plantedFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
			if err == nil {
				fmt.Fprintln(f, n)
				f.Close()
			}
		}
	}
	return n == plantedFault
}
`

// mutateAll writes copies of the packages' files with all mutations, and the overlay that makes the compiler read them.
// It skips files whose names do not match.
func mutateAll(dir string, packages []goPackage, files *regexp.Regexp) ([]mutation, error) {
	var mutations []mutation
	replace := map[string]string{}
	for i, p := range packages {
		for _, name := range p.GoFiles {
			if !files.MatchString(name) {
				continue
			}
			real := filepath.Join(p.Dir, name)
			mutated, err := mutateFile(real, len(mutations))
			if err != nil {
				return nil, err
			}
			mutations = append(mutations, mutated.mutations...)
			replace[real] = filepath.Join(dir, fmt.Sprintf("%d-%s", i, name))
			if err := os.WriteFile(replace[real], mutated.source(), 0o600); err != nil {
				return nil, err
			}
		}
		added := filepath.Join(dir, fmt.Sprintf("%d-switch", i))
		replace[filepath.Join(p.Dir, "zz_planted.go")] = added
		src := fmt.Appendf(nil, switchSource, p.Name, envMutation, envReached)
		if err := os.WriteFile(added, src, 0o600); err != nil {
			return nil, err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	return mutations, os.WriteFile(filepath.Join(dir, overlayFile), overlay, 0o600)
}

// fileMutator collects the mutations of one file. Each mutation consists only of inserted text, so that mutations can
// be nested.
type fileMutator struct {
	name      string
	src       []byte
	files     *token.FileSet
	first     int
	mutations []mutation
	opening   []insert // the text before each mutated node
	closing   []insert // and after it
}

type insert struct {
	offset int
	text   string
}

// mutateFile collects the mutations of a file, numbered after first. A generated file has none.
func mutateFile(name string, first int) (*fileMutator, error) {
	src, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	p := &fileMutator{name: name, src: src, files: token.NewFileSet(), first: first}
	f, err := parser.ParseFile(p.files, name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(f) {
		return p, err
	}
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			ast.Inspect(fn.Body, p.visit)
		}
	}
	return p, nil
}

func (p *fileMutator) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.IfStmt:
		p.negate(n.Cond)
	case *ast.BinaryExpr:
		p.binary(n)
	case *ast.BlockStmt:
		p.statements(n.List)
	case *ast.CaseClause:
		p.statements(n.Body)
	case *ast.CommClause:
		p.statements(n.Body)
	}
	return true
}

// binary swaps < with <= and > with >=, and ignores one side of && and ||.
func (p *fileMutator) binary(n *ast.BinaryExpr) {
	x, y := p.text(n.X), p.text(n.Y)
	switch n.Op {
	case token.LSS, token.GTR:
		i := p.add(n, fmt.Sprintf("%s %s= %s", x, n.Op, y))
		p.wrap(n, "(", fmt.Sprintf(" || planted(%d) && (%s) == (%s))", i, x, y))
	case token.LEQ, token.GEQ:
		i := p.add(n, fmt.Sprintf("%s %s %s", x, n.Op.String()[:1], y))
		p.wrap(n, "(", fmt.Sprintf(" && !(planted(%d) && (%s) == (%s)))", i, x, y))
	case token.LAND:
		p.wrap(n.X, "(", fmt.Sprintf(" || planted(%d))", p.add(n, "without && "+x)))
		p.wrap(n.Y, "(", fmt.Sprintf(" || planted(%d))", p.add(n, "without && "+y)))
	case token.LOR:
		p.wrap(n.X, "(", fmt.Sprintf(" && !planted(%d))", p.add(n, "without || "+x)))
		p.wrap(n.Y, "(", fmt.Sprintf(" && !planted(%d))", p.add(n, "without || "+y)))
	}
}

// negate negates the condition of an if, unless its parts have mutations of their own.
func (p *fileMutator) negate(cond ast.Expr) {
	if b, ok := cond.(*ast.BinaryExpr); ok && (b.Op == token.LAND || b.Op == token.LOR) {
		return
	}
	p.wrap(cond, "((", fmt.Sprintf(") != planted(%d))", p.add(cond, "if not "+p.text(cond))))
}

// statements adds mutations that each skip one statement of list.
func (p *fileMutator) statements(list []ast.Stmt) {
	for _, s := range list {
		switch s := s.(type) {
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE || allBlank(s.Lhs) {
				continue
			}
		case *ast.ExprStmt:
			if call, ok := s.X.(*ast.CallExpr); ok && ignored.MatchString(p.text(call.Fun)) {
				continue
			}
		case *ast.IncDecStmt:
		default:
			continue
		}
		p.wrap(s, fmt.Sprintf("if !planted(%d) { ", p.add(s, "without "+p.text(s))), " }")
	}
}

// allBlank reports whether an assignment only assigns to blank identifiers.
func allBlank(all []ast.Expr) bool {
	return !slices.ContainsFunc(all, func(e ast.Expr) bool {
		name, ok := e.(*ast.Ident)
		return !ok || name.Name != "_"
	})
}

// add registers a mutation and returns its number.
func (p *fileMutator) add(n ast.Node, what string) int {
	m := mutation{
		number:      p.first + len(p.mutations) + 1,
		position:    fmt.Sprintf("%s:%d", p.name, p.files.Position(n.Pos()).Line),
		description: strings.Join(strings.Fields(what), " "),
	}
	p.mutations = append(p.mutations, m)
	return m.number
}

func (p *fileMutator) wrap(n ast.Node, before, after string) {
	p.opening = append(p.opening, insert{p.files.Position(n.Pos()).Offset, before})
	p.closing = append(p.closing, insert{p.files.Position(n.End()).Offset, after})
}

func (p *fileMutator) text(n ast.Node) string {
	return string(p.src[p.files.Position(n.Pos()).Offset:p.files.Position(n.End()).Offset])
}

// source returns the file with all its mutations. Outer mutations were added first, so mutations that start at the same
// offset open in that order, and mutations that end at the same offset close in reverse order. Where one ends and
// another starts, the first is closed first.
func (p *fileMutator) source() []byte {
	inserts := slices.Clone(p.closing)
	slices.Reverse(inserts)
	inserts = append(inserts, p.opening...)
	slices.SortStableFunc(inserts, func(a, b insert) int { return a.offset - b.offset })
	var out bytes.Buffer
	at := 0
	for _, i := range inserts {
		out.Write(p.src[at:i.offset])
		out.WriteString(i.text)
		at = i.offset
	}
	out.Write(p.src[at:])
	return out.Bytes()
}
