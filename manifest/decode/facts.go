package decode

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Facts are the parts of an object that are checked against other objects, with their positions.
type Facts struct {
	Namespace yamltree.Position // the position of metadata.namespace
	Refs      []Reference
	Claims    []Claim
	Volumes   []Reference // from a Pod to a claim, or from a claim to its class or volume
	Ports     []HostPort
	Scale     *ScaleFacts
	// SingleNode is the position of dockeropts.SingleNodeAnnotation.
	SingleNode yamltree.Position
	// PlainValue is the position of a Secret's first value that is not encrypted, or zero if there is none.
	PlainValue yamltree.Position
}

// SingleNodeField is the field path of dockeropts.SingleNodeAnnotation.
const SingleNodeField = "metadata.annotations[" + dockeropts.SingleNodeAnnotation + "]"

// Reference names an object that a container needs in order to start. The object must be declared.
type Reference struct {
	Kind    string
	Name    string
	Key     string // "" for the whole object
	Field   string
	Pos     yamltree.Position
	Mounted bool // mounted as files, so keys of binaryData count too
	Item    bool // refers to one key; the object itself has a separate reference
	Pull    bool // a Secret for pulling images
}

// factsOf returns the facts of obj, whose manifest is v.
func factsOf(obj object.Object, v *yamltree.Value) Facts {
	_, at, _ := v.Lookup("metadata.namespace")
	f := Facts{Namespace: at}
	if spec, at := object.PodSpec(obj); spec != nil {
		f.addPodSpec(at, spec, v)
		f.addHostPorts(at, spec, v)
	}
	if svc, ok := obj.(*corev1.Service); ok {
		f.addService(svc, v)
		f.addLoadBalancer(svc, v)
	}
	if namespace, ok := obj.(*corev1.Namespace); ok && dockeropts.LacksNode(namespace) {
		_, f.SingleNode, _ = v.Lookup(SingleNodeField)
	}
	if _, ok := obj.(*corev1.Secret); ok {
		f.PlainValue = plainValueOf(v)
	}
	if account, ok := obj.(*corev1.ServiceAccount); ok {
		f.addPullSecrets("", account.ImagePullSecrets, v)
	}
	if build, ok := obj.(*object.ImageBuild); ok {
		f.addBuild(&build.Spec, v)
	}
	f.addStorage(obj, v)
	f.Scale = scaleFactsOf(obj, v)
	return f
}

// addReference records a reference. name is the subfield of ref.Field that names the target. Problems are reported at
// that subfield.
func (f *Facts) addReference(ref Reference, name string, v *yamltree.Value) {
	if ref.Name == "" {
		return // validation reports this
	}
	_, ref.Pos, _ = v.Lookup(ref.Field + "." + name)
	f.Refs = append(f.Refs, ref)
}

// IsRootCA reports whether the reference names the root CA ConfigMap, which the cluster itself provides.
func (ref Reference) IsRootCA() bool {
	return ref.Kind == "ConfigMap" && ref.Name == podspec.RootCA &&
		(ref.Key == "" || ref.Key == corev1.ServiceAccountRootCAKey)
}
