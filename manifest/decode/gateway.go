package decode

import (
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// addressKey matches the labels and annotations by which load balancers choose an address or a network.
var addressKey = regexp.MustCompile(`(?i)ips$|[-/]ip(v4|v6)?$|ipam|address|pool|subnet|scheme|internal|private|` +
	`balancer-type`)

// balancerKey matches the labels and annotations of load balancers. Some controllers copy those of a Gateway itself
// to its Service.
var balancerKey = regexp.MustCompile(`(?i)load-?balancer|ipam|metallb|kube-vip`)

// internalClass matches the classes of clouds' internal load balancers.
var internalClass = regexp.MustCompile(`(^|-)r?ilb(-|$)|vpc-lattice|waypoint|east-?west`)

// markPrivateGateway returns v with gateway.PublicAnnotation set to "false", if it is a Gateway that seems to be meant
// for other addresses than those of the nodes.
func (d *Decoder) markPrivateGateway(kind object.Kind, v *yamltree.Value) *yamltree.Value {
	meta := v.Get("metadata")
	if kind.Kind != "Gateway" || meta == nil || meta.Type != yamltree.Object {
		return v
	}
	field, why := whyPrivate(v)
	if why == "" {
		if v.Get("spec").Get("infrastructure") != nil {
			d.remarkAt(v, "spec.infrastructure", "has no effect: routers listen on all addresses of the nodes")
		}
		return v
	}
	d.remarkAt(v, field, why+": "+gateway.NotServed)
	annotations := meta.Get("annotations")
	switch {
	case annotations == nil || annotations.Type == yamltree.Null:
		annotations = &yamltree.Value{Type: yamltree.Object, Position: meta.Position}
	case annotations.Type != yamltree.Object || annotations.Get(gateway.PublicAnnotation) != nil:
		return v
	}
	annotations = yamltree.CloneOf(annotations)
	annotations.Set(gateway.PublicAnnotation, yamltree.NewString("false", meta.Position))
	meta = yamltree.CloneOf(meta)
	meta.Set("annotations", annotations)
	v = yamltree.CloneOf(v)
	v.Set("metadata", meta)
	return v
}

// whyPrivate says why a Gateway is not served, and which field causes that. Both are "" if it is served.
func whyPrivate(v *yamltree.Value) (field, why string) {
	if public := v.Get("metadata").Get("annotations").Get(gateway.PublicAnnotation); public != nil {
		if public.Text == "true" {
			return "", ""
		}
		return "metadata.annotations", "this Gateway is not public"
	}
	for _, field := range []string{"metadata.name", "spec.gatewayClassName"} {
		name, _, _ := v.Lookup(field)
		if object.IngressController(yamltree.StringOf(name), nil) == "" { // the rule for the names of Ingress classes
			return field, "the name suggests an internal Gateway"
		}
	}
	if internalClass.MatchString(yamltree.StringOf(v.Get("spec").Get("gatewayClassName"))) {
		return "spec.gatewayClassName", "this class is for internal Gateways"
	}
	for _, section := range []string{"annotations", "labels"} {
		if choosesAddress(v.Get("spec").Get("infrastructure").Get(section), addressKey) {
			return "spec.infrastructure." + section, "this Gateway asks for an address of its own"
		}
		if choosesAddress(v.Get("metadata").Get(section), balancerKey) {
			return "metadata." + section, "this Gateway asks for an address of its own"
		}
	}
	return "", ""
}

// choosesAddress reports whether labels or annotations ask for a ClusterIP, or have an addressKey among keys.
func choosesAddress(entries *yamltree.Value, keys *regexp.Regexp) bool {
	if entries == nil {
		return false
	}
	for i, key := range entries.Keys {
		isClusterIP := strings.HasSuffix(key.Name, "/service-type") && entries.Items[i].Text == "ClusterIP"
		if isClusterIP || keys.MatchString(key.Name) && addressKey.MatchString(key.Name) {
			return true
		}
	}
	return false
}

func (d *Decoder) remarkAt(v *yamltree.Value, field, message string) {
	_, pos, _ := v.Lookup(field)
	d.remarks = append(d.remarks, Remark{Pos: pos, Field: field, Message: message})
}
