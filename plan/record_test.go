package plan_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func updateOf(before, after object.Object) plan.Change {
	return plan.Change{
		Action: plan.Update,
		Kind:   object.KindOf(after),
		Key:    state.KeyOf(after),
		Before: before,
		After:  after,
		Source: &object.Source{},
	}
}

func dataChange(namespace string, before, after map[string]string) plan.Change {
	meta := metav1.ObjectMeta{Namespace: namespace, Name: "c"}
	return updateOf(&corev1.ConfigMap{ObjectMeta: meta, Data: before}, &corev1.ConfigMap{ObjectMeta: meta, Data: after})
}

func partsOf(t *testing.T, record []byte) (parts []effect.Section) {
	t.Helper()
	if err := json.Unmarshal(record, &parts); err != nil {
		t.Fatal(err)
	}
	return parts
}

// P11
func TestRecordRedactsSecretValues(t *testing.T) {
	secret := func(value string) *corev1.Secret {
		applied := map[string]string{corev1.LastAppliedConfigAnnotation: `{"stringData":{"pin":"` + value[:8] + `"}}`}
		return &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "s", Annotations: applied},
			Data:       map[string][]byte{"word": []byte(value)},
		}
	}
	p := &plan.Plan{Changes: []plan.Change{
		updateOf(secret("hunter-one"), secret("hunter-two")),
		dataChange("shop", map[string]string{"copy": "hunter-one"}, map[string]string{"copy": "hunter-two"}),
	}}
	live := statetest.New(t, secret("hunter-one")).View()
	got := string(effect.RecordObjects(p, live))
	if strings.Contains(got, "hunter") || strings.Contains(got, "aHVudGVy") ||
		strings.Count(got, fielddiff.Redacted) != 6 {
		t.Errorf("record: %s", got)
	}
	for _, namespace := range []string{"other", ""} {
		p.Changes = []plan.Change{dataChange(namespace, nil, map[string]string{"guess": "hunter-one"})}
		if got := string(effect.RecordObjects(p, live)); strings.Contains(got, fielddiff.Redacted) {
			t.Errorf("the record confirms a guess from another namespace: %s", got)
		}
	}
}

func TestRecordShowsWhereLongValuesDiffer(t *testing.T) {
	file := func(middle string) map[string]string {
		return map[string]string{"file": strings.Repeat("é", 500) + middle + strings.Repeat("ü", 500)}
	}
	p := &plan.Plan{Changes: []plan.Change{dataChange("shop", file("-old"), file("-new"))}}
	cut := func(middle string) string {
		return "…" + strings.Repeat("é", 20) + middle + strings.Repeat("ü", 98) + "…"
	}
	want := []fielddiff.Change{{Path: "data.file", Old: cut("-old"), New: cut("-new")}}
	got := partsOf(t, effect.RecordObjects(p, statetest.New(t).View()))[0].Entries[0].Object.Fields
	if lines := got[0].Diff; len(lines) != 2 || !strings.Contains(lines[1], "é-newü") {
		t.Errorf("the diff of lines is %q", lines)
	}
	got[0].Diff = nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRecordOmitsDiffContainingSecret(t *testing.T) {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "s"}}
	secret.Data = map[string][]byte{"word": []byte("hunter-one-two-three")}
	file := func(port string) map[string]string {
		return map[string]string{"file": "password hunter-one-two-three\nport " + port}
	}
	p := &plan.Plan{Changes: []plan.Change{dataChange("shop", file("1"), file("2"))}}
	if got := string(effect.RecordObjects(p, statetest.New(t, secret).View())); strings.Contains(got, "hunter") {
		t.Errorf("record: %s", got)
	}
}

func TestRecordIsBoundedAndCountsOmissions(t *testing.T) {
	wide := map[string]string{}
	for i := range 53 {
		wide[fmt.Sprint(i)] = strings.Repeat("<", 300) // JSON escapes each character as six bytes
	}
	p := &plan.Plan{}
	for i := range 100 {
		p.Changes = append(p.Changes, dataChange(fmt.Sprint("wide-", i%20), nil, wide))
	}
	record := effect.RecordObjects(p, statetest.New(t).View())
	parts, counted := partsOf(t, record), 0
	for _, part := range parts {
		counted += len(part.Entries) + part.Omitted
	}
	first, last := parts[0].Entries[0], parts[len(parts)-1]
	if len(record) > 5<<18 || counted != 100 || len(first.Object.Fields) != 50 || first.More != 3 {
		t.Errorf("%d bytes, %d objects, %d+%d fields", len(record), counted, len(first.Object.Fields), first.More)
	}
	if parts[0].Omitted == 0 || last.Resource != "*" || last.Omitted == 0 {
		t.Errorf("the first part omits %d; the last is %+v", parts[0].Omitted, last)
	}
}

func TestRecordEffectGroupsByScope(t *testing.T) {
	report := &effect.Report{Volumes: []plan.VolumeChange{{Namespace: "d", Claim: "db", Size: "1Gi"}}}
	report.Pods = effect.PodReport{
		Workloads: []effect.Workload{{Kind: "DaemonSet", Namespace: "a", Nodes: make([]effect.NodePodCount, 23)}},
		Preempted: []effect.Preemption{
			{Namespace: "b", Pod: "p", Node: "n", By: effect.Preemptor{Name: "of others"}},
		},
		ServicesWithoutPods: []string{"c/web"},
		Unfinished:          "Job e/migrate has failed",
	}
	var got []string
	for _, part := range partsOf(t, effect.Record(report)) {
		for _, e := range part.Entries {
			got = append(got, fmt.Sprintf("%v %d %s", part.Scope, e.More, e.Warning))
		}
	}
	want := []string{
		"{apps daemonsets a} 3 ",
		"{ services c} 0 Service c/web loses its last Pod",
		"{ pods b} 0 Pod b/p is preempted on node n",
		"{* * } 0 Job e/migrate has failed",
		"{ persistentvolumeclaims d} 0 The volume of claim d/db (1Gi) is released; its data is retained",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// BenchmarkRecord measures what recording adds to a commit that changes 10 000 Deployments in 100 namespaces.
func BenchmarkRecord(b *testing.B) {
	before, after := deployments(b, 10_000, "web:1"), deployments(b, 10_000, "web:2")
	p, live := &plan.Plan{}, statetest.New(b).View()
	for i := range after {
		after[i].Object.SetNamespace(fmt.Sprint("team-", i%100))
		p.Changes = append(p.Changes, updateOf(before[i].Object, after[i].Object))
	}
	for b.Loop() {
		b.ReportMetric(float64(len(effect.RecordObjects(p, live)))/1000, "kB")
	}
}
