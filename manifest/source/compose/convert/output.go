package convert

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// output collects the objects of a project.
type output struct {
	labels    map[string]string // of all objects and Pods
	namespace *corev1.Namespace
	objects   []*Object // the Namespace first
}

func newOutput(p *project.Project) *output {
	o := &output{namespace: &corev1.Namespace{}}
	o.labels = map[string]string{object.ComposeProjectLabel: labelValue(p.Name)}
	if p.Preview != nil {
		o.labels[object.PreviewLabel] = p.Preview.Instance
	}
	o.namespace.ObjectMeta = o.meta(objectName(p.Name))
	o.add(o.namespace, nil)
	return o
}

// add adds an object that comes from a key, and sets its apiVersion and kind.
func (o *output) add(value object.Object, key project.Key) *Object {
	value.GetObjectKind().SetGroupVersionKind(object.KindOf(value).GroupVersionKind)
	added := &Object{Value: value, Origins: map[string]project.Key{"": key}}
	o.objects = append(o.objects, added)
	return added
}

// meta returns the metadata of a generated object.
func (o *output) meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: o.namespace.Name, Name: name, Labels: maps.Clone(o.labels)}
}

// ownedBy returns the metadata of an object that exists for one service. A skipped service owns nothing.
func (o *output) ownedBy(s *service, name string) metav1.ObjectMeta {
	meta := o.meta(name)
	if s.pod != nil {
		meta.Labels[object.ComposeServiceLabel] = labelValue(s.Name)
	}
	return meta
}

// selector returns the labels that select the Pods of a service.
func (o *output) selector(s *service) map[string]string {
	return withEntry(maps.Clone(o.labels), object.ComposeServiceLabel, labelValue(s.pod.owner.Name))
}

func (o *output) annotateNamespace(annotation, value string, key project.Key) {
	metav1.SetMetaDataAnnotation(&o.namespace.ObjectMeta, annotation, value)
	o.objects[0].Origins["metadata.annotations["+annotation+"]"] = key
}

// needSingleNode keeps all services on one node. Problems point to the first key that needs it.
func (o *output) needSingleNode(key project.Key) {
	if o.namespace.Annotations[dockeropts.SingleNodeAnnotation] == "" {
		o.annotateNamespace(dockeropts.SingleNodeAnnotation, "true", key)
	}
}
