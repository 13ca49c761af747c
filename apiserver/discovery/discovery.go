// Package discovery tells clients what the API serves: its version, groups and resources, in the legacy and in the
// aggregated format. The responses are the same for every caller. Start at Handler.Serve.
package discovery

import (
	"encoding/json"
	"net/http"
	"runtime"
	"slices"
	"strings"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/openapi"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Handler serves discovery. Safe for concurrent use.
type Handler struct {
	Store        *state.Store
	OpenAPI      *openapi.Handler
	MetricsKinds []object.Kind // the kinds of metrics.k8s.io, if that group is served
	Version      string        // Mainstay's version
}

// Serve serves discovery, /version and OpenAPI. It returns false for any other request.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) bool {
	path := strings.TrimSuffix(r.URL.Path, "/")
	switch path {
	case "/version":
		respond.JSON(w, http.StatusOK, h.versionInfo())
		return true
	case "/api", "/apis":
		inOtherPath := func(k object.Kind) bool { return (k.Group == "") != (path == "/api") }
		kinds := slices.DeleteFunc(h.listedKinds(), inOtherPath)
		if !serveAggregated(w, r, kinds) {
			respond.JSON(w, http.StatusOK, groupList(path, kinds))
		}
		return true
	}
	if strings.HasPrefix(path, "/openapi/") {
		return h.OpenAPI.Serve(w, r, path)
	}
	return h.serveGroup(w, strings.Split(strings.TrimPrefix(path, "/"), "/"))
}

// listedKinds returns the readable kinds and the review kinds, in the order in which kubectl shows them.
func (h *Handler) listedKinds() []object.Kind {
	kinds := slices.Concat(catalog.Readable(h.Store), h.MetricsKinds, reviewKinds())
	slices.SortStableFunc(kinds, object.ByResource)
	return kinds
}

// reviewKinds returns the kinds of the reviews that clients send as a POST. Generic clients find them by discovery.
func reviewKinds() (kinds []object.Kind) {
	for _, gvk := range []schema.GroupVersionKind{
		authenticationv1.SchemeGroupVersion.WithKind("SelfSubjectReview"),
		authenticationv1.SchemeGroupVersion.WithKind("TokenReview"),
		authorizationv1.SchemeGroupVersion.WithKind("LocalSubjectAccessReview"),
		authorizationv1.SchemeGroupVersion.WithKind("SelfSubjectAccessReview"),
		authorizationv1.SchemeGroupVersion.WithKind("SelfSubjectRulesReview"),
		authorizationv1.SchemeGroupVersion.WithKind("SubjectAccessReview"),
	} {
		kinds = append(kinds, object.Kind{
			GroupVersionKind: gvk,
			Resource:         strings.ToLower(gvk.Kind) + "s",
			Namespaced:       strings.HasPrefix(gvk.Kind, "Local"),
		})
	}
	return kinds
}

// singularOf returns the singular name that discovery lists. It is never also a short name of a built-in kind: kubectl
// would then prefer it to a custom resource of that name.
func singularOf(k object.Kind) string {
	if !k.Custom && slices.Contains(k.ShortNames, k.Singular()) {
		return strings.TrimSuffix(k.Resource, "s")
	}
	return k.Singular()
}

// verbsOf returns the verbs that discovery lists for a kind.
func verbsOf(k object.Kind) metav1.Verbs {
	switch k.Group {
	case metricsv1beta1.GroupName:
		return metav1.Verbs{"get", "list"}
	case authenticationv1.GroupName, authorizationv1.GroupName:
		return metav1.Verbs{"create"}
	}
	return auth.ReadVerbs
}

type subresource = apidiscoveryv2.APISubresourceDiscovery

func subresourcesOf(k object.Kind) []subresource {
	sub := func(name string, kind schema.GroupVersionKind, verbs metav1.Verbs) subresource {
		return subresource{Subresource: name, ResponseKind: new(metav1.GroupVersionKind(kind)), Verbs: verbs}
	}
	get, session := metav1.Verbs{"get"}, metav1.Verbs{"create", "get"}
	options := func(action string) schema.GroupVersionKind {
		return k.GroupVersion().WithKind(k.Kind + action + "Options")
	}
	switch {
	case catalog.HasScale(k):
		return []subresource{sub("scale", catalog.ScaleKind.GroupVersionKind, get)}
	case k.Group == "" && k.Kind == "Service":
		return []subresource{sub(request.ProxySubresource, options("Proxy"), get)}
	case catalog.IsPod(k):
		return []subresource{
			sub("attach", options("Attach"), session),
			sub(request.DebugSubresource, k.GroupVersionKind, metav1.Verbs{"get", "patch"}),
			sub("exec", options("Exec"), session),
			sub("log", k.GroupVersionKind, get),
			sub("portforward", options("PortForward"), session),
			sub(request.ProxySubresource, options("Proxy"), get),
			sub("resize", k.GroupVersionKind, get),
		}
	}
	return nil
}

// serveGroup serves /api/v1, /apis/<group> and /apis/<group>/<version>.
func (h *Handler) serveGroup(w http.ResponseWriter, parts []string) bool {
	var group, version string
	switch {
	case len(parts) == 2 && parts[0] == "api":
		version = parts[1]
	case len(parts) == 2 && parts[0] == "apis":
		group = parts[1]
	case len(parts) == 3 && parts[0] == "apis":
		group, version = parts[1], parts[2]
	default:
		return false
	}
	kinds := slices.DeleteFunc(h.listedKinds(), func(k object.Kind) bool {
		return k.Group != group || version != "" && k.Version != version
	})
	switch {
	case len(kinds) == 0:
		return false
	case version == "":
		respond.JSON(w, http.StatusOK, legacyGroup(versionsByGroup(kinds)[0]))
	default:
		respond.JSON(w, http.StatusOK, resourceList(kinds))
	}
	return true
}

func groupList(path string, kinds []object.Kind) any {
	if path == "/api" {
		return metav1.APIVersions{
			TypeMeta: metav1.TypeMeta{Kind: "APIVersions"}, Versions: []string{"v1"},
			ServerAddressByClientCIDRs: []metav1.ServerAddressByClientCIDR{},
		}
	}
	list := metav1.APIGroupList{TypeMeta: metav1.TypeMeta{Kind: "APIGroupList", APIVersion: "v1"}}
	for _, versions := range versionsByGroup(kinds) {
		group := legacyGroup(versions)
		group.TypeMeta = metav1.TypeMeta{}
		list.Groups = append(list.Groups, group)
	}
	return list
}

func legacyGroup(gvs []schema.GroupVersion) metav1.APIGroup {
	var versions []metav1.GroupVersionForDiscovery
	for _, gv := range gvs {
		versions = append(versions, metav1.GroupVersionForDiscovery{GroupVersion: gv.String(), Version: gv.Version})
	}
	return metav1.APIGroup{
		TypeMeta:         metav1.TypeMeta{Kind: "APIGroup", APIVersion: "v1"},
		Name:             gvs[0].Group,
		Versions:         versions,
		PreferredVersion: versions[0],
	}
}

func resourceList(kinds []object.Kind) metav1.APIResourceList {
	list := metav1.APIResourceList{
		TypeMeta:     metav1.TypeMeta{Kind: "APIResourceList", APIVersion: "v1"},
		GroupVersion: kinds[0].GroupVersion().String(),
	}
	for _, k := range kinds {
		list.APIResources = append(list.APIResources, metav1.APIResource{
			Name:         k.Resource,
			SingularName: singularOf(k),
			Namespaced:   k.Namespaced,
			Kind:         k.Kind,
			Verbs:        verbsOf(k),
			ShortNames:   k.ShortNames,
			Categories:   k.Categories,
		})
		for _, sub := range subresourcesOf(k) {
			resource := metav1.APIResource{
				Name:       k.Resource + "/" + sub.Subresource,
				Namespaced: k.Namespaced,
				Kind:       sub.ResponseKind.Kind,
				Verbs:      sub.Verbs,
			}
			if gv := schema.GroupVersionKind(*sub.ResponseKind).GroupVersion(); gv != k.GroupVersion() {
				resource.Group, resource.Version = gv.Group, gv.Version
			}
			list.APIResources = append(list.APIResources, resource)
		}
	}
	return list
}

// serveAggregated responds with all groups in one document, if the client accepts aggregated discovery. It reports
// whether it has responded.
func serveAggregated(w http.ResponseWriter, r *http.Request, kinds []object.Kind) bool {
	const kind = "APIGroupDiscoveryList"
	for _, c := range request.ParseAccept(r.Header.Get("Accept")) {
		version := c.Params["v"]
		if !c.IsJSON() || c.Params["g"] != apidiscoveryv2.GroupName || c.Params["as"] != kind ||
			version != "v2" && version != "v2beta1" {
			continue
		}
		list := apidiscoveryv2.APIGroupDiscoveryList{
			TypeMeta: metav1.TypeMeta{Kind: kind, APIVersion: apidiscoveryv2.GroupName + "/" + version},
			Items:    []apidiscoveryv2.APIGroupDiscovery{},
		}
		for _, versions := range versionsByGroup(kinds) {
			list.Items = append(list.Items, aggregatedGroup(versions, kinds))
		}
		body, err := json.Marshal(list)
		if err != nil {
			return false
		}
		w.Header().Set("Content-Type", "application/json;g="+apidiscoveryv2.GroupName+";v="+version+";as="+kind)
		w.Header().Set("Vary", "Accept")
		_, _ = w.Write(body) // an error means that the client has disconnected
		return true
	}
	return false
}

func aggregatedGroup(versions []schema.GroupVersion, kinds []object.Kind) apidiscoveryv2.APIGroupDiscovery {
	group := apidiscoveryv2.APIGroupDiscovery{ObjectMeta: metav1.ObjectMeta{Name: versions[0].Group}}
	for _, gv := range versions {
		v := apidiscoveryv2.APIVersionDiscovery{Version: gv.Version}
		v.Freshness = apidiscoveryv2.DiscoveryFreshnessCurrent
		for _, k := range kinds {
			if k.GroupVersion() == gv {
				v.Resources = append(v.Resources, aggregatedResource(k))
			}
		}
		group.Versions = append(group.Versions, v)
	}
	return group
}

func aggregatedResource(k object.Kind) apidiscoveryv2.APIResourceDiscovery {
	d := apidiscoveryv2.APIResourceDiscovery{
		Resource:         k.Resource,
		ResponseKind:     new(metav1.GroupVersionKind(k.GroupVersionKind)),
		Scope:            apidiscoveryv2.ScopeCluster,
		SingularResource: singularOf(k),
		Verbs:            verbsOf(k),
		ShortNames:       k.ShortNames,
		Categories:       k.Categories,
		Subresources:     subresourcesOf(k),
	}
	if k.Namespaced {
		d.Scope = apidiscoveryv2.ScopeNamespace
	}
	return d
}

// versionsByGroup returns the versions of each group of kinds, the preferred one first. Groups keep their order.
func versionsByGroup(kinds []object.Kind) (groups [][]schema.GroupVersion) {
	index := map[string]int{}
	for _, gv := range catalog.GroupVersions(kinds) {
		if _, known := index[gv.Group]; !known {
			index[gv.Group] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[gv.Group]] = append(groups[index[gv.Group]], gv)
	}
	for _, versions := range groups {
		slices.SortFunc(versions, func(a, b schema.GroupVersion) int {
			return version.CompareKubeAwareVersionStrings(b.Version, a.Version)
		})
	}
	return groups
}

func (h *Handler) versionInfo() version.Info {
	return version.Info{
		Major:      object.KubernetesMajor,
		Minor:      object.KubernetesMinor,
		GitVersion: object.KubernetesVersion(h.Version),
		GoVersion:  runtime.Version(),
		Compiler:   runtime.Compiler,
		Platform:   runtime.GOOS + "/" + runtime.GOARCH,
	}
}
