package tables

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	// OrderedSources finds the Sources of workloads by the namespace/Kind/name of each workload that they must precede.
	// It also finds Jobs with a hook or a sync wave, by their namespace.
	OrderedSources = state.NewIndex("order", orderKeys)
	// InventoriesByParent finds Inventories by Spec.Parent.
	InventoriesByParent = state.NewIndex("parent", func(i *object.Inventory) []string {
		return []string{i.Spec.Parent}
	})
	inventoriesByMember = state.NewIndex("member", func(i *object.Inventory) (keys []string) {
		for _, m := range i.Spec.Workloads {
			keys = append(keys, WorkloadID{m.Kind, state.Key{Namespace: m.Namespace, Name: m.Name}}.String())
		}
		return keys
	})
)

func orderKeys(source *object.Source) (keys []string) {
	order, err := object.OrderRecord.Get(source)
	if err != nil {
		return []string{unreadableKey(source.Namespace)}
	}
	for _, target := range order.Before {
		keys = append(keys, source.Namespace+"/"+target)
	}
	if order.Staged {
		keys = append(keys, source.Namespace)
	}
	return keys
}

func unreadableKey(namespace string) string { return namespace + "/unreadable" }

// HasUnreadableOrder reports whether a record that may delay or skip a workload cannot be decoded.
func HasUnreadableOrder(r state.Reader, id WorkloadID) bool {
	for range state.ListBy(r, OrderedSources, unreadableKey(id.Key.Namespace)) {
		return true
	}
	inventory := InventoryOf(r, id)
	if inventory == nil {
		return false
	}
	_, err := release.EventsRecord.Get(inventory)
	return err != nil
}

// WorkloadID identifies a workload of any kind.
type WorkloadID struct {
	Kind string
	Key  state.Key
}

// IDOf returns the ID of a workload.
func IDOf(workload object.Object) WorkloadID {
	return WorkloadID{object.KindOf(workload).Kind, state.KeyOf(workload)}
}

// String returns a text such as "Deployment shop/web". It is stored in object.AwaitedAnnotation.
func (id WorkloadID) String() string { return id.Kind + " " + id.Key.String() }

// Name returns how messages name an object, which need not exist.
func Name(r state.Reader, kindName string, key state.Key) wording.Ref {
	if kind, ok := object.ByName(kindName); ok && state.HasKind(r, kind) {
		if obj, ok := state.GetKind(r, kind, key); ok {
			return wording.Name(obj)
		}
	}
	return wording.Missing(kindName, key.Namespace, key.Name)
}

// HeldWorkloads finds the held workloads of type T by the WorkloadID that they wait for; "" finds all of them.
func HeldWorkloads[T object.Object]() state.Index[T] {
	return state.NewIndex("held", func(workload T) []string {
		if !object.KindOf(workload).Workload.Rollout(workload).Held {
			return nil
		}
		return slices.Compact([]string{"", workload.GetAnnotations()[object.AwaitedAnnotation]})
	})
}

// RolloutsWithoutNode finds, by the key "", the workloads of type T whose old Pods stay because no node could run the
// new ones.
func RolloutsWithoutNode[T object.Object]() state.Index[T] {
	return state.NewIndex("lacksNode", func(workload T) []string {
		if !object.KindOf(workload).Workload.Rollout(workload).LacksNode {
			return nil
		}
		return []string{""}
	})
}

// InventoryOf returns the Inventory that lists a workload or a Pod, or nil if there is none.
func InventoryOf(r state.Reader, id WorkloadID) *object.Inventory {
	for inventory := range state.ListBy(r, inventoriesByMember, id.String()) {
		return inventory
	}
	return nil
}

// Inventory returns the Inventory with the given namespace/name, or nil if there is none.
func Inventory(r state.Reader, ref string) *object.Inventory {
	namespace, name, _ := strings.Cut(ref, "/")
	inventory, _ := state.Get[*object.Inventory](r, state.Key{Namespace: namespace, Name: name})
	return inventory
}
