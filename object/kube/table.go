package kube

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/object"
)

// Table returns objs, all of kind k, as the table that kubectl shows, with Kubernetes' columns for Kubernetes' kinds.
// It has one row for each object, in the same order, and the object itself in each row. Columns that only `-o wide`
// shows have Priority 1. Ages are relative to the current time. objs are only read.
func Table(k object.Kind, objs []object.Object) *metav1.Table {
	p, ok := printers[k.GroupKind()]
	if !ok {
		p = customPrinter(k)
	}
	t := &metav1.Table{ColumnDefinitions: p.columns, Rows: make([]metav1.TableRow, 0, len(objs))}
	for _, obj := range objs {
		t.Rows = append(t.Rows, metav1.TableRow{
			Cells:      p.cells(obj),
			Conditions: completion(obj),
			Object:     runtime.RawExtension{Object: obj},
		})
	}
	return t
}

// completion marks the rows of Pods that have ended, for clients that show them differently.
func completion(obj object.Object) []metav1.TableRowCondition {
	pod, ok := obj.(*corev1.Pod)
	if !ok || !object.PodFinished(pod) {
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

// columns returns a printer for objects of type T.
func columns[T object.Object](cells func(T) []any, titles ...metav1.TableColumnDefinition) printer {
	return printer{titles, func(obj object.Object) []any { return cells(obj.(T)) }}
}

// nameAndAge prints kinds without columns of their own.
var nameAndAge = columns(func(obj object.Object) []any {
	return []any{obj.GetName(), age(obj.GetCreationTimestamp())}
}, nameColumn, ageColumn)

var (
	nameColumn       = name("The object's name, unique among those of its kind and namespace.")
	ageColumn        = text("Age", "Time since the object was made.")
	containersColumn = wide(text("Containers", "The containers of each Pod."))
	imagesColumn     = wide(text("Images", "Their images, in the same order."))
	selectorColumn   = wide(text("Selector", "The labels of the Pods that it counts as its own."))
)

func name(what string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{
		Name:        "Name",
		Type:        "string",
		Format:      "name",
		Description: what,
	}
}

func text(title, what string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "string", Description: what}
}

func number(title, what string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "integer", Description: what}
}

func boolean(title, what string) metav1.TableColumnDefinition {
	return metav1.TableColumnDefinition{Name: title, Type: "boolean", Description: what}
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
