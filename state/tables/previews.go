package tables

import (
	"cmp"
	"iter"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// PreviewIn returns the preview that owns a namespace, or nil.
func PreviewIn(r state.Reader, namespace string) *object.Preview {
	if cluster := Cluster(r); cluster != nil {
		return cluster.Status.PreviewIn(namespace)
	}
	return nil
}

// PreviewNamespaces returns the namespaces that previews own.
func PreviewNamespaces(r state.Reader) sets.Set[string] {
	namespaces := sets.Set[string]{}
	for _, p := range cmp.Or(Cluster(r), &object.Cluster{}).Status.Previews {
		if p.Instance != "" {
			namespaces.Insert(p.Namespace)
		}
	}
	return namespaces
}

// CommittedSources yields the declarations of the active revision, in a namespace or for "" in all of them. It omits
// those of previews.
func CommittedSources(r state.Reader, namespace string) iter.Seq[*object.Source] {
	all, previews := state.List[*object.Source](r, namespace), PreviewNamespaces(r)
	if len(previews) == 0 {
		return all
	}
	return func(yield func(*object.Source) bool) {
		for source := range all {
			isItsNamespace := source.Spec.Kind == "Namespace" && previews.Has(source.Spec.Name)
			if !isItsNamespace && !previews.Has(source.Namespace) && !yield(source) {
				return
			}
		}
	}
}
