package tables

import (
	"cmp"
	"iter"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// TemporaryNamespaces returns the namespaces that no Revision declares.
func TemporaryNamespaces(r state.Reader) sets.Set[string] {
	return namespacesWith(r, func(s object.NamespaceSettings) bool { return s.Temporary })
}

// SilencedNamespaces returns the namespaces that raise no alerts.
func SilencedNamespaces(r state.Reader) sets.Set[string] {
	return namespacesWith(r, func(s object.NamespaceSettings) bool { return s.NoAlerts })
}

func namespacesWith(r state.Reader, hasSetting func(object.NamespaceSettings) bool) sets.Set[string] {
	namespaces := sets.Set[string]{}
	for namespace, settings := range cmp.Or(Cluster(r), &object.Cluster{}).Status.NamespaceSettings() {
		if hasSetting(settings) {
			namespaces.Insert(namespace)
		}
	}
	return namespaces
}

// CommittedSources yields the declarations of the active revision, in a namespace or for "" in all of them. It omits
// those of temporary namespaces.
func CommittedSources(r state.Reader, namespace string) iter.Seq[*object.Source] {
	all, temporary := state.List[*object.Source](r, namespace), TemporaryNamespaces(r)
	if len(temporary) == 0 {
		return all
	}
	return func(yield func(*object.Source) bool) {
		for source := range all {
			isItsNamespace := source.Spec.Kind == "Namespace" && temporary.Has(source.Spec.Name)
			if !isItsNamespace && !temporary.Has(source.Namespace) && !yield(source) {
				return
			}
		}
	}
}
