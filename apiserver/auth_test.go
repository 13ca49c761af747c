package apiserver_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/audit"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	shopPod     = "/api/v1/namespaces/shop/pods/web-5d4f8-aaaaa"
	shopSecrets = "/api/v1/namespaces/shop/secrets"
	ownGroup    = "/apis/mainstay.dev/v1alpha1"
)

// tokenIsUserName treats a token as its owner's name. Names that start with "program" are service accounts.
func tokenIsUserName(_ context.Context, token string) (auth.Identity, bool, error) {
	return auth.Identity{Name: token, ServiceAccount: strings.HasPrefix(token, "program")}, true, nil
}

// testAPI is an API without a network that has every optional endpoint, and an audit log.
type testAPI struct {
	*apiserver.API
	*apiserver.Config // tests may replace ReadIndex, Agents and the elements of Tokens at any time
	t                 *testing.T
	auditDir          string
}

func newTestAPI(t *testing.T, objects ...object.Object) testAPI {
	log, dir := slog.New(slog.DiscardHandler), t.TempDir()
	g := testAPI{t: t, auditDir: dir, Config: &apiserver.Config{
		Store:    statetest.New(t, objects...),
		Log:      log,
		Tokens:   []auth.TokenAuthenticator{tokenIsUserName},
		Audit:    audit.New(dir, log),
		Usage:    &usage.Table{},
		Gatherer: prometheus.NewRegistry(),
		Plan:     func(context.Context, apiserver.PlanRequest) (any, error) { return "a plan", nil },
		Members:  func(context.Context) (any, error) { return []string{"s1"}, nil },

		RequestPoll: func(context.Context) error { return nil },
		Agents: agentFunc(func(*http.Request) (*http.Response, error) {
			return httpResponse(http.StatusOK, strings.NewReader("hello\n")), nil
		}),
		ReadIndex: func(context.Context) error { return nil },
	}}
	g.restart()
	return g
}

// restart replaces the API with a new one for the current Config.
func (g *testAPI) restart() {
	current, cfg := g.Config, *g.Config
	cfg.ReadIndex = func(ctx context.Context) error { return current.ReadIndex(ctx) }
	cfg.Agents = agentFunc(func(r *http.Request) (*http.Response, error) { return current.Agents.RoundTrip(r) })
	g.API = apiserver.New(cfg)
}

// call makes a request such as "GET /api" and returns when its response has ended. user is "" for no credentials.
func (g testAPI) call(user, request, body string, headers ...string) (int, string) {
	method, path, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(g.t.Context(), method, path, strings.NewReader(body))
	r.TLS = nil
	if user != "" {
		r.Header.Set("Authorization", "Bearer "+user)
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	g.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// bind gives a user a ClusterRole in a namespace, or in the whole cluster if it is "".
func bind(user, role, namespace string) object.Object {
	meta := metav1.ObjectMeta{Namespace: namespace, Name: user + "-" + role}
	ref := rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role}
	subjects := []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: user}}
	if namespace == "" {
		return &rbacv1.ClusterRoleBinding{ObjectMeta: meta, RoleRef: ref, Subjects: subjects}
	}
	return &rbacv1.RoleBinding{ObjectMeta: meta, RoleRef: ref, Subjects: subjects}
}

// oneRule returns a ClusterRole for resources of any group. Verbs and resources are separated by spaces.
func oneRule(name, verbs, resources string, names ...string) *rbacv1.ClusterRole {
	return &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name}, Rules: []rbacv1.PolicyRule{{
		Verbs:         strings.Fields(verbs),
		APIGroups:     []string{"*"},
		Resources:     strings.Fields(resources),
		ResourceNames: names,
	}}}
}

// shopWith returns the shop at a format level that has roles, and further objects.
func shopWith(more ...object.Object) []object.Object {
	objects := shop()
	objects[0].(*object.Cluster).Status.Level = object.Level
	return append(objects, more...)
}

// shopWithUsers returns the shop with users who are named after their permissions.
func shopWithUsers() []object.Object {
	return shopWith(
		bind("reader", "view", "shop"),
		bind("editor", "edit", "shop"),
		bind("owner", "cluster-admin", "shop"),
		bind("overseer", "view", ""),
		bind("root", "cluster-admin", ""),
		bind("monitor", "system:monitoring", ""),
		oneRule("list-pods", "get list", "pods"), bind("lister", "list-pods", "shop"),
		oneRule("get-all", "get", "*"), bind("getter", "get-all", "shop"),
		oneRule("db", "get list watch", "secrets", "db"), bind("named", "db", "shop"), bind("program", "db", "shop"),
		bind("program-2", "edit", "shop"))
}

func TestRolesAuthorizeEachRequest(t *testing.T) {
	const trace = "GET /mainstay/v1/trace?namespace=shop&"
	g := newTestAPI(t, shopWithUsers()...)
	for request, want := range map[string]string{
		"GET /api/v1":                         "nobody reader editor owner overseer root lister getter named",
		"GET /api/v1/pods":                    "overseer root",
		"GET /api/v1/namespaces":              "overseer root",
		"GET /api/v1/namespaces/shop":         "reader editor owner overseer root getter",
		"GET /api/v1/namespaces/default/pods": "overseer root",
		"GET /api/v1/namespaces/shop/pods":    "reader editor owner overseer root lister",
		"GET /api/v1/namespaces/shop/events":  "reader editor owner overseer root",
		"GET /api/v1/nodes/n1":                "root",
		"GET " + shopPod:                      "reader editor owner overseer root lister getter",
		"GET " + shopPod + "/log":             "reader editor owner overseer root getter",
		"GET " + shopPod + "/exec":            "editor owner root",
		"POST " + shopPod + "/attach":         "editor owner root",
		"POST " + shopPod + "/portforward":    "editor owner root",
		"DELETE " + shopPod:                   "reader editor owner overseer root lister getter",
		"GET " + shopSecrets:                  "editor owner root",
		"GET " + shopSecrets + "/db":          "editor owner root getter named",
		"GET " + shopSecrets + "/other":       "editor owner root getter",
		"GET " + ownGroup + "/revisions":      "overseer root",
		trace + "kind=deploy&name=web":        "reader editor owner overseer root getter",
		trace + "kind=secret&name=db":         "editor owner root getter named",
		"GET /mainstay/v1/hosts":              "overseer root",
		"GET /mainstay/v1/servers":            "overseer root",
		"POST /mainstay/v1/poll":              "overseer root",
		"POST /mainstay/v1/plan":              "root",
		"GET /metrics":                        "root",

		// Any value but false and 0 starts a watch. The invalid version ends it immediately.
		"GET /api/v1/namespaces/shop/pods?watch=yes&resourceVersion=x": "reader editor owner overseer root",
		"GET " + shopSecrets + "?fieldSelector=metadata.name%3Ddb":     "editor owner root named",
		"GET " + shopSecrets + "?fieldSelector=metadata.name!%3Ddb":    "editor owner root",
		"GET /apis/metrics.k8s.io/v1beta1/namespaces/shop/pods":        "reader editor owner overseer root lister",
		"GET /apis/metrics.k8s.io/v1beta1/nodes":                       "overseer root",

		"GET /apis/metrics.k8s.io/v1beta1/nodes?fieldSelector=spec.podCIDR%3Dx": "root",
	} {
		var got []string
		for user := range strings.FieldsSeq("nobody reader editor owner overseer root lister getter named") {
			if code, _ := g.call(user, request, "{}"); code != http.StatusForbidden {
				got = append(got, user)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s is allowed for %v, want [%s]", request, got, want)
		}
	}
	if code, body := g.call("monitor", "GET /metrics", ""); code != http.StatusOK || !strings.Contains(body, "# HELP") {
		t.Errorf("metrics: %d %s", code, body)
	}
}

func TestForwardedRequestsUseCallerPermissions(t *testing.T) {
	s := serve(t, apiserver.Config{Usage: &usage.Table{}}, shopWithUsers()...)
	for user, want := range map[string]int{"reader": http.StatusOK, "nobody": http.StatusForbidden} {
		const path = "/apis/metrics.k8s.io/v1beta1/namespaces/shop/pods"
		if code, body := s.do("s2", "GET", path, nil, "Mainstay-Asked-By", `{"name":"`+user+`"}`); code != want {
			t.Errorf("forwarded for %s: %d %s, want %d", user, code, body, want)
		}
	}
}

func TestRolesNeverApplyToNodesOrServers(t *testing.T) {
	s := serve(t, apiserver.Config{}, shopWith(bind("n1", "cluster-admin", ""), bind("s2", "cluster-admin", ""))...)
	for _, machine := range []string{"n1", "s2"} {
		if code, _ := s.do(machine, "GET", "/api/v1/pods", nil); code != http.StatusForbidden {
			t.Errorf("%s lists Pods: %d, want 403", machine, code)
		}
	}
}

// Older versions of the CLI do not read causes, and look for these parts of the message.
func TestForbiddenHasStableCauseAndKeepsLegacyTexts(t *testing.T) {
	g := newTestAPI(t, shopWithUsers()...)
	for path, want := range map[string]struct {
		cause  metav1.CauseType
		suffix string
	}{
		shopPod:                {cause.MissingNamespacePermission, ` in the namespace "shop"`},
		"/api/v1/nodes":        {cause.MissingClusterPermission, " at the cluster scope"},
		"/mainstay/v1/servers": {cause.MissingClusterPermission, " in the whole cluster"},
		"/metrics":             {cause.RequestDenied, `"/metrics"`},
	} {
		_, body := g.call("nobody", "GET "+path, "")
		status := decoded[metav1.Status](t, body)
		got, _ := cause.OfForbidden(status)
		_, why, _ := strings.Cut(status.Message, "forbidden: ")
		if got.Type != want.cause || got.Message != why || !strings.HasSuffix(why, want.suffix) {
			t.Errorf("%s: %s, want %+v", path, body, want)
		}
	}
}

func TestCanIAgreesWithTheRequest(t *testing.T) {
	type asked = authorizationv1.ResourceAttributes
	g := newTestAPI(t, shopWithUsers()...)
	for request, attributes := range map[string]asked{
		"GET /api/v1/namespaces/shop/pods": {Verb: "list", Resource: "pods", Namespace: "shop"},
		"GET /api/v1/pods":                 {Verb: "list", Resource: "pods"},
		"GET /api/v1/nodes":                {Verb: "list", Resource: "nodes", Namespace: "shop"},
		"GET /api/v1/namespaces/shop":      {Verb: "get", Resource: "namespaces", Namespace: "default", Name: "shop"},
		"GET " + shopSecrets + "/db":       {Verb: "get", Resource: "secrets", Namespace: "shop", Name: "db"},
		"GET " + shopPod + "/log":          {Verb: "get", Resource: "pods", Subresource: "log", Namespace: "shop"},
		"GET " + shopPod + "/exec":         {Verb: "get", Resource: "pods", Subresource: "exec", Namespace: "shop"},
		"DELETE " + shopPod:                {Verb: "delete", Resource: "pods", Namespace: "shop"},
	} {
		for user := range strings.FieldsSeq("nobody reader editor owner root getter named") {
			var review authorizationv1.SelfSubjectAccessReview
			review.Spec.ResourceAttributes = &attributes
			g.review(user, "selfsubjectaccessreviews", &review)
			code, _ := g.call(user, request, "")
			if works := code != http.StatusForbidden && attributes.Verb != "delete"; review.Status.Allowed != works {
				t.Errorf("%s: can-i says %t, but %s answers %d", user, review.Status.Allowed, request, code)
			}
		}
	}
}

// review posts a review and replaces it with the response.
func (g testAPI) review(user, resource string, review any) {
	g.t.Helper()
	body, _ := json.Marshal(review)
	code, answer := g.call(user, "POST /apis/authorization.k8s.io/v1/"+resource, string(body))
	if err := json.Unmarshal([]byte(answer), review); err != nil || code != http.StatusCreated {
		g.t.Fatalf("%s: %d %s", resource, code, answer)
	}
}

func TestCanIListsNoWrites(t *testing.T) {
	g := newTestAPI(t, shopWith(oneRule("all", "*", "pods pods/exec", "web"), bind("ada", "all", "shop"))...)
	var review authorizationv1.SelfSubjectRulesReview
	review.Spec.Namespace = "shop"
	g.review("ada", "selfsubjectrulesreviews", &review)
	var got []string
	for _, rule := range review.Status.ResourceRules {
		if !strings.HasPrefix(rule.Resources[0], "selfsubject") {
			got = append(got, fmt.Sprint(rule.Verbs, rule.Resources, rule.ResourceNames))
		}
	}
	want := []string{"[get list watch] [pods] [web]", "[get create] [pods/exec] [web]"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rules (-want +got):\n%s", diff)
	}
}

func TestP11SecretValuesRequireServiceAccountWithNamingRole(t *testing.T) {
	everybody := bind("system:authenticated", "secrets", "shop").(*rbacv1.RoleBinding)
	everybody.Subjects[0].Kind = rbacv1.GroupKind
	g := newTestAPI(t, append(shopWithUsers(), oneRule("secrets", "get list", "secrets"), everybody,
		oneRule("any-db", "get list", "*", "db"), bind("program-wildcard", "any-db", "shop"))...)
	value := base64.StdEncoding.EncodeToString([]byte(canary))
	for user, want := range map[string]bool{
		"program":          true,
		"program-2":        false,
		"program-wildcard": false,
		"program-unbound":  false,
		"named":            false,
		"root":             false,
	} {
		for _, path := range []string{"/db", "?fieldSelector=" + url.QueryEscape("metadata.name=db")} {
			code, body := g.call(user, "GET "+shopSecrets+path, "")
			if code != http.StatusOK || strings.Contains(body, value) != want {
				t.Errorf("%s gets %s: %d %s, want the value: %t", user, path, code, body, want)
			}
		}
	}
}

func TestTraceRequiresPermissionForDeclaredObject(t *testing.T) {
	g := newTestAPI(t, shopWithUsers()...)
	for _, request := range []string{
		"DELETE " + shopPod,
		"GET /mainstay/v1/trace?namespace=shop&kind=Pod&name=web-5d4f8-aaaaa",
	} {
		for user, want := range map[string]bool{"reader": true, "lister": false} {
			if _, body := g.call(user, request, ""); strings.Contains(body, "apps/web.yaml") != want {
				t.Errorf("%s as %s: %s, want the Deployment's file: %t", request, user, body, want)
			}
		}
	}
}

func TestSourceOfCustomObjectRequiresPermissionForItsKind(t *testing.T) {
	kind := object.Kind{Resource: "widgets", Custom: true}
	kind.Group = "example.com"
	meta := metav1.ObjectMeta{Namespace: "shop", Name: object.SourceName(kind, "a")}
	widget := source(meta, "example.com/v1", "Widget", "a", "widget.yaml", 1)
	role := oneRule("widgets", "list", "widgets sources")
	g := newTestAPI(t, append(shopWithUsers(), widget, role, bind("maker", "widgets", "shop"))...)
	for user, want := range map[string]bool{"maker": true, "reader": false} {
		_, body := g.call(user, "GET "+ownGroup+"/namespaces/shop/sources", "")
		if strings.Contains(body, "widget.yaml") != want {
			t.Errorf("%s: %s, want the Source of the widget: %t", user, body, want)
		}
	}
}

func TestRevisionDetailsRequirePermissionToListEverything(t *testing.T) {
	revision := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "abc"}}
	revision.Status.Message = "Secret vault/key is wrong"
	revision.Status.Problems = []object.Problem{{Object: "Secret vault/key"}}
	event := &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "default", Name: "home.1"},
		InvolvedObject: corev1.ObjectReference{APIVersion: object.GroupVersion.String(), Kind: "Cluster"},
		Message:        "the forge refuses vault/key",
	}
	g := newTestAPI(t, append(shopWithUsers(), revision, event, bind("guest", "view", "default"))...)
	for path, limited := range map[string]string{
		ownGroup + "/revisions":             "overseer",
		ownGroup + "/revisions/abc":         "overseer",
		"/api/v1/namespaces/default/events": "guest",
	} {
		for user, want := range map[string]bool{"root": true, limited: false} {
			code, body := g.call(user, "GET "+path, "", "Accept", asTable)
			if code != http.StatusOK || strings.Contains(body, "vault/key") != want {
				t.Errorf("%s as %s: %d %s, want details: %t", path, user, code, body, want)
			}
		}
	}
}

func TestAuditLogNamesWhoReadWhat(t *testing.T) {
	g := newTestAPI(t, shopWithUsers()...)
	for _, call := range [][2]string{
		{"reader", "GET /api/v1/namespaces/shop/pods"},
		{"editor", "GET " + shopSecrets},
		{"program", "GET " + shopSecrets + "/db"},
		{"editor", "GET " + ownGroup + "/namespaces/shop/sources"},
		{"reader", "GET " + shopPod + "/log?container=main"},
		{"editor", "POST " + shopPod + "/exec?command=login&command=" + canary},
		{"editor", "POST " + shopPod + "/exec?fresh=true&runAs=0&run=psql&run=" + canary},
		{"reader", "GET " + shopSecrets + "/db"},
		{"", "GET /api/v1/nodes"},
		{"reader", "POST /mainstay/v1/node/pods"},
	} {
		g.call(call[0], call[1], "")
	}
	for topic, want := range map[audit.Topic][]string{
		audit.Secrets: {
			"editor list secrets", "editor list secrets shop/db", "program get secrets db values",
			"editor list sources shop/db",
		},
		audit.Logs:    {"reader get pods web-5d4f8-aaaaa main"},
		audit.Shells:  {"editor create pods web-5d4f8-aaaaa login", "editor create pods web-5d4f8-aaaaa psql"},
		audit.Refused: {"reader get secrets db", "list nodes", "reader create /mainstay/v1/node/pods"},
	} {
		if diff := cmp.Diff(want, g.auditEntries(topic)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", topic, diff)
		}
	}
}

// auditEntries returns the main words of each entry of a topic. It omits responds with the code 405.
func (g testAPI) auditEntries(topic audit.Topic) (lines []string) {
	raw, err := os.ReadFile(filepath.Join(g.auditDir, string(topic)+".jsonl"))
	if err != nil {
		g.t.Fatal(err)
	}
	checkNoSecret(g.t, "the audit log", string(raw))
	for in := json.NewDecoder(strings.NewReader(string(raw))); ; {
		var e audit.Entry
		if err := in.Decode(&e); err == io.EOF {
			return lines
		} else if err != nil {
			g.t.Fatal(err)
		}
		words := append([]string{e.User, e.Verb, e.Resource, e.Path, e.Name, e.Container, e.Program}, e.Secrets...)
		if e.Values {
			words = append(words, "values")
		}
		if e.Code != http.StatusMethodNotAllowed {
			lines = append(lines, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
		}
	}
}
