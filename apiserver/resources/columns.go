package resources

import (
	"slices"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/columns"
)

func referenceCell(obj object.Object) string {
	target := obj.(*autoscalingv1.HorizontalPodAutoscaler).Spec.ScaleTargetRef
	return target.Kind + "/" + target.Name
}

// tableFunc returns a Table of objects of one kind.
type tableFunc func(kind object.Kind, objs []object.Object) *metav1.Table

// tableOf is like columns.Table, but also knows the columns of derived kinds and of applications.
func (h *Handler) tableOf(kind object.Kind, objs []object.Object) *metav1.Table {
	if isApplicationKind(kind.GroupKind()) {
		return applicationTable(h.Store.View(), h.Health.Current(), kind, objs)
	}
	switch kind.GroupVersionKind {
	case catalog.EventsV1Kind.GroupVersionKind:
		core := make([]object.Object, len(objs))
		for i, obj := range objs {
			core[i] = catalog.ToCoreEvent(obj.(*eventsv1.Event))
		}
		return columns.Table(object.KindFor[*corev1.Event](), core)
	case catalog.ScaleKind.GroupVersionKind:
		return scaleTable(objs)
	case catalog.AutoscalerV1Kind.GroupVersionKind:
		return tableWithColumn(kind, objs, "Reference", referenceCell)
	case catalog.LeaseKind.GroupVersionKind:
		return tableWithColumn(kind, objs, "Holder", func(obj object.Object) string {
			return *obj.(*coordinationv1.Lease).Spec.HolderIdentity
		})
	}
	return columns.Table(kind, objs)
}

// tableWithColumn returns a Table with one column between name and age.
func tableWithColumn(
	kind object.Kind, objs []object.Object, title string, cell func(object.Object) string,
) *metav1.Table {
	table := columns.Table(kind, objs)
	column := metav1.TableColumnDefinition{Name: title, Type: "string"}
	table.ColumnDefinitions = slices.Insert(slices.Clone(table.ColumnDefinitions), 1, column)
	for i := range table.Rows {
		table.Rows[i].Cells = slices.Insert(table.Rows[i].Cells, 1, any(cell(objs[i])))
	}
	return table
}
