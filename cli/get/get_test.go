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
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/columns"
)

func event(name, pod, kind string, ago time.Duration) *corev1.Event {
	e := &corev1.Event{
		ObjectMeta:     meta("default", name),
		Type:           kind,
		Reason:         "Because",
		Message:        "message of " + name,
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: "default", Name: pod},
	}
	e.LastTimestamp.Time = time.Now().Add(-ago)
	return e
}

func TestEventsRowsAlign(t *testing.T) {
	often := event("e1", "web-7d4b9c-x2x5p", corev1.EventTypeWarning, 0)
	often.LastTimestamp.Time = testNow.Add(-time.Minute)
	often.FirstTimestamp.Time = testNow.Add(-time.Hour)
	often.Count = 12
	once := event("e2", "db", corev1.EventTypeNormal, 0)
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
	pod := readyPod("default", "x")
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

// fiveHoursAgo is when all fixtures were created. Their age is printed as 5h even if a test takes minutes.
func fiveHoursAgo() metav1.Time { return metav1.NewTime(time.Now().Add(-5 * time.Hour)) }

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, CreationTimestamp: fiveHoursAgo()}
}

func clusterAt(head, revision string) *object.Cluster {
	return &object.Cluster{
		ObjectMeta: meta("", "demo"),
		Status: object.ClusterStatus{
			Repo:     "/srv/app.git",
			Branch:   "main",
			Head:     head,
			Revision: revision,
		},
	}
}

const commit1 = "1111111aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

func readyPod(namespace, name string) *corev1.Pod {
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}
	web := corev1.Container{
		Name:      "web",
		Image:     "web:1",
		Resources: corev1.ResourceRequirements{Requests: requests},
	}
	running := corev1.ContainerStatus{
		Name:  "web",
		Ready: true,
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}
	return &corev1.Pod{
		ObjectMeta: meta(namespace, name),
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{web}},
		Status: corev1.PodStatus{
			Phase:             corev1.PodRunning,
			PodIP:             "10.244.0.7",
			Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			ContainerStatuses: []corev1.ContainerStatus{running},
		},
	}
}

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

var testNow = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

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

func checkOf(kind, name string, state health.State, text string, dependsOn ...health.Ref) health.Check {
	subject := health.Ref{Kind: kind, Namespace: "default", Name: name}
	if kind == "Node" || kind == "Server" || kind == "Revision" {
		subject.Namespace = ""
	}
	command := "mainstay describe " + strings.ToLower(kind) + " " + name
	return health.Check{
		Subject:   subject,
		State:     state,
		Since:     testNow.Add(-5 * time.Minute),
		Steps:     []health.Step{{Ref: subject, Text: text, Command: command}},
		DependsOn: dependsOn,
	}
}

func reportOf(checks ...health.Check) health.Report {
	return health.NewChecks("demo", testNow.Add(-3*time.Hour), checks...).Report(nil)
}

// outage returns the checks of a database that is down and takes other things with it, and of some lesser problems.
func outage() []health.Check {
	drained := checkOf("Node", "old1", health.Suspended, "node old1 is drained")
	db := checkOf("StatefulSet", "db", health.Down, "Pod db-0 is Pending", drained.Subject)
	return []health.Check{
		drained,
		db,
		checkOf("Deployment", "web", health.Down, "Deployment default/web has 0 of 2 Pods ready", db.Subject),
		checkOf("Service", "db", health.Down, "Service default/db has no ready Pod", db.Subject),
		checkOf("CronJob", "backup", health.Degraded, "its last 3 runs\nfailed\x1b[2J"),
		checkOf("Deployment", "api", health.Progressing, "Deployment default/api has 1 of 3 Pods updated"),
		checkOf("Deployment", "old", health.Suspended, "Deployment default/old is scaled to zero"),
	}
}

func TestDescribeClusterShowsHealthyCondition(t *testing.T) {
	cluster := clusterAt(commit1, commit1[:12])
	cluster.Status.Conditions = append(cluster.Status.Conditions, reportOf(outage()...).Condition())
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
