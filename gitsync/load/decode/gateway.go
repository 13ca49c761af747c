package decode

import (
	"regexp"

	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// addressKey matches the labels and annotations by which load balancers choose an address or a network.
var addressKey = regexp.MustCompile(`(?i)ips$|[-/]ip(v4|v6)?$|ipam|address|pool|subnet|scheme|internal|private|` +
	`balancer-type`)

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
	for _, section := range []string{"annotations", "labels"} {
		entries := v.Get("spec").Get("infrastructure").Get(section)
		if entries == nil {
			continue
		}
		for _, key := range entries.Keys {
			if addressKey.MatchString(key.Name) {
				return "spec.infrastructure." + section, "this Gateway asks for an address of its own"
			}
		}
	}
	return "", ""
}

func (d *Decoder) remarkAt(v *yamltree.Value, field, message string) {
	_, pos, _ := v.Lookup(field)
	d.remarks = append(d.remarks, Remark{Pos: pos, Field: field, Message: message})
}
