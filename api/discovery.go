package api

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/object"
)

// verbs are the verbs that discovery lists for every kind in the store.
var verbs = metav1.Verbs{"get", "list", "watch"}

// discovery answers requests about what the API serves. It returns false for any other request.
func (a *API) discovery(w http.ResponseWriter, r *http.Request) bool {
	path := strings.TrimSuffix(r.URL.Path, "/")
	switch path {
	case "/version":
		writeJSON(w, http.StatusOK, a.versionInfo())
		return true
	case "/api", "/apis":
		kinds := slices.DeleteFunc(a.listed(), func(k object.Kind) bool { return (k.Group == "") != (path == "/api") })
		if !aggregated(w, r, kinds) {
			writeJSON(w, http.StatusOK, groupList(path, kinds))
		}
		return true
	case "/openapi/v2":
		a.documents().v2.serve(w, r)
		return true
	case "/openapi/v3":
		writeJSON(w, http.StatusOK, a.openAPIIndex())
		return true
	}
	if gv, ok := strings.CutPrefix(path, "/openapi/v3/"); ok {
		return a.document(w, gv) || a.customDocument(w, gv)
	}
	return a.groupDiscovery(w, strings.Split(strings.TrimPrefix(path, "/"), "/"))
}

// listed returns the kinds that can be read and the reviews, in the order in which kubectl shows them.
func (a *API) listed() []object.Kind {
	kinds := slices.Concat(readable(a.Store), a.usageKinds(), reviewKinds())
	slices.SortStableFunc(kinds, object.ByResource)
	return kinds
}

// reviewKinds returns the kinds of the questions that clients send as a POST. Generic clients find them by discovery.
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

// verbsOf returns the verbs that discovery lists for a kind.
func verbsOf(k object.Kind) metav1.Verbs {
	switch k.Group {
	case metricsv1beta1.GroupName:
		return metav1.Verbs{"get", "list"}
	case authenticationv1.GroupName, authorizationv1.GroupName:
		return metav1.Verbs{"create"}
	}
	return verbs
}

// subresource is an entry of discovery below a kind.
type subresource struct {
	name, kind string
	verbs      metav1.Verbs
}

func subresourcesOf(k object.Kind) []subresource {
	if !hasLogs(k) {
		return nil
	}
	session := metav1.Verbs{"create", "get"}
	return []subresource{
		{"attach", "PodAttachOptions", session},
		{"exec", "PodExecOptions", session},
		{"log", k.Kind, metav1.Verbs{"get"}},
		{"portforward", "PodPortForwardOptions", session},
	}
}

// groupDiscovery answers /api/v1, /apis/<group> and /apis/<group>/<version>.
func (a *API) groupDiscovery(w http.ResponseWriter, parts []string) bool {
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
	kinds := slices.DeleteFunc(a.listed(), func(k object.Kind) bool {
		return k.Group != group || version != "" && k.Version != version
	})
	switch {
	case len(kinds) == 0:
		return false
	case version == "":
		writeJSON(w, http.StatusOK, legacyGroup(versionsByGroup(kinds)[0]))
	default:
		writeJSON(w, http.StatusOK, resourceList(kinds))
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
			SingularName: k.Singular(),
			Namespaced:   k.Namespaced,
			Kind:         k.Kind,
			Verbs:        verbsOf(k),
			ShortNames:   k.ShortNames,
			Categories:   k.Categories,
		})
		for _, sub := range subresourcesOf(k) {
			list.APIResources = append(list.APIResources, metav1.APIResource{
				Name:       k.Resource + "/" + sub.name,
				Namespaced: k.Namespaced,
				Kind:       sub.kind,
				Verbs:      sub.verbs,
			})
		}
	}
	return list
}

// aggregated answers with all groups in one document, if the client accepts that.
func aggregated(w http.ResponseWriter, r *http.Request, kinds []object.Kind) bool {
	const kind = "APIGroupDiscoveryList"
	for _, c := range clauses(r.Header.Get("Accept")) {
		version := c.params["v"]
		if !c.isJSON() || c.params["g"] != apidiscoveryv2.GroupName || c.params["as"] != kind ||
			version != "v2" && version != "v2beta1" {
			continue
		}
		list := apidiscoveryv2.APIGroupDiscoveryList{
			TypeMeta: metav1.TypeMeta{Kind: kind, APIVersion: apidiscoveryv2.GroupName + "/" + version},
			Items:    []apidiscoveryv2.APIGroupDiscovery{},
		}
		for _, versions := range versionsByGroup(kinds) {
			list.Items = append(list.Items, groupOf(versions, kinds))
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

func groupOf(versions []schema.GroupVersion, kinds []object.Kind) apidiscoveryv2.APIGroupDiscovery {
	group := apidiscoveryv2.APIGroupDiscovery{ObjectMeta: metav1.ObjectMeta{Name: versions[0].Group}}
	for _, gv := range versions {
		group.Versions = append(group.Versions, versionOfGroup(gv, kinds))
	}
	return group
}

func versionOfGroup(gv schema.GroupVersion, kinds []object.Kind) apidiscoveryv2.APIVersionDiscovery {
	version := apidiscoveryv2.APIVersionDiscovery{
		Version:   gv.Version,
		Freshness: apidiscoveryv2.DiscoveryFreshnessCurrent,
	}
	for _, k := range kinds {
		if k.GroupVersion() == gv {
			version.Resources = append(version.Resources, resourceOf(k))
		}
	}
	return version
}

func resourceOf(k object.Kind) apidiscoveryv2.APIResourceDiscovery {
	gvk := metav1.GroupVersionKind(k.GroupVersionKind)
	d := apidiscoveryv2.APIResourceDiscovery{
		Resource:         k.Resource,
		ResponseKind:     &gvk,
		Scope:            apidiscoveryv2.ScopeCluster,
		SingularResource: k.Singular(),
		Verbs:            verbsOf(k),
		ShortNames:       k.ShortNames,
		Categories:       k.Categories,
	}
	if k.Namespaced {
		d.Scope = apidiscoveryv2.ScopeNamespace
	}
	for _, sub := range subresourcesOf(k) {
		d.Subresources = append(d.Subresources, apidiscoveryv2.APISubresourceDiscovery{
			Subresource:  sub.name,
			ResponseKind: &metav1.GroupVersionKind{Group: k.Group, Version: k.Version, Kind: sub.kind},
			Verbs:        sub.verbs,
		})
	}
	return d
}

func hasLogs(k object.Kind) bool { return k.Group == "" && k.Kind == "Pod" }

// groupVersions returns the groups and versions of kinds, without duplicates and in the same order.
func groupVersions(kinds []object.Kind) (gvs []schema.GroupVersion) {
	for _, k := range kinds {
		if !slices.Contains(gvs, k.GroupVersion()) {
			gvs = append(gvs, k.GroupVersion())
		}
	}
	return gvs
}
