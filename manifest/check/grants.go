package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// apiClient is a service account that declared Pods use, with the roles that are bound to it.
type apiClient struct {
	workload     decode.Located // the first workload that uses the account
	grants       []grant
	hasWriteNote bool // a note on a custom object already says that the client cannot write
}

// grant is a declared role, or the binding of a built-in role that can write in Kubernetes.
type grant struct {
	decode.Located
	rules []rbacv1.PolicyRule // nil for a binding
}

// apiClients returns the service accounts whose tokens are mounted in declared Pods, in order of first use.
func apiClients(c *manifest.Compilation) (clients []*apiClient) {
	bySubject := map[string][]*apiClient{} // keyed by "kind name" of each subject that matches the account
	for _, d := range c.All {
		spec, _ := object.PodSpec(d.Object)
		if spec == nil || !getsToken(c, d.ID.Namespace, spec) {
			continue
		}
		subjects := accountSubjects(d.ID.Namespace, podspec.AccountOf(spec))
		if bySubject[subjects[0]] != nil {
			continue
		}
		client := &apiClient{workload: d}
		clients = append(clients, client)
		for _, subject := range subjects {
			bySubject[subject] = append(bySubject[subject], client)
		}
	}
	roles := roleIndex{Compilation: c, grants: map[decode.Identity][]grant{}}
	for _, d := range c.All {
		ref, subjects := manifest.BindingOf(d.Object)
		for _, s := range subjects {
			for _, client := range bySubject[subjectName(s, d.ID.Namespace)] {
				if len(client.grants) < maxGrants {
					client.grants = append(client.grants, roles.grantsOf(d, ref)...)
				}
			}
		}
	}
	return clients
}

// maxGrants limits the roles that are examined for one account. An operator has a handful.
const maxGrants = 100

// accountSubjects returns the subjects that match a service account, in the form of subjectName. The first is its own.
func accountSubjects(namespace, name string) []string {
	const group = "Group system:serviceaccounts"
	return []string{"User system:serviceaccount:" + namespace + ":" + name, group, group + ":" + namespace}
}

// subjectName returns a subject of a binding in a namespace as "kind name". Service accounts become users.
func subjectName(s rbacv1.Subject, namespace string) string {
	if s.Kind != rbacv1.ServiceAccountKind {
		return s.Kind + " " + s.Name
	}
	return accountSubjects(cmp.Or(s.Namespace, namespace), s.Name)[0]
}

// getsToken reports whether Pods with this spec get a token of their account.
func getsToken(c *manifest.Compilation, namespace string, spec *corev1.PodSpec) bool {
	if slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return len(podspec.VolumeTokens(&v)) > 0 }) {
		return true
	}
	automount := spec.AutomountServiceAccountToken
	id := decode.Identity{Kind: decode.AccountKind, Namespace: namespace, Name: podspec.AccountOf(spec)}
	declared, ok := c.ByID[id]
	if ok && automount == nil {
		automount = declared.Object.(*corev1.ServiceAccount).AutomountServiceAccountToken
	}
	return automount == nil || *automount
}

// roleIndex finds the declared roles that a binding grants.
type roleIndex struct {
	*manifest.Compilation
	grants map[decode.Identity][]grant // for each role, the role itself and the roles that it aggregates
}

// grantsOf returns what a binding grants.
func (r roleIndex) grantsOf(binding decode.Located, ref rbacv1.RoleRef) []grant {
	id := roleIdentity(binding, ref)
	role, declared := r.ByID[id]
	switch {
	case ref.Kind == "ClusterRole" && slices.Contains([]string{"edit", "admin", "cluster-admin"}, ref.Name):
		return []grant{{Located: binding}}
	case !declared:
		return nil
	case r.grants[id] == nil:
		r.grants[id] = append([]grant{{role, rulesOf(role.Object)}}, r.aggregatedGrants(role)...)
	}
	return r.grants[id]
}

// aggregatedGrants returns the declared roles that a ClusterRole's aggregationRule selects.
func (r roleIndex) aggregatedGrants(d decode.Located) (parts []grant) {
	role, ok := d.Object.(*rbacv1.ClusterRole)
	if !ok {
		return nil
	}
	for _, selector := range selectorsOf(role) {
		for other, part := range manifest.OfType[*rbacv1.ClusterRole](r.All) {
			if len(parts) < maxGrants && selector.Matches(labels.Set(part.Labels)) {
				parts = append(parts, grant{other, part.Rules})
			}
		}
	}
	return parts
}

// writes reports whether the grant is meant to let a program change objects.
func (g grant) writes() bool {
	_, subjects := manifest.BindingOf(g.Object)
	return subjects != nil || slices.ContainsFunc(g.rules, isWrite)
}

// isWrite reports whether a rule allows requests that the API rejects.
func isWrite(rule rbacv1.PolicyRule) bool {
	isWriteVerb := func(verb string) bool {
		return slices.Contains([]string{"*", "create", "update", "patch", "delete", "deletecollection"}, verb)
	}
	return slices.ContainsFunc(rule.Verbs, isWriteVerb) && slices.ContainsFunc(rule.Resources, isPersistentResource)
}

// isPersistentResource reports whether a write to a resource changes something that programs rely on. Reviews and
// sessions such as exec also use the verb create, but the API allows them. Events do not count, because programs keep
// running if their Events are rejected.
func isPersistentResource(resource string) bool {
	_, sub, _ := strings.Cut(resource, "/")
	isSession := slices.Contains([]string{"exec", "attach", "portforward", "proxy", "log", "metrics", "stats"}, sub)
	return !isSession && resource != "events" && !strings.HasSuffix(resource, "reviews")
}

func (a *apiClient) writes() bool { return slices.ContainsFunc(a.grants, grant.writes) }

// groups returns the API groups that the client's roles name.
func (a *apiClient) groups() (groups []string) {
	for _, g := range a.grants {
		for _, rule := range g.rules {
			groups = append(groups, rule.APIGroups...)
		}
	}
	return groups
}

// writeNotes returns a note for each program whose roles show that it expects to write to the API. Programs with the
// same role share one note.
func writeNotes(clients []*apiClient) []object.Problem {
	var found manifest.NoteGroups
	for _, client := range clients {
		i := slices.IndexFunc(client.grants, grant.writes)
		if i < 0 || client.hasWriteNote {
			continue
		}
		g := client.grants[i]
		found.Add(g.Title(), func() object.Problem { return g.writeNote(client.workload) })
	}
	return found.Notes()
}

func (g grant) writeNote(workload decode.Located) object.Problem {
	const text = "%s cannot write%s: the API rejects every change with 405, whatever the role says; " +
		"turn off what needs to write, such as leader election, or commit the objects yourself"
	i := slices.IndexFunc(g.rules, isWrite)
	if i < 0 {
		return g.FieldProblem(object.CodeReadOnlyAPI, "roleRef.name", text, workload.Name(), "")
	}
	resources := slices.DeleteFunc(slices.Clone(g.rules[i].Resources), func(r string) bool {
		return !isPersistentResource(r)
	})
	const maxListed = 3
	resourceList := " " + display.Shorten(strings.Join(resources[:min(len(resources), maxListed)], ", "))
	if len(resources) > maxListed {
		resourceList += " and more"
	}
	if slices.Contains(resources, rbacv1.ResourceAll) {
		resourceList = ""
	}
	return g.FieldProblem(object.CodeReadOnlyAPI, fmt.Sprintf("rules[%d].verbs", i), text,
		workload.Name(), resourceList)
}
