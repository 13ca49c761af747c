package composeview

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Keys has values by their keys in a Compose file, such as image or environment.MODE. They marshal to JSON in Compose's
// short syntax. A key with its default value is missing.
type Keys map[string]any

// Hidden is the value of a key that comes from a Secret.
type Hidden struct{}

// set adds a value unless it is zero or empty.
func (k Keys) set(key string, value any) {
	switch v := reflect.ValueOf(value); {
	case !v.IsValid() || v.IsZero():
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0:
	default:
		k[key] = value
	}
}

// unless returns the zero value in place of a default.
func unless[T comparable](value, standard T) (other T) {
	if value == standard {
		return other
	}
	return value
}

// Objects holds the objects of the Compose projects in one commit. They have the names by which a service knows its
// volumes, files and dependencies.
type Objects map[objectID]object.Object

type objectID struct{ kind, namespace, name string }

// Add adds an object if it belongs to a Compose project. obj may be nil.
func (o Objects) Add(obj object.Object) {
	if obj != nil && PartOf(obj) != nil {
		o[objectID{object.KindOf(obj).Kind, obj.GetNamespace(), obj.GetName()}] = obj
	}
}

// KeysOf returns the keys that an object was generated from, relative to its part. It is the reverse of the conversion,
// and omits the fields that only follow from others. The data of ConfigMaps and Secrets has no keys: see DataKeyOf. obj
// may be nil.
func (o Objects) KeysOf(obj object.Object) Keys {
	r := reader{Keys: Keys{}, objects: o, obj: obj}
	switch obj := obj.(type) {
	case nil:
	case *corev1.Namespace:
		r.readProject(obj)
	case *corev1.PersistentVolumeClaim:
		r.readVolume(obj)
	case *corev1.Service:
		r.readNames(obj)
		r.readBalancedPorts(obj)
	case *networkingv1.NetworkPolicy:
		for name := range obj.Spec.PodSelector.MatchLabels {
			if network, ok := strings.CutPrefix(name, networkLabelPrefix); ok {
				r.set("name", network)
			}
		}
	case *nodev1.RuntimeClass:
		r.set("runtime", obj.Handler)
	case *object.IngressRoute:
		r.readRoute(obj)
	case *object.Middleware:
		r.setLeaves("labels.traefik.http.middlewares."+obj.Name, obj.Spec)
	default:
		if object.KindOf(obj).Workload != nil {
			r.readService()
		}
	}
	return r.Keys
}

// reader is the state of KeysOf.
type reader struct {
	Keys
	objects Objects
	obj     object.Object
}

// sibling returns another object of the project, or nil.
func (r reader) sibling(kind, name string) object.Object {
	return r.objects[objectID{kind, r.obj.GetNamespace(), name}]
}

// nameOf returns Compose's name for an object of the project.
func (r reader) nameOf(kind, name string) string {
	if obj := r.sibling(kind, name); obj != nil {
		return cmp.Or(PartOf(obj).Name, name)
	}
	return name
}

// networkName returns the project's name for a network of the engine.
func (r reader) networkName(name string) string {
	return strings.TrimPrefix(name, r.obj.GetLabels()[object.ComposeProjectLabel]+"_")
}

// projectAnnotations are those that readProject stands for.
var projectAnnotations = []string{
	object.ProjectNodeAnnotation, object.AdoptAnnotation, object.SingleNodeAnnotation, object.DockerVolumesAnnotation,
}

// IsProjectField reports whether a field of a Namespace comes from the Compose file, even if a manifest declares it.
func IsProjectField(field string) bool {
	return slices.ContainsFunc(projectAnnotations, func(name string) bool { return field == annotationField(name) })
}

func annotationField(name string) string { return "metadata.annotations[" + name + "]" }

func (r reader) readProject(namespace *corev1.Namespace) {
	r.set("x-mainstay.node", namespace.Annotations[object.ProjectNodeAnnotation])
	r.set("x-mainstay.adopt", namespace.Annotations[object.AdoptAnnotation] == "true")
	volumes, _ := object.DockerVolumesOf(namespace) // validated
	for claim, v := range volumes {
		name := claim
		if obj := r.objects[objectID{"PersistentVolumeClaim", namespace.Name, claim}]; obj != nil {
			name = PartOf(obj).Name
		}
		standard := namespace.Labels[object.ComposeProjectLabel] + "_" + name
		if v.External {
			standard = name
		}
		r.set("volumes."+name+".external", v.External)
		r.set("volumes."+name+".name", unless(v.Name, standard))
	}
}

// volumeKeys has the key for each annotation of a claim.
var volumeKeys = map[string]string{
	object.BackupAnnotation:          "x-mainstay.backup",
	object.BackupScheduleAnnotation:  "x-mainstay.backup.schedule",
	object.BackupBeforeAnnotation:    "x-mainstay.backup.before",
	object.BackupAfterAnnotation:     "x-mainstay.backup.after",
	object.BackupDumpAnnotation:      "x-mainstay.backup.dump",
	object.BackupContainerAnnotation: "x-mainstay.backup.service",
	object.BackupStopAnnotation:      "x-mainstay.backup.stop",
	object.MoveAnnotation:            "x-mainstay.move",
}

func (r reader) readVolume(claim *corev1.PersistentVolumeClaim) {
	for annotation, key := range volumeKeys {
		switch value := claim.Annotations[annotation]; {
		case value == "true" || value == "false":
			r.Keys[key] = value == "true"
		case annotation == object.BackupContainerAnnotation:
			r.set(key, r.nameOf("Service", value))
		default:
			r.set(key, value)
		}
	}
	if claim.Annotations[object.SizeAnnotation] != object.OpenSize {
		r.set("x-mainstay.size", claim.Spec.Resources.Requests.Storage().String())
	}
	r.set("x-mainstay.class", unless(ptr.Deref(claim.Spec.StorageClassName, ""), object.DefaultStorageClass))
	r.set("paths", object.SplitList(claim.Annotations[object.ComposeSourceAnnotation]))
}

// setLeaves adds each value in a struct under a key of its own, in the style of Traefik's labels.
func (k Keys) setLeaves(key string, value any) {
	var plain any
	text, _ := json.Marshal(value) // it is part of an object
	_ = json.Unmarshal(text, &plain)
	fields, _ := plain.(map[string]any)
	if len(fields) == 0 {
		k[key] = plain
	}
	for name, field := range fields {
		k.setLeaves(key+"."+strings.ToLower(name), field)
	}
}

// duration returns seconds as Compose writes them, or "" for 0.
func duration[T int32 | int64](seconds T) string {
	text := (time.Duration(seconds) * time.Second).String()
	return unless(strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(text), "0s")
}

// size returns bytes as Compose writes them, or "" for 0.
func size(bytes int64) string {
	unit := 0
	for ; bytes > 0 && bytes%1024 == 0 && unit < 3; unit++ {
		bytes /= 1024
	}
	return unless(fmt.Sprint(bytes)+[]string{"", "k", "m", "g"}[unit], "0")
}
