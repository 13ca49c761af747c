// Package composeview shows the objects of a Compose project in Compose's terms: which service or volume an object
// belongs to. It needs only the objects, so it also works for those of earlier commits. Start at PartOf.
package composeview

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// The kinds of parts.
const (
	Project = "project"
	Service = "service"
	Volume  = "volume"
	Network = "network"
	Secret  = "secret"
	Config  = "config"
)

// labelPrefix, followed by a kind, is the label with the name of an object's part.
const labelPrefix = "compose.mainstay.dev/"

// Part is a project, or one of its services, volumes, networks, secrets or configs.
type Part struct {
	Kind    string `json:"kind"`
	Project string `json:"project"`
	Name    string `json:"name,omitempty"` // "" for the project
}

// String returns a name such as "service shop/web" or "project shop".
func (p Part) String() string { return p.Kind + " " + strings.TrimSuffix(p.Project+"/"+p.Name, "/") }

// Label returns the label that has the name of the part.
func (p Part) Label() string { return labelPrefix + p.Kind }

// PartOf returns the part that an object is generated for, or nil if it is not from a Compose project.
func PartOf(obj metav1.Object) *Part {
	labels := obj.GetLabels()
	project := labels[object.ComposeProjectLabel]
	if project == "" {
		return nil
	}
	if path := obj.GetAnnotations()[dockeropts.ComposeSourceAnnotation]; path != "" { // a volume without a name
		first, _, _ := strings.Cut(path, ", ")
		name, _ := SplitDirectory(first)
		if service := labels[object.ComposeServiceLabel]; service != "" {
			name = service + ":" + path
		}
		return &Part{Kind: Volume, Project: project, Name: name}
	}
	for _, kind := range []string{Volume, Network, Secret, Config, Service} {
		if name := labels[labelPrefix+kind]; name != "" {
			return &Part{Kind: kind, Project: project, Name: name}
		}
	}
	return &Part{Kind: Project, Project: project}
}

// HostRouteSuffix follows a service's name in that of the IngressRoute for its x-mainstay.host.
const HostRouteSuffix = ".host"

// IsMain reports whether an object of a kind stands for the part. Other objects only support it.
func (p Part) IsMain(kind string) bool {
	return slices.Contains(map[string][]string{
		Project: {"Namespace"},
		Service: {"Deployment", "Job", "CronJob", "DaemonSet"},
		Volume:  {"PersistentVolumeClaim"},
		Network: {"NetworkPolicy"},
		Secret:  {"Secret"},
		Config:  {"ConfigMap", "Secret"},
	}[p.Kind], kind)
}

// Title names an object in a message: as the part that it stands for, or else like "Deployment shop/web".
func Title(obj object.Object) string {
	kind := object.KindOf(obj).Kind
	if part := PartOf(obj); part != nil && part.IsMain(kind) {
		return part.String()
	}
	return kind + " " + strings.TrimPrefix(obj.GetNamespace()+"/"+obj.GetName(), "/")
}

// ContainerOf returns the container of a service if the workload runs it, and otherwise "". A workload also runs the
// services that use its network.
func ContainerOf(workload object.Object, service string) string {
	spec, _ := object.PodSpec(workload)
	part := PartOf(workload)
	if part == nil || part.Kind != Service || spec == nil {
		return ""
	}
	if IsScheduledRun(workload) {
		return "" // its CronJob stands for the service
	}
	if part.Name == service {
		return workload.GetName()
	}
	for c := range podspec.Containers(spec) {
		if c.Name == strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(service)) {
			return c.Name
		}
	}
	return ""
}

// ServiceIn returns the service that a container of a Pod or workload runs, or nil if that is not from a Compose
// project. Without a container, it is the main one. The others have the names of their containers.
func ServiceIn(obj metav1.Object, container string) *Part {
	part := PartOf(obj)
	if part == nil || part.Kind != Service {
		return nil
	}
	if container != "" && container != ObjectName(part.Name) {
		part.Name = container
	}
	return part
}

// IsScheduledRun reports whether an object is one run of a scheduled service.
func IsScheduledRun(obj metav1.Object) bool {
	owner := metav1.GetControllerOfNoCopy(obj)
	return owner != nil && owner.Kind == "CronJob" && PartOf(obj) != nil
}

// KeepsRunning reports whether the workload of a service is meant to have a Pod at all times.
func KeepsRunning(workload object.Object) bool {
	if d, ok := workload.(*appsv1.Deployment); ok {
		return ptr.Deref(d.Spec.Replicas, 1) > 0
	}
	_, isGlobal := workload.(*appsv1.DaemonSet)
	return isGlobal
}

// PodTitle names a Pod in a message: as "service shop/web" if it runs one, or else as "pod NAME".
func PodTitle(pod metav1.Object) string {
	if service := ServiceIn(pod, ""); service != nil {
		return service.String()
	}
	return "pod " + pod.GetName()
}
