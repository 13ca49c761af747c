package load

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// facts are the parts of an object that are checked against other objects, with their places.
type facts struct {
	namespace position // of metadata.namespace
	refs      []reference
	claims    []claim
	volumes   []storageRef
	ports     []openPort
	class     position // of spec.loadBalancerClass
	scale     *scaleFacts
	before    position // of object.BeforeAnnotation
}

// reference names an object that a container needs to start, so it must be declared.
type reference struct {
	kind    string
	name    string
	key     string // "" for the whole object
	field   string
	at      position
	mounted bool // mounted as files, so keys of binaryData count too
	item    bool // refers to one key; the object itself has a separate reference
	pull    bool // a Secret for pulling images
}

// claim is an address or a port that only one Service of a cluster can have.
type claim struct {
	what    string
	field   string
	at      position
	outside string // an external address, which must not be one of the cluster's own; "" for other claims
	asked   string // a loadBalancerIP, which must be in the cluster's ranges; "" for other claims
}

// factsOf returns the facts of obj, whose manifest is v.
func factsOf(obj object.Object, v *value) facts {
	_, at, _ := v.place("metadata.namespace")
	f := facts{namespace: at}
	if spec, at := object.PodSpec(obj); spec != nil {
		f.podSpec(at, spec, v)
		f.hostPorts(at, spec, v)
	}
	if svc, ok := obj.(*corev1.Service); ok {
		f.service(svc, v)
		f.balancer(svc, v)
	}
	if account, ok := obj.(*corev1.ServiceAccount); ok {
		f.accountSecrets(account, v)
	}
	if obj.GetAnnotations()[object.BeforeAnnotation] != "" {
		_, f.before, _ = v.place(beforeField)
	}
	f.storage(obj, v)
	f.scale = scaleFactsOf(obj, v)
	return f
}

func (f *facts) podSpec(at string, spec *corev1.PodSpec, v *value) {
	for ref := range object.References(spec) {
		if ref.Optional {
			continue
		}
		path, name := ref.Field()
		f.refer(reference{
			kind:    ref.Kind,
			name:    ref.Name,
			key:     ref.Key,
			field:   at + "." + path,
			mounted: ref.Mounted,
			item:    ref.Item(),
		}, name, v)
	}
	for i, ref := range spec.ImagePullSecrets {
		if ref.Name != "" { // Kubernetes ignores those without a name, too
			field := fmt.Sprintf("%s.imagePullSecrets[%d]", at, i)
			f.refer(reference{kind: "Secret", name: ref.Name, field: field, pull: true}, "name", v)
		}
	}
}

// refer records a reference. name is the subfield of ref.field that names the target; problems point at it.
func (f *facts) refer(ref reference, name string, v *value) {
	if ref.name == "" {
		return // validation reports this
	}
	_, ref.at, _ = v.place(ref.field + "." + name)
	f.refs = append(f.refs, ref)
}

func (f *facts) service(svc *corev1.Service, v *value) {
	if ip := svc.Spec.ClusterIP; ip != "" && ip != corev1.ClusterIPNone {
		_, at, _ := v.place("spec.clusterIP")
		f.claims = append(f.claims, claim{what: "clusterIP " + ip, field: "spec.clusterIP", at: at})
	}
	for i, port := range svc.Spec.Ports {
		if port.NodePort == 0 {
			continue
		}
		field := fmt.Sprintf("spec.ports[%d].nodePort", i)
		_, at, _ := v.place(field)
		what := fmt.Sprintf("nodePort %d/%s", port.NodePort, port.Protocol)
		f.claims = append(f.claims, claim{what: what, field: field, at: at})
	}
	for i, ip := range svc.Spec.ExternalIPs {
		field := fmt.Sprintf("spec.externalIPs[%d]", i)
		_, at, _ := v.place(field)
		for _, port := range svc.Spec.Ports {
			f.claims = append(f.claims, claim{
				what:    fmt.Sprintf("externalIP %s:%d/%s", ip, port.Port, port.Protocol),
				field:   field,
				at:      at,
				outside: ip,
			})
		}
	}
}
