package kube

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Table returns objs, all of kind k, as the table that kubectl shows, with Kubernetes' columns for Kubernetes' kinds.
// It has one row for each object, in the same order, and the object itself in each row. Columns that only `-o wide`
// shows have Priority 1. Ages are relative to the current time. objs are not modified.
func Table(k object.Kind, objs []object.Object) *metav1.Table {
	p, ok := printers[k.GroupVersionKind]
	switch {
	case k.Addon != nil:
		p = addonPrinter(k.Addon)
	case !ok:
		p = customPrinter(k)
	}
	t := &metav1.Table{ColumnDefinitions: p.columns, Rows: make([]metav1.TableRow, 0, len(objs))}
	for _, obj := range objs {
		t.Rows = append(t.Rows, metav1.TableRow{
			Cells:      p.cells(obj),
			Conditions: rowConditions(obj),
			Object:     runtime.RawExtension{Object: obj},
		})
	}
	return t
}

// rowConditions marks the rows of finished Pods, for clients that show them differently.
func rowConditions(obj object.Object) []metav1.TableRowCondition {
	pod, ok := obj.(*corev1.Pod)
	if !ok || !podstatus.PodFinished(pod) {
		return nil
	}
	return []metav1.TableRowCondition{{
		Type:   metav1.RowCompleted,
		Status: metav1.ConditionTrue,
		Reason: string(pod.Status.Phase),
	}}
}

// printer defines the columns of one kind and fills the cells of a row.
type printer struct {
	columns []metav1.TableColumnDefinition
	cells   func(obj object.Object) []any
}

// newPrinter returns a printer for objects of type T.
func newPrinter[T object.Object](cells func(T) []any, columns ...metav1.TableColumnDefinition) printer {
	return printer{columns, func(obj object.Object) []any { return cells(obj.(T)) }}
}

// nameAndAge prints kinds without columns of their own.
var nameAndAge = newPrinter(func(obj object.Object) []any {
	return []any{obj.GetName(), age(obj.GetCreationTimestamp())}
}, nameColumn, ageColumn)

var (
	nameColumn       = nameColumnWith("The object's name, unique among those of its kind and namespace.")
	ageColumn        = stringColumn("Age", "Time since the object was created.")
	containersColumn = wide(stringColumn("Containers", "The containers of each Pod."))
	imagesColumn     = wide(stringColumn("Images", "Their images, in the same order."))
	selectorColumn   = wide(stringColumn("Selector", "The label selector of its Pods."))
)

func nameColumnWith(description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{
		Name:        "Name",
		Type:        "string",
		Format:      "name",
		Description: description,
	}
}

func stringColumn(title, description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "string", Description: description}
}

func integerColumn(title, description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "integer", Description: description}
}

func booleanColumn(title, description string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "boolean", Description: description}
}

func wide(c metav1.TableColumnDefinition) metav1.TableColumnDefinition {
	c.Priority = 1
	return c
}

func age(t metav1.Time) string {
	if t.IsZero() {
		return "<unknown>"
	}
	return duration.HumanDuration(time.Since(t.Time))
}
