package api

import (
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// toEventsV1 converts a stored Event to the group events.k8s.io.
func toEventsV1(obj object.Object) object.Object {
	e := obj.(*corev1.Event)
	return &eventsv1.Event{
		TypeMeta:                 typeOf(eventsKind),
		ObjectMeta:               e.ObjectMeta,
		EventTime:                e.EventTime,
		Series:                   (*eventsv1.EventSeries)(e.Series),
		ReportingController:      e.ReportingController,
		ReportingInstance:        e.ReportingInstance,
		Action:                   e.Action,
		Reason:                   e.Reason,
		Regarding:                e.InvolvedObject,
		Related:                  e.Related,
		Note:                     e.Message,
		Type:                     e.Type,
		DeprecatedSource:         e.Source,
		DeprecatedFirstTimestamp: e.FirstTimestamp,
		DeprecatedLastTimestamp:  e.LastTimestamp,
		DeprecatedCount:          e.Count,
	}
}

// toCoreEvent reverses toEventsV1.
func toCoreEvent(e *eventsv1.Event) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:          e.ObjectMeta,
		EventTime:           e.EventTime,
		Series:              (*corev1.EventSeries)(e.Series),
		ReportingController: e.ReportingController,
		ReportingInstance:   e.ReportingInstance,
		Action:              e.Action,
		Reason:              e.Reason,
		InvolvedObject:      e.Regarding,
		Related:             e.Related,
		Message:             e.Note,
		Type:                e.Type,
		Source:              e.DeprecatedSource,
		FirstTimestamp:      e.DeprecatedFirstTimestamp,
		LastTimestamp:       e.DeprecatedLastTimestamp,
		Count:               e.DeprecatedCount,
	}
}

// tableOf is like kube.Table, but also knows the columns of derived kinds.
func tableOf(kind object.Kind, objs []object.Object) *metav1.Table {
	switch kind.GroupVersionKind {
	case eventsKind.GroupVersionKind:
		core := make([]object.Object, len(objs))
		for i, obj := range objs {
			core[i] = toCoreEvent(obj.(*eventsv1.Event))
		}
		return kube.Table(object.KindFor[*corev1.Event](), core)
	case endpointsKind.GroupVersionKind:
		return tableWith(kind, objs, "Endpoints", endpointsCell)
	case autoscalersV1Kind.GroupVersionKind:
		return tableWith(kind, objs, "Reference", referenceCell)
	case leasesKind.GroupVersionKind:
		return tableWith(kind, objs, "Holder", func(obj object.Object) string {
			return *obj.(*coordinationv1.Lease).Spec.HolderIdentity
		})
	}
	return kube.Table(kind, objs)
}

// tableWith returns a Table with one column between name and age.
func tableWith(kind object.Kind, objs []object.Object, title string, cell func(object.Object) string) *metav1.Table {
	table := kube.Table(kind, objs)
	column := metav1.TableColumnDefinition{Name: title, Type: "string"}
	table.ColumnDefinitions = slices.Insert(slices.Clone(table.ColumnDefinitions), 1, column)
	for i := range table.Rows {
		table.Rows[i].Cells = slices.Insert(table.Rows[i].Cells, 1, any(cell(objs[i])))
	}
	return table
}
