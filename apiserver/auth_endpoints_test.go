package apiserver_test

import (
	"encoding/base64"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// Paths that need no role. Add one only if its response says nothing about any object.
var (
	// public paths need no credentials. Joining takes a token in the body, and /ui redirects to the web UI's files.
	public = regexp.MustCompile(`^/(livez|readyz|healthz|mainstay/v1/(join|binary)|ui)$`)
	// forAllUsers are discovery, questions about the caller, and a link to the web UI with the caller's own
	// permissions.
	forAllUsers = regexp.MustCompile(
		`^/(version|openapi.*|api(/[^/]*)?|apis(/[^/]*){0,2}|.*/selfsubject\w+|mainstay/v1/page-link)/?$`)
)

// inspect calls visit for every node of the Go files that match a pattern, except tests.
func inspect(t *testing.T, pattern string, visit func(ast.Node)) {
	names, _ := filepath.Glob(pattern)
	if len(names) == 0 {
		t.Fatalf("no files match %s", pattern)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			visit(node)
		}
	}
}

// pathsInSource returns every path that can be formed from a string literal in the API's source, alone or after a
// prefix. New endpoints are therefore found automatically.
func pathsInSource(t *testing.T) (paths []string) {
	pathLike := regexp.MustCompile(`^/?[a-z][a-z0-9.-]*(/[a-z0-9.-]+)*/?$`)
	collect := func(node ast.Node) {
		literal, ok := node.(*ast.BasicLit)
		if !ok {
			return
		}
		if text, _ := strconv.Unquote(literal.Value); pathLike.MatchString(text) {
			text = strings.TrimPrefix(text, "/")
			paths = append(paths, "/"+text, "/mainstay/v1/"+text)
		}
	}
	inspect(t, "*.go", collect)
	files, _ := filepath.Glob("*/*.go")
	for _, file := range files {
		if filepath.Dir(file) != "webui" { // it has only the public files of the web UI
			inspect(t, file, collect)
		}
	}
	inspect(t, "../internal/nodeproto/*.go", collect)
	slices.Sort(paths)
	return slices.Compact(paths)
}

// P14: an endpoint that asks for no permission fails this test.
func TestP14EndpointsRequirePermission(t *testing.T) {
	g := newTestAPI(t, shopWithUsers()...)
	paths := append(pathsInSource(t), readPaths(g.Store)...)
	for _, known := range []string{"/mainstay/v1/plan", "/mainstay/v1/hosts", "/mainstay/v1/node/files", "/metrics"} {
		if !slices.Contains(paths, known) {
			t.Errorf("%s was not found in the source", known)
		}
	}
	for _, path := range slices.DeleteFunc(paths, public.MatchString) {
		if code, body := g.call("", "GET /ui/data"+path, ""); code != http.StatusUnauthorized {
			t.Errorf("the web page's data at %s without a session: %d %s", path, code, body)
		}
		for _, request := range []string{"GET " + path, "POST " + path} {
			if code, body := g.call("", request, "{}"); code != http.StatusUnauthorized {
				t.Errorf("%s without credentials: %d %s", request, code, body)
			}
			code, body := g.call("nobody", request, "{}")
			malformed := code == http.StatusNotFound && strings.Contains(path, "//")
			if code != http.StatusForbidden && !forAllUsers.MatchString(path) && !malformed {
				t.Errorf("%s without a role: %d %s", request, code, body)
			}
		}
	}
}

// P14: a handler beside the API is not covered by its roles, so each one needs a reason.
func TestP14ServersHaveNoOtherEndpoints(t *testing.T) {
	reasons := map[string]string{
		`"/"`:                         "the API",
		`"POST " + hosts.WebhookPath`: "checks the forge's signature, and answers nothing",
		"githost.Path":                "checks a token for the repository",
	}
	inspect(t, "../server/*.go", func(node ast.Node) {
		call, ok := node.(*ast.CallExpr)
		if !ok || len(call.Args) != 2 {
			return
		}
		if f, ok := call.Fun.(*ast.SelectorExpr); ok && strings.HasPrefix(f.Sel.Name, "Handle") {
			if pattern := types.ExprString(call.Args[0]); reasons[pattern] == "" && f.Sel.Name != "HandlerFor" {
				t.Errorf("%s is served beside the API: serve it through the API, or give the reason here", pattern)
			}
		}
	})
}

// hiddenObjects returns objects that somebody with the role view in the namespace shop may not read. Their names sort
// before and after the visible ones.
func hiddenObjects() (objects []object.Object) {
	for _, name := range []string{"aaa", "zzz"} {
		secret := metav1.ObjectMeta{Namespace: "shop", Name: "secrets." + name}
		other := metav1.ObjectMeta{Namespace: name, Name: "pods.web"}
		objects = append(objects,
			&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}},
			&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}},
			&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}},
			&corev1.Event{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: "web.1"}},
			&object.Revision{ObjectMeta: metav1.ObjectMeta{Name: name}},
			source(secret, "v1", "Secret", name, "hidden.yaml", 1),
			source(other, "v1", "Pod", "web", "hidden.yaml", 9),
			pod(name, "web", "n1"),
			bind(name, "view", "shop"))
	}
	return objects
}

// P14: no response changes when objects appear that the caller may not read, except for the version of the store.
func TestP14HiddenObjectsChangeNoResponse(t *testing.T) {
	visible := source(metav1.ObjectMeta{Namespace: "shop", Name: "services.web"}, "v1", "Service", "web", "web.yaml", 1)
	g := newTestAPI(t, append(shopWithUsers(), visible)...)
	paths := readPaths(statetest.New(t, shopWith(hiddenObjects()...)...))
	continued := regexp.MustCompile(`"continue":"([^"]*)"`)
	answers := func() map[string]string {
		version := strconv.Itoa(int(g.Store.View().Version))
		all := map[string]string{}
		for _, path := range append(paths, "/mainstay/v1/plan", "/mainstay/v1/hosts") {
			if strings.HasPrefix(path, "/openapi") {
				continue // large, and made without the store
			}
			path, query, _ := strings.Cut(path, "?")
			for _, form := range []string{"GET %s?%s", "GET %s?%s&limit=1", "GET %s?%s&limit=2", "DELETE %s?%s"} {
				request := fmt.Sprintf(form, path, query)
				code, body := g.call("reader", request, "")
				body = continued.ReplaceAllStringFunc(body, func(field string) string {
					raw, _ := base64.RawURLEncoding.DecodeString(continued.FindStringSubmatch(field)[1])
					return strings.Replace(string(raw), ":"+version, "", 1)
				})
				all[request] = fmt.Sprint(code, strings.ReplaceAll(body, `"resourceVersion":"`+version+`"`, ""))
			}
		}
		return all
	}
	statetest.Put(t, g.Store, pod("default", "last", "")) // so that no visible object has the store's version
	before := answers()
	statetest.Put(t, g.Store, hiddenObjects()...)
	for request, after := range answers() {
		if after != before[request] {
			t.Errorf("%s:\nbefore: %s\nafter:  %s", request, before[request], after)
		}
	}
	if sources := before["GET "+ownGroup+"/namespaces/shop/sources?"]; !strings.Contains(sources, "services.web") {
		t.Errorf("the Source of a visible object is missing: %s", sources)
	}
}
