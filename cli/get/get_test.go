package get

import (
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/columns"
)

func TestEventsRowsAlign(t *testing.T) {
	often := clitest.Event("e1", "web-7d4b9c-x2x5p", corev1.EventTypeWarning, 0)
	often.LastTimestamp.Time = testNow.Add(-time.Minute)
	often.FirstTimestamp.Time = testNow.Add(-time.Hour)
	often.Count = 12
	once := clitest.Event("e2", "db", corev1.EventTypeNormal, 0)
	once.LastTimestamp.Time = testNow
	o := &eventsOptions{Connection: client.Connection{AllNamespaces: true}}
	rows := output.EventRows([]*corev1.Event{often, once}, testNow, o.columns())
	var b strings.Builder
	if err := (&output.TableWriter{W: &b}).WriteCells(rows); err != nil {
		t.Fatal(err)
	}
	golden(t, "events", b.String())
}

func TestDescribeTerminatingPod(t *testing.T) {
	pod := clitest.ReadyPod("default", "x")
	pod.Labels = map[string]string{"app": "web", "tier": "front"}
	pod.DeletionTimestamp = &metav1.Time{Time: testNow.Add(5 * time.Second)}
	d := description{obj: pod, ref: lookup.Ref{Kind: object.KindOf(pod)}, now: testNow}
	d.metadata()
	want := "Labels:            app=web\n                   tier=front\nCreated:"
	got := d.String()
	if !strings.Contains(got, want) || !strings.Contains(got, "Deleted:           2026-11-21T12:00:05Z (in 5s)\n") {
		t.Errorf("got:\n%s", got)
	}
}

func TestFormatQuantity(t *testing.T) {
	for in, want := range map[string]string{
		"264212084Ki": "252Gi",
		"24684084Ki":  "23.5Gi",
		"4Gi":         "4Gi",
		"1536Mi":      "1.5Gi",
		"96Mi":        "96Mi",
		"512Ki":       "512Ki",
		"5G":          "5G",
		"2":           "2",
		"120m":        "120m",
		"0":           "0",
	} {
		if got := formatQuantity(resource.MustParse(in)); got != want {
			t.Errorf("amount(%s) = %s, want %s", in, got, want)
		}
	}
}

const commit1 = clitest.Commit1

var update = flag.Bool("update", false, "rewrite testdata/*.txt")

// golden compares got with testdata/<name>.txt.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (go test ./cli/get -update writes it)", err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", path, diff)
	}
}

var testNow = clitest.Now

// fillNonZero sets everything in v to something that is not zero, except for maps.
func fillNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(7)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillNonZero(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillNonZero(v.Index(0))
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[metav1.Time]() {
			v.Set(reflect.ValueOf(metav1.NewTime(time.Now())))
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fillNonZero(v.Field(i))
			}
		}
	}
}

func TestGetAtLeavesStatusColumnsEmpty(t *testing.T) {
	for _, k := range object.Kinds() {
		status := reflect.ValueOf(k.New()).Elem().FieldByName("Status")
		if !k.Declarable || !status.IsValid() {
			continue
		}
		running := k.New()
		fillNonZero(reflect.ValueOf(running).Elem().FieldByName("Status"))
		table := columns.Table(k, []object.Object{k.New(), running})
		for i, column := range table.ColumnDefinitions {
			declared, live := table.Rows[0].Cells[i], table.Rows[1].Cells[i]
			if declared != live && !isLiveCell(k, column.Name, declared) {
				t.Errorf("%s: column %s shows %v, but depends on the status", k.Kind, column.Name, declared)
			}
		}
	}
}

func TestDescribeClusterShowsHealthyCondition(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Conditions = append(cluster.Status.Conditions, clitest.ReportOf(clitest.Outage()...).Condition())
	const want = "Healthy:           False\nFindings:          1 Down, 1 Degraded: see `mainstay health`\n"
	if got := describeCluster(cluster, testNow); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s", got)
	}
}

func TestDescribeNodeListsDevicesLast(t *testing.T) {
	got := requestableResources(corev1.ResourceList{"pods": {},
		"nvidia.com/gpu": {}, "hugepages-2Mi": {}, "memory": {}})
	want := []corev1.ResourceName{"cpu", "memory", "ephemeral-storage", "hugepages-2Mi", "nvidia.com/gpu"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
