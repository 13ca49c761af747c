package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// edit returns a function that applies fn to the Pod spec of a Deployment.
func edit(fn func(*corev1.PodSpec)) func(*appsv1.Deployment) {
	return func(d *appsv1.Deployment) { fn(&d.Spec.Template.Spec) }
}

func TestDiffNamesFields(t *testing.T) {
	const container = "spec.template.spec.containers[name=web]"
	for name, tc := range map[string]struct {
		given  func(*appsv1.Deployment) // prepares the Deployment before the change; may be nil
		change func(*appsv1.Deployment)
		want   []fielddiff.Change
	}{
		"nothing": {change: func(*appsv1.Deployment) {}},
		"status and versions are ignored": {change: func(d *appsv1.Deployment) {
			d.Status.Replicas = 3
			d.ResourceVersion = "9"
			d.Generation = 4
		}},
		"a value": {
			change: func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) },
			want:   []fielddiff.Change{{Path: "spec.replicas", Old: "1", New: "0"}},
		},
		"an element of a list with keys": {
			change: edit(func(s *corev1.PodSpec) { s.Containers[0].Image = "web:2" }),
			want:   []fielddiff.Change{{Path: container + ".image", Old: `"web:1"`, New: `"web:2"`}},
		},
		"a new first element leaves the others alone": {
			change: edit(func(s *corev1.PodSpec) {
				s.Containers = append([]corev1.Container{{Name: "log", Image: "log"}}, s.Containers...)
			}),
			want: []fielddiff.Change{
				{Path: "spec.template.spec.containers[name=log].image", New: `"log"`},
				{Path: "spec.template.spec.containers[name=log].name", New: `"log"`},
			},
		},
		"a list without keys changes as a whole": {
			change: edit(func(s *corev1.PodSpec) { s.Containers[0].Args = []string{"<a>", "b"} }),
			want:   []fielddiff.Change{{Path: container + ".args", New: `["<a>","b"]`}},
		},
		"a list with duplicate keys changes as a whole": {
			given: edit(func(s *corev1.PodSpec) { s.Containers[0].Env = []corev1.EnvVar{{Name: "A"}} }),
			change: edit(func(s *corev1.PodSpec) {
				s.Containers[0].Env = []corev1.EnvVar{{Name: "A"}, {Name: "A"}}
			}),
			want: []fielddiff.Change{{
				Path: container + ".env",
				Old:  `[{"name":"A"}]`,
				New:  `[{"name":"A"},{"name":"A"}]`,
			}},
		},
		"a field of an optional struct": {
			change: edit(func(s *corev1.PodSpec) { s.SecurityContext.RunAsUser = new(int64(7)) }),
			want:   []fielddiff.Change{{Path: "spec.template.spec.securityContext.runAsUser", New: "7"}},
		},
		"an annotation": {
			change: func(d *appsv1.Deployment) { d.Annotations = map[string]string{"team": "a"} },
			want:   []fielddiff.Change{{Path: "metadata.annotations.team", New: `"a"`}},
		},
		"the order of containers": {
			given: edit(func(s *corev1.PodSpec) {
				s.InitContainers = []corev1.Container{{Name: "a"}, {Name: "b"}}
			}),
			change: edit(func(s *corev1.PodSpec) {
				s.InitContainers = []corev1.Container{{Name: "b"}, {Name: "a"}}
			}),
			want: []fielddiff.Change{{
				Path: "spec.template.spec.initContainers",
				Old:  "order name=a name=b",
				New:  "order name=b name=a",
			}},
		},
		"quantities are compared as numbers": {
			change: edit(func(s *corev1.PodSpec) {
				s.Containers[0].Resources.Requests = corev1.ResourceList{
					"cpu":    resource.MustParse("0.5"),
					"memory": resource.MustParse("1Gi"),
				}
			}),
			want: []fielddiff.Change{{Path: container + ".resources.requests.memory", New: `"1Gi"`}},
		},
		"an empty struct is not the same as none": {
			change: edit(func(s *corev1.PodSpec) { s.SecurityContext = nil }),
			want:   []fielddiff.Change{{Path: "spec.template.spec.securityContext", Old: "{}"}},
		},
		"labels with dots": {
			change: func(d *appsv1.Deployment) { d.Labels["example.com/team"] = "" },
			want:   []fielddiff.Change{{Path: "metadata.labels[example.com/team]", New: `""`}},
		},
		"the password in a URL is hidden": {
			change: edit(func(s *corev1.PodSpec) { s.Containers[0].Args = []string{"postgres://app:hunter2@db"} }),
			want:   []fielddiff.Change{{Path: container + ".args", New: `["postgres://app:(hidden)@db"]`}},
		},
		"a change of only that password is shown as a change": {
			given:  edit(func(s *corev1.PodSpec) { s.Containers[0].Args = []string{"postgres://app:old@db"} }),
			change: edit(func(s *corev1.PodSpec) { s.Containers[0].Args = []string{"postgres://app:new@db"} }),
			want:   []fielddiff.Change{{Path: container + ".args", Old: fielddiff.Redacted, New: fielddiff.Redacted}},
		},
		"the value of a variable whose name suggests a secret is hidden": {
			change: edit(func(s *corev1.PodSpec) {
				s.Containers[0].Env = []corev1.EnvVar{
					{Name: "DB_PASSWORD", Value: "hunter2"},
					{Name: "MODE", Value: "x"},
				}
			}),
			want: []fielddiff.Change{
				{Path: container + ".env[name=DB_PASSWORD].name", New: `"DB_PASSWORD"`},
				{Path: container + ".env[name=DB_PASSWORD].value", New: fielddiff.Redacted},
				{Path: container + ".env[name=MODE].name", New: `"MODE"`},
				{Path: container + ".env[name=MODE].value", New: `"x"`},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := deployment(t, web, func(d *appsv1.Deployment) {
				d.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{
					"cpu": resource.MustParse("500m"),
				}
				if tc.given != nil {
					tc.given(d)
				}
			})
			after := before.DeepCopy()
			tc.change(after)
			if diff := cmp.Diff(tc.want, fielddiff.Diff(before, after)); diff != "" {
				t.Errorf("changes (-want +got):\n%s", diff)
			}
		})
	}
}

// P11: no value of a Secret reaches a plan.
func TestDiffNeverShowsSecrets(t *testing.T) {
	before := &corev1.Secret{
		Data: map[string][]byte{"old": []byte("one"), "both": []byte("two"), "": []byte("x")},
		Type: "Opaque",
	}
	after := &corev1.Secret{Data: map[string][]byte{"new": []byte("three"), "both": []byte("four")}, Type: "other"}
	got := fielddiff.Diff(before, after)
	want := []fielddiff.Change{
		{Path: "data.both", Old: fielddiff.Redacted, New: fielddiff.Redacted},
		{Path: "data.new", New: fielddiff.Redacted},
		{Path: "data.old", Old: fielddiff.Redacted},
		{Path: "data[]", Old: fielddiff.Redacted},
		{Path: "type", Old: `"Opaque"`, New: `"other"`},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	deleted := fmt.Sprint(fielddiff.Diff(before, &corev1.Secret{}))
	if strings.Contains(deleted, "b25l") || strings.Contains(deleted, "dHdv") { // "one" and "two" in base64
		t.Errorf("a value is shown: %s", deleted)
	}
}
