package kube

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func TestOptionsOfMountsAreChecked(t *testing.T) {
	const files = "docker.mainstay.dev/files="
	projected := corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{}}
	spec := &corev1.PodSpec{
		Volumes: []corev1.Volume{
			{Name: "a", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
			{Name: "b", VolumeSource: projected}, {Name: "whole", VolumeSource: projected},
			{Name: "h", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{}}},
		},
		Containers: []corev1.Container{{Name: "app", VolumeMounts: []corev1.VolumeMount{
			{Name: "a", MountPath: "/a"}, {Name: "b", MountPath: "/b", SubPath: "d"}, {Name: "whole", MountPath: "/w"},
			{Name: "h", MountPath: "/h"},
		}}},
	}
	for option, want := range map[string]string{
		`mounts={"/a":{"fill":true,"relabel":"Z"}}`:                 "",
		`mounts={"/b":{"share":{"type":"nfs","device":":/x"}}}`:     "",
		`mounts={"/c":{"fill":true}}`:                               "mountPath of the container",
		`mounts={"/a":{"relabel":"x"}}`:                             "relabel must be one of",
		`mounts={"/a":{"propagation":"rshared"}}`:                   "only valid for a hostPath",
		`mounts={"/a":{"mustExist":true}}`:                          "or a claim's subPath",
		`mounts={"/b":{"fill":true}}`:                               "fill needs",
		`mounts={"/b":{"share":{"type":"ext4","device":"/dev/a"}}}`: "share.type must be one of",
		`mounts={"/a":{"share":{"type":"nfs","device":":/x"}}}`:     "needs a projected volume",
		`dataFiles=["/b"]`:                                          "of a claim's subPath",
		`folders={"/h":{}}`:                                         "",
		`folders={"/a":{}}`:                                         "of a claim or a hostPath",
		`folders={"/h":{"files":"b"}}`:                              "in the Pod's option files",
		files + `{"b":{"uid":1,"links":{"d/l":"f"}}}`:               "",
		files + `{"a":{}}`:                                          "name of a projected volume",
		files + `{"b":{"links":{"../l":"f"}}}`:                      "inside the volume",
		files + `{"whole":{"links":{"l":"f"}}}`:                     "mounted by subPath",
	} {
		key, value, _ := strings.Cut(option, "=")
		if !strings.HasPrefix(option, files) {
			key = dockeropts.ContainerOptionKey("app", key)
		}
		errs := strictDockerOptions(field.NewPath("metadata"), map[string]string{key: value}, spec)
		got := strings.Trim(fmt.Sprint(errs), "[]")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", option, got, want)
		}
	}
}

func TestBoundClaimKeepsItsOpenSize(t *testing.T) {
	open := metav1.ObjectMeta{Annotations: map[string]string{dockeropts.SizeAnnotation: dockeropts.OpenSize}}
	old := &core.PersistentVolumeClaim{ObjectMeta: open, Spec: core.PersistentVolumeClaimSpec{VolumeName: "v"}}
	errs := validateClaimUpdate(&core.PersistentVolumeClaim{Spec: old.Spec}, old)
	if len(errs) != 1 || !strings.Contains(errs[0].Detail, "size limit") {
		t.Errorf("errors = %v", errs)
	}
}
