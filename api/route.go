package api

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/version"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/hosts"
)

// ServerPrefix is the path prefix of the servers' own endpoints. See Config.Servers.
const ServerPrefix = mainstayPrefix + "server/"

// mainstayPrefix is the path prefix of Mainstay's endpoints, which are not part of the Kubernetes API.
const mainstayPrefix = "/mainstay/v1/"

// endpoints are all endpoints below mainstayPrefix, except the servers' own.
var endpoints = []string{
	"plan", "trace", "servers", "hosts", "custom-resources", "join", "page-link",
	"node/register", "node/renew", "node/pods", "node/report",
	"node/config", "node/files", "node/pull", "node/network", "node/events", "node/usage", "node/tokens",
	"node/scrape",
}

// kubernetesMajor and kubernetesMinor are the version of the types and defaults that Mainstay shares with Kubernetes.
// kubectl adapts to it.
const kubernetesMajor, kubernetesMinor = "1", "36"

// noImpersonation is the answer to `kubectl --as`.
const noImpersonation = "impersonation is not offered. To check somebody's rights, create a SubjectAccessReview, " +
	"which needs the role system:auth-delegator or cluster-admin:\n" +
	`  echo '{"spec": {"user": "ada", "groups": ["shop-team"], ` +
	`"resourceAttributes": {"verb": "list", "resource": "pods", "namespace": "shop"}}}' | ` +
	"kubectl create --raw /apis/authorization.k8s.io/v1/subjectaccessreviews -f -"

// route authenticates and authorizes a request and passes it to its handler.
func (a *API) route(w http.ResponseWriter, r *http.Request) error {
	r, err := a.restoreCaller(r)
	if err != nil {
		return err
	}
	switch r.URL.Path {
	case "/livez", "/readyz", "/healthz":
		return a.health(w, r)
	case link.PathJoin:
		return a.join(w, r)
	}
	if isForPage(r) {
		return a.servePage(w, r)
	}
	id, err := a.authenticate(r)
	if err != nil {
		return err
	}
	r = withCaller(r, id)
	a.ticketOf(r) // so that the audit log names the caller, whatever refuses the request
	// Discovery is the same for everybody. If it were refused, kubectl would print "unknown" instead of the reason.
	isDiscovery := r.Method == http.MethodGet && (r.URL.Path == "/api" || r.URL.Path == "/apis")
	if r.Header.Get("Impersonate-User") != "" && !isDiscovery {
		return forbidden(noImpersonation)
	}
	if endpoint, ok := strings.CutPrefix(r.URL.Path, mainstayPrefix+"node/"); ok {
		return a.node(w, r, id, endpoint)
	}
	if strings.HasPrefix(r.URL.Path, ServerPrefix) {
		return a.server(w, r, id)
	}
	if r.URL.Path == pageLinkPath {
		return a.pageLink(w, r)
	}
	if r.URL.Path == tracePath {
		return a.trace(w, r) // it needs the right to the object in its query
	}
	access := accessOf(r)
	if rightsFor(access) == nil {
		return a.writeOrTry(w, r, access)
	}
	if err := a.authorize(r, access); err != nil {
		return err
	}
	return a.authorized(w, r)
}

// authorized serves a request whose caller has the access that accessOf returns.
func (a *API) authorized(w http.ResponseWriter, r *http.Request) error {
	if strings.HasPrefix(r.URL.Path, mainstayPrefix) {
		return a.own(w, r)
	}
	if review, ok := reviews[r.URL.Path]; ok && r.Method == http.MethodPost {
		return review(a, w, r)
	}
	if handler := a.sessionHandler(r); handler != nil {
		return handler(w, r)
	}
	if review := a.delegatedReview(r); review != nil {
		return review(w, r)
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return a.notARead(r, callerOf(r))
	}
	if r.URL.Path == "/metrics" && a.Exporter != nil {
		a.Exporter.ServeHTTP(w, r)
		return nil
	}
	return a.read(w, r)
}

// server serves the servers' own endpoints.
func (a *API) server(w http.ResponseWriter, r *http.Request, id Identity) error {
	if !id.in(GroupServers) {
		return forbidden(id.Name + " is not a server: the endpoints under " + ServerPrefix + " are for servers")
	}
	if r.URL.Path == usagePath && a.Usage != nil {
		return a.relayedUsage(w, r)
	}
	if r.URL.Path == beatsPath && a.Heard != nil {
		writeJSON(w, http.StatusOK, a.ownBeats())
		return nil
	}
	if a.Servers == nil {
		return notFound(r.URL.Path)
	}
	a.Servers.ServeHTTP(w, r)
	return nil
}

// own serves Mainstay's own endpoints to readers.
func (a *API) own(w http.ResponseWriter, r *http.Request) error {
	switch strings.TrimPrefix(r.URL.Path, mainstayPrefix) {
	case "plan":
		return a.plan(w, r)
	case "custom-resources":
		return a.customResources(w, r)
	case "servers":
		return a.members(w, r)
	case "hosts":
		writeJSON(w, http.StatusOK, hosts.Names(a.Store.View(), time.Now()))
		return nil
	}
	return notFound(r.URL.Path)
}

// members lists the servers and whether each of them answers.
func (a *API) members(w http.ResponseWriter, r *http.Request) error {
	if a.Members == nil {
		return notFound(r.URL.Path)
	}
	list, err := a.Members(r.Context())
	if err != nil {
		return unavailable(err.Error())
	}
	writeJSON(w, http.StatusOK, list)
	return nil
}

// read serves the Kubernetes API.
func (a *API) read(w http.ResponseWriter, r *http.Request) error {
	if tagged(w, r, a.discovery) {
		return nil
	}
	at, ok := parsePath(r.URL.Path)
	if !ok {
		return notFound(r.URL.Path)
	}
	if kind, ok := at.kind(a.usageKinds()); ok && at.sub == "" {
		return a.top(w, r, kind, at.key)
	}
	if path, ok := metricsPath(at); ok && a.Usage != nil {
		return a.nodeMetrics(w, r, at.key.Name, path)
	}
	kind, ok := at.kind(readable(a.Store))
	if !ok {
		return notFound(r.URL.Path)
	}
	q := request{
		kind: kind,
		key:  at.key,
		form: negotiate(r.Header.Get("Accept")),
		r:    r,
	}
	switch {
	case at.key.Name == "":
		return a.collection(w, q)
	case at.sub == "" || at.sub == "status":
		return a.get(w, q)
	case at.sub == "log" && hasLogs(kind):
		return a.logs(w, q)
	}
	return notFound(r.URL.Path)
}

// served returns the kinds that can be read.
func served(s *state.Store) []object.Kind {
	view := s.View()
	return slices.DeleteFunc(object.Kinds(), func(k object.Kind) bool { return !state.Has(view, k) })
}

// place is a parsed path of the Kubernetes API.
type place struct {
	group, version, resource string
	namespaced               bool // the path contains a namespace
	key                      state.Key
	sub                      string // log, status, scale, …
}

// parsePath parses /api/v1/… and /apis/<group>/<version>/…, with or without /namespaces/<namespace>/.
func parsePath(path string) (at place, ok bool) {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	if slices.Contains(parts, "") {
		return place{}, false
	}
	switch {
	case len(parts) >= 3 && parts[0] == "api":
		at.version, parts = parts[1], parts[2:]
	case len(parts) >= 4 && parts[0] == "apis":
		at.group = parts[1]
		at.version = parts[2]
		parts = parts[3:]
	default:
		return place{}, false
	}
	if parts[0] == "namespaces" && len(parts) > 2 && parts[2] != "status" && parts[2] != "finalize" {
		at.namespaced = true
		at.key.Namespace = parts[1]
		parts = parts[2:]
	}
	at.resource = parts[0]
	if len(parts) > 1 {
		at.key.Name = parts[1]
	}
	at.sub = strings.Join(parts[min(2, len(parts)):], "/")
	return at, true
}

// kind returns the kind that a path names. Without a namespace, objects of a namespaced kind can only be listed.
func (p place) kind(kinds []object.Kind) (object.Kind, bool) {
	i := slices.IndexFunc(kinds, func(k object.Kind) bool {
		return k.Group == p.group && k.Version == p.version && k.Resource == p.resource
	})
	if i < 0 || p.namespaced && !kinds[i].Namespaced {
		return object.Kind{}, false
	}
	return kinds[i], p.namespaced || !kinds[i].Namespaced || p.key.Name == ""
}

// checkReady returns an error while this server does not know the whole cluster.
func (a *API) checkReady() error {
	if a.Ready == nil {
		return nil
	}
	if err := a.Ready(); err != nil {
		return unavailable(fmt.Sprintf("not ready: %v", err))
	}
	return nil
}

func plain(w http.ResponseWriter, text string) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, err := w.Write([]byte(text))
	return err
}

func (a *API) versionInfo() version.Info {
	return version.Info{
		Major:      kubernetesMajor,
		Minor:      kubernetesMinor,
		GitVersion: "v" + kubernetesMajor + "." + kubernetesMinor + ".0+mainstay" + buildSuffix(a.Version),
		GoVersion:  runtime.Version(),
		Compiler:   runtime.Compiler,
		Platform:   runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// buildSuffix turns a version into the build part of a semantic version.
func buildSuffix(v string) string {
	clean := strings.Map(func(r rune) rune {
		switch {
		case r >= '0' && r <= '9', r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r == '.', r == '-':
			return r
		}
		return '-'
	}, v)
	if clean == "" {
		return ""
	}
	return "." + strings.Trim(clean, ".")
}
