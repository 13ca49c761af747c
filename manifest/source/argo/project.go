package argo

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const (
	defaultProject      = "default"
	forbiddenRepository = "is not among the sourceRepos of the project %s"
)

// projectSpec is the spec of an AppProject.
type projectSpec struct {
	SourceRepos                []string      `json:"sourceRepos"`
	SourceNamespaces           []string      `json:"sourceNamespaces"`
	Destinations               []destination `json:"destinations"`
	ClusterResourceWhitelist   []resource    `json:"clusterResourceWhitelist"`
	ClusterResourceBlacklist   []resource    `json:"clusterResourceBlacklist"`
	NamespaceResourceWhitelist []resource    `json:"namespaceResourceWhitelist"`
	NamespaceResourceBlacklist []resource    `json:"namespaceResourceBlacklist"`

	Description                     string          `json:"description"`
	PermitOnlyProjectScopedClusters bool            `json:"permitOnlyProjectScopedClusters"`
	OrphanedResources               *yamltree.Value `json:"orphanedResources"`
	Roles                           *yamltree.Value `json:"roles"`
	SyncWindows                     *yamltree.Value `json:"syncWindows"`
	SignatureKeys                   *yamltree.Value `json:"signatureKeys"`
	SourceIntegrity                 *yamltree.Value `json:"sourceIntegrity"`
	DestinationServiceAccounts      *yamltree.Value `json:"destinationServiceAccounts"`
}

type resource struct {
	Group string `json:"group"`
	Kind  string `json:"kind"`
	Name  string `json:"name"`
}

// homeOf returns the namespace of Argo CD itself: that of the project under which o is declared, or else that of the
// topmost object of Argo CD that leads to o and names one.
func homeOf(o *source.Object) string {
	if limit := o.Owner.EffectiveLimit(); limit != nil && limit.Project.Name != "" {
		return limit.Project.Namespace
	}
	home := o.Namespace
	for ; o.Owner != nil; o = o.Owner.Object {
		if o.Owner.Group == group && o.Owner.Object.Namespace != "default" {
			home = o.Owner.Object.Namespace
		}
	}
	return home
}

// findProject returns a project of an Application or an ApplicationSet, or nil. A tenant cannot bring its own.
func findProject(scope *source.Scope, o *source.Object, name string) *source.Object {
	// Package check refuses a project in Argo CD's namespace unless its application may declare it.
	counts := func(project *source.Object) bool {
		return !project.Owner.IsRestricted() || project.Owner.EffectiveLimit().Project.Namespace == project.Namespace
	}
	project := scope.Find(source.ID{Group: group, Kind: "AppProject", Namespace: homeOf(o), Name: name})
	if project != nil && counts(project) {
		return project
	}
	if o.Owner.IsRestricted() {
		return nil
	}
	for _, other := range scope.All(group, "AppProject") {
		if other.Name == name && counts(other) {
			return other
		}
	}
	return nil
}

// limit checks the application against its project, and returns the limit for its objects.
func (b *builder) limit() *source.Limit {
	name := cmp.Or(b.spec.Project, defaultProject)
	project := findProject(b.scope, b.object, name)
	// Argo CD trusts those who may declare Applications in its own namespace. Others keep their limit.
	inherited := b.object.Owner.EffectiveLimit()
	isTrusted := inherited == nil || inherited.Account.Name == "" && b.object.Namespace == homeOf(b.object)
	limit := &source.Limit{At: b.object.Place("spec.project")}
	var spec projectSpec
	if project != nil {
		spec = b.readProject(project)
		cluster := cmp.Or(b.spec.Destination.Name, ownCluster)
		limit.Project, limit.Refuse = project.ID, func(id source.ID) string { return spec.refuse(name, cluster, id) }
		isTrusted = isTrusted || inherited.Account.Name == "" && permits(spec.SourceNamespaces, b.object.Namespace)
	} else if name != defaultProject {
		id := source.ID{Kind: "AppProject", Namespace: homeOf(b.object), Name: display.Shorten(name)}
		problem := b.object.Problem(object.CodeUndeclaredReference, "spec.project",
			"%s is not declared, so its limits are unknown: add its manifest below --path", id)
		problem.Subject = id.String()
		b.report.Problems = append(b.report.Problems, problem)
	}
	if !isTrusted && b.object.Owner.IsRestricted() {
		b.report.Addf(object.CodeAdmissionDenied, "metadata", "a tenant may declare an Application only in "+
			"Argo CD's namespace, or in one of its project's sourceNamespaces")
	}
	return limit
}

// readProject returns the spec of a project, and reports the sources that it does not allow.
func (b *builder) readProject(project *source.Object) (spec projectSpec) {
	r := project.ReadSpec(&spec)
	r.Unsupported("verify commits with --signers, and remove it", "spec.signatureKeys", "spec.sourceIntegrity")
	r.Unsupported("every commit is deployed immediately; merge at the right time, and remove it", "spec.syncWindows")
	r.Unsupported("limit the project by its lists of resources, and remove it", "spec.destinationServiceAccounts")
	lists := fmt.Sprint(spec.SourceRepos, spec.SourceNamespaces, spec.Destinations, spec.ClusterResourceWhitelist,
		spec.ClusterResourceBlacklist, spec.NamespaceResourceWhitelist, spec.NamespaceResourceBlacklist)
	if encrypted.HasPlaceholder(lists) {
		r.Addf(object.CodeInvalidValue, "spec", "has encrypted limits, which no plan could check: decrypt them")
	}
	r.NoEffect("grant access to the API with Roles and RoleBindings", "spec.roles")
	b.report.Problems, b.report.Notes = append(b.report.Problems, r.Problems...), append(b.report.Notes, r.Notes...)
	for _, src := range b.sources {
		isImplicit := src.RepoURL == "" && !b.object.Owner.IsRestricted()
		if !isImplicit && !permitsRepository(spec.SourceRepos, src.RepoURL) {
			b.report.Addf(object.CodeAdmissionDenied, src.field+".repoURL",
				forbiddenRepository, display.Shorten(project.Name))
		}
	}
	return spec
}

func matchesGlob(pattern, text string) bool {
	return pattern == "*" || pattern == text || compileGlob(pattern, anyText).MatchString(text)
}

// permits reports whether text matches a pattern, and none of those that begin with "!".
func permits(patterns []string, text string) bool {
	return permitsBy(patterns, func(pattern string) bool { return matchesGlob(pattern, text) })
}

func permitsBy(patterns []string, matches func(pattern string) bool) (permitted bool) {
	for _, pattern := range patterns {
		pattern, denies := strings.CutPrefix(pattern, "!")
		isMatch := matches(pattern)
		if denies && isMatch {
			return false
		}
		permitted = permitted || isMatch || denies
	}
	return permitted
}

func permitsRepository(patterns []string, url string) bool {
	normalize := func(url string) string {
		return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(url), "/"), ".git")
	}
	return permitsBy(patterns, func(pattern string) bool {
		return pattern == "*" || remote.SameRepository(pattern, url) ||
			compileGlob(normalize(pattern), anySegment).MatchString(normalize(url))
	})
}

// refuse implements source.Limit.Refuse.
func (p projectSpec) refuse(project, cluster string, id source.ID) string {
	matches := func(r resource) bool {
		return matchesGlob(r.Group, id.Group) && matchesGlob(r.Kind, id.Kind) &&
			matchesGlob(cmp.Or(r.Name, "*"), id.Name)
	}
	list := ""
	switch {
	case id.Namespace == "" && !slices.ContainsFunc(p.ClusterResourceWhitelist, matches):
		list = "not in the clusterResourceWhitelist"
	case id.Namespace == "" && slices.ContainsFunc(p.ClusterResourceBlacklist, matches):
		list = "in the clusterResourceBlacklist"
	case id.Namespace == "":
		return ""
	case p.NamespaceResourceWhitelist != nil && !slices.ContainsFunc(p.NamespaceResourceWhitelist, matches):
		list = "not in the namespaceResourceWhitelist"
	case slices.ContainsFunc(p.NamespaceResourceBlacklist, matches):
		list = "in the namespaceResourceBlacklist"
	case permits(p.namespaces(cluster, id.Namespace), id.Namespace):
		return ""
	default:
		const text = "the namespace %s is not among the destinations of the project %s"
		return fmt.Sprintf(text, display.Shorten(id.Namespace), display.Shorten(project))
	}
	return fmt.Sprintf("the kind %s is %s of the project %s", display.Shorten(id.Kind), list, display.Shorten(project))
}

// namespaces returns the patterns of the project's destinations in this cluster. It returns none if a destination
// denies this cluster for a namespace.
func (p projectSpec) namespaces(cluster, namespace string) (patterns []string) {
	for _, d := range p.Destinations {
		denies := strings.HasPrefix(d.Server, "!") || strings.HasPrefix(d.Name, "!")
		switch {
		case permits([]string{d.Server}, ownServer), permits([]string{d.Name}, cluster):
			patterns = append(patterns, d.Namespace)
		case denies && matchesGlob(d.Namespace, namespace):
			return nil
		}
	}
	return patterns
}
