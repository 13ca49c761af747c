package plan

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The annotation and label keys that other tools use to protect an object from deletion.
const (
	argoOptions = "argocd.argoproj.io/sync-options"
	fluxPrune   = "kustomize.toolkit.fluxcd.io/prune"
	helmPolicy  = "helm.sh/resource-policy"
)

// argoProtections are the options that keep Argo CD from deleting an object, or make it ask for confirmation.
var argoProtections = []string{"Prune=false", "Delete=false", "Prune=confirm", "Delete=confirm"}

// protectionMarker returns the annotation or label that protects an object from deletion, or "". obj may be nil.
func protectionMarker(obj object.Object) string {
	if obj == nil {
		return ""
	}
	equals := func(value, want string) bool { return strings.EqualFold(strings.TrimSpace(value), want) }
	annotations := obj.GetAnnotations()
	switch {
	case equals(annotations[helmPolicy], "keep"):
		return helmPolicy + ": keep"
	case equals(annotations[fluxPrune], "disabled"), equals(obj.GetLabels()[fluxPrune], "disabled"):
		return fluxPrune + ": disabled"
	}
	for option := range strings.SplitSeq(annotations[argoOptions], ",") {
		if i := slices.IndexFunc(argoProtections, func(want string) bool { return equals(option, want) }); i >= 0 {
			return argoOptions + ": " + argoProtections[i]
		}
	}
	return ""
}

// protectedDeletions names the protected objects that a plan deletes, each with its protection marker. The list
// includes the claims of StatefulSets. Those claims are not declared, but they are deleted with their Namespace or
// owner.
func (p *Plan) protectedDeletions(r state.Reader) (names []string) {
	add := func(kind object.Kind, key state.Key, obj object.Object) {
		if marker := protectionMarker(obj); marker != "" && !isInventory(kind) {
			names = append(names, fmt.Sprintf("%s (%s)", objectName(kind, key), marker))
		}
	}
	deleted, namespaces := map[types.UID]bool{}, map[string]bool{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action == Delete && c.Before != nil {
			kind, key := c.displayKindAndKey()
			add(kind, key, c.Before)
			deleted[c.Before.GetUID()] = true
			if _, ok := c.Before.(*corev1.Namespace); ok {
				namespaces[key.Name] = true
			}
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	isDeleted := func(owner metav1.OwnerReference) bool { return deleted[owner.UID] }
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		cascades := namespaces[claim.Namespace] || slices.ContainsFunc(claim.OwnerReferences, isDeleted)
		if cascades && !deleted[claim.UID] {
			add(object.KindOf(claim), state.KeyOf(claim), claim)
		}
	}
	return names
}

// PreservedOnRollback names the protected objects that were added since the last good revision. RollBack leaves them
// declared, because nobody has confirmed their deletion. It also returns their Source keys, and those of the new
// Namespaces and CustomResourceDefinitions that they need.
func PreservedOnRollback(r state.Reader, scope object.Scope) (names []string, sources map[state.Key]bool) {
	sources = map[state.Key]bool{}
	preserve := func(source state.Key) {
		if lastGood, changed := state.Get[*object.LastGood](r, source); changed && lastGood.Spec.Kind == "" {
			sources[source] = true
		}
	}
	for lastGood := range tables.LastGoods(r, scope) {
		source, declared := state.Get[*object.Source](r, state.KeyOf(lastGood))
		if !declared || lastGood.Spec.Kind != "" {
			continue
		}
		kind, key, known := DeclaredObject(source)
		if !known {
			continue
		}
		live, exists := state.GetKind(r, kind, key)
		if !exists || protectionMarker(live) == "" || isInventory(kind) {
			continue
		}
		displayKind, displayKey := (&Change{Kind: kind, Key: key, Before: live}).displayKindAndKey()
		names = append(names, objectName(displayKind, displayKey))
		preserve(state.KeyOf(source))
		preserve(tables.SourceKey(object.KindFor[*corev1.Namespace](), state.Key{Name: key.Namespace}))
		if displayKind.Custom {
			definition := state.Key{Name: displayKind.Resource + "." + displayKind.Group}
			preserve(tables.SourceKey(object.KindFor[*object.Definition](), definition))
		}
	}
	return names, sources
}
