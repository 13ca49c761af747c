// Package columns gives each kind the columns that kubectl prints for it. Start at Table.
package columns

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
	fill := printerFor(k)
	t := &metav1.Table{Rows: make([]metav1.TableRow, 0, len(objs))}
	header := row{obj: k.New(), isHeader: true}
	fill(&header)
	t.ColumnDefinitions = header.columns
	var r row
	for _, obj := range objs {
		r = row{obj: obj, cells: make([]any, 0, len(header.columns))}
		fill(&r)
		t.Rows = append(t.Rows, metav1.TableRow{
			Cells:      r.cells,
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

// row is one object in a table. Each cell is added together with its column. The columns must not depend on the
// object, because a table takes them from the row of an empty one.
type row struct {
	obj      object.Object
	cells    []any
	isHeader bool
	columns  []column // only if isHeader
}

type column = metav1.TableColumnDefinition

func (r *row) add(c column, cell any) *row {
	r.cells = append(r.cells, cell)
	if r.isHeader {
		r.columns = append(r.columns, c)
	}
	return r
}

// text adds a column of the type string. As in Kubernetes, some of these hold numbers.
func (r *row) text(title, description string, cell any) *row {
	return r.add(column{Name: title, Type: "string", Description: description}, cell)
}

func (r *row) integer(title, description string, cell int64) *row {
	return r.add(column{Name: title, Type: "integer", Description: description}, cell)
}

func (r *row) boolean(title, description string, cell any) *row {
	return r.add(column{Name: title, Type: "boolean", Description: description}, cell)
}

// wide lets only `-o wide` show the last column.
func (r *row) wide() {
	if r.isHeader {
		r.columns[len(r.columns)-1].Priority = 1
	}
}

const nameDescription = "The object's name, unique among those of its kind and namespace."

func (r *row) name() { r.nameAs(nameDescription, r.obj.GetName()) }

func (r *row) nameAs(description, name string) *row {
	return r.add(column{Name: "Name", Type: "string", Format: "name", Description: description}, name)
}

func (r *row) age() { r.ageAs("Time since the object was created.") }

func (r *row) ageAs(description string) {
	r.text("Age", description, age(r.obj.GetCreationTimestamp()))
}

// containers adds the wide columns of a workload's template.
func (r *row) containers(template *corev1.PodTemplateSpec) {
	names, images := containerCells(template)
	r.text("Containers", "The containers of each Pod.", names).wide()
	r.text("Images", "Their images, in the same order.", images).wide()
}

func (r *row) selector(cell string) {
	r.text("Selector", "The label selector of its Pods.", cell).wide()
}

func age(t metav1.Time) string {
	if t.IsZero() {
		return "<unknown>"
	}
	return duration.HumanDuration(time.Since(t.Time))
}
