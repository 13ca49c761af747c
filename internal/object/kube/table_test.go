package kube

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/columns"
)

// header returns the titles that a table always has, and those that only a wide one has.
func header(table *metav1.Table) (narrow, wide string) {
	var n, w []string
	for _, c := range table.ColumnDefinitions {
		if c.Priority == 0 {
			n = append(n, c.Name)
		} else {
			w = append(w, c.Name)
		}
	}
	return strings.Join(n, " "), strings.Join(w, " ")
}

func TestTableCoversAllKinds(t *testing.T) {
	for _, k := range object.Kinds() {
		obj := k.New()
		obj.SetName("a")
		table := columns.Table(k, []object.Object{obj, obj})
		if len(table.Rows) != 2 || len(table.Rows[1].Cells) != len(table.ColumnDefinitions) ||
			table.Rows[1].Object.Object != obj {
			t.Errorf("%s: %d columns, rows %+v", k.Kind, len(table.ColumnDefinitions), table.Rows)
		}
		if narrow, _ := header(table); k.Kind != "Event" && !strings.HasPrefix(narrow, "Name") {
			t.Errorf("%s: columns %s", k.Kind, narrow)
		}
	}
}

func TestTableOfPods(t *testing.T) {
	p := barePod()
	p.CreationTimestamp = metav1.NewTime(time.Now().Add(-5 * time.Minute))
	p.Status.Phase = corev1.PodRunning
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{
		RestartCount: 3,
		State:        corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
	}}
	table := columns.Table(object.KindFor[*corev1.Pod](), []object.Object{p})
	if diff := cmp.Diff([]any{"web", "0/1", "CrashLoopBackOff", "3", "5m"}, table.Rows[0].Cells[:5]); diff != "" {
		t.Errorf("cells (-want +got):\n%s", diff)
	}
	narrow, wide := header(table)
	if narrow != "Name Ready Status Restarts Age" || wide != "IP Node Nominated Node Readiness Gates" {
		t.Errorf("columns %s | %s", narrow, wide)
	}
}

func TestTableOfRevisions(t *testing.T) {
	now := time.Now()
	r := &object.Revision{
		ObjectMeta: metav1.ObjectMeta{Name: "0123456789ab", CreationTimestamp: metav1.NewTime(now.Add(-2 * time.Hour))},
	}
	r.Spec = object.RevisionSpec{
		Author:  "Ada Lovelace <ada@example.com>",
		Subject: strings.Repeat("long ", 30) + "\x1b[2J",
		Branch:  "main",
	}
	activated := metav1.NewTime(now.Add(-time.Hour))
	ended := metav1.NewTime(activated.Add(3 * time.Second))
	r.Status = object.RevisionStatus{
		Phase:       object.RevisionConverged,
		Created:     3,
		Changed:     2,
		Deleted:     1,
		ActivatedAt: &activated,
		EndedAt:     &ended,
	}
	table := columns.Table(object.KindFor[*object.Revision](), []object.Object{r})
	subject := strings.Repeat("long ", 12) + "lon…"
	want := []any{
		"0123456789ab",
		"Converged",
		"Ada Lovelace",
		subject,
		int64(3),
		int64(2),
		int64(1),
		"120m",
		int64(0),
		"3s",
		"main",
		"<none>",
	}
	if diff := cmp.Diff(want, table.Rows[0].Cells); diff != "" {
		t.Errorf("cells (-want +got):\n%s", diff)
	}
	r.Status.Phase = object.RevisionFailed
	took := columns.Table(object.KindFor[*object.Revision](), []object.Object{r}).Rows[0].Cells[9]
	if took != "<none>" {
		t.Errorf("a failed revision shows %v as the time it took to converge, want <none>", took)
	}
}

// An object of a foreign tool stays a custom resource if Mainstay cannot act on it, or if an upgrade defers that.
func TestP17StoredObjectOfForeignToolIsListed(t *testing.T) {
	for _, builtIn := range object.Kinds() {
		if builtIn.Addon == nil {
			continue
		}
		stored := &object.Custom{Resource: builtIn.Resource}
		stored.SetGroupVersionKind(builtIn.GroupVersionKind)
		stored.Name = "a"
		if table := columns.Table(object.KindOf(stored), []object.Object{stored}); table.Rows[0].Cells[0] != "a" {
			t.Errorf("%s has the rows %v", builtIn.Kind, table.Rows)
		}
	}
}
