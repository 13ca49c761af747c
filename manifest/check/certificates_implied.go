package check

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const certManagerPrefix = "cert-manager.io/"

// certificateAnnotations maps annotations to the fields of spec that they set. "[]" marks a comma-separated list, and
// "#" a number.
var certificateAnnotations = map[string]string{
	"common-name":                 "commonName",
	"email-sans":                  "emailAddresses[]",
	"ip-sans":                     "ipAddresses[]",
	"uri-sans":                    "uris[]",
	"usages":                      "usages[]",
	"duration":                    "duration",
	"renew-before":                "renewBefore",
	"renew-before-percentage":     "renewBeforePercentage#",
	"private-key-algorithm":       "privateKey.algorithm",
	"private-key-encoding":        "privateKey.encoding",
	"private-key-size":            "privateKey.size#",
	"private-key-rotation-policy": "privateKey.rotationPolicy",
	"subject-organizations":       "subject.organizations[]",
	"subject-organizationalunits": "subject.organizationalUnits[]",
	"subject-countries":           "subject.countries[]",
	"subject-provinces":           "subject.provinces[]",
	"subject-localities":          "subject.localities[]",
	"subject-streetaddresses":     "subject.streetAddresses[]",
	"subject-postalcodes":         "subject.postalCodes[]",
	"subject-serialnumber":        "subject.serialNumber",
}

// annotatedIssuer returns the issuer that an Ingress or Gateway names. Its name is "" if there is none.
func annotatedIssuer(d decode.Located) decode.Identity {
	if d.ID.Kind != "Ingress" && d.ID.Kind != "Gateway" {
		return decode.Identity{}
	}
	annotations := d.Object.GetAnnotations()
	name := annotations[certManagerPrefix+"cluster-issuer"]
	switch group := annotations[certManagerPrefix+"issuer-group"]; {
	case group != "" && group != object.CertManagerVersion.Group:
		return decode.Identity{}
	case name != "" || annotations[certManagerPrefix+"issuer-kind"] == object.ClusterIssuerKind:
		name = cmp.Or(name, annotations[certManagerPrefix+"issuer"])
		return decode.Identity{Kind: object.ClusterIssuerKind, Name: name}
	}
	name = annotations[certManagerPrefix+"issuer"]
	return decode.Identity{Kind: object.IssuerKind, Namespace: d.ID.Namespace, Name: name}
}

// tlsHosts returns the host names of an Ingress or Gateway, by the Secrets in its namespace.
func tlsHosts(obj object.Object) map[string][]string {
	hosts := map[string][]string{}
	switch o := obj.(type) {
	case *networkingv1.Ingress:
		for _, tls := range o.Spec.TLS {
			hosts[tls.SecretName] = append(hosts[tls.SecretName], tls.Hosts...)
		}
	case *gatewayv1.Gateway:
		for i := range o.Spec.Listeners {
			l := &o.Spec.Listeners[i]
			for _, secret := range gateway.CertificateRefs(o, l) {
				if l.Hostname != nil && secret.Namespace == o.Namespace {
					hosts[secret.Name] = append(hosts[secret.Name], string(*l.Hostname))
				}
			}
		}
	}
	maps.DeleteFunc(hosts, func(secret string, names []string) bool { return secret == "" || len(names) == 0 })
	return hosts
}

// impliedCertificates returns a Certificate for each undeclared TLS Secret of the Ingresses and Gateways that name a
// declared issuer. If several share a Secret, it covers all their hosts, and the first by name decides the rest.
func (x *certificateChecker) impliedCertificates(all []decode.Located) (implied []decode.Located) {
	var annotated []decode.Located
	hosts := map[decode.Identity][]string{}
	for _, d := range all {
		if id := annotatedIssuer(d); id.Name == "" || x.byIdentity[id].Declaration == nil {
			continue
		}
		annotated = append(annotated, d)
		for name, names := range tlsHosts(d.Object) {
			id := decode.Identity{Kind: "Secret", Namespace: d.ID.Namespace, Name: name}
			hosts[id] = append(hosts[id], names...)
		}
	}
	slices.SortFunc(annotated, func(a, b decode.Located) int { return strings.Compare(a.Title(), b.Title()) })
	for _, d := range annotated {
		for _, name := range slices.Sorted(maps.Keys(tlsHosts(d.Object))) {
			id := decode.Identity{Kind: "Secret", Namespace: d.ID.Namespace, Name: name}
			if _, declared := x.byIdentity[id]; declared || x.isFetched(id) || x.isIssued(id) {
				continue
			}
			if certificate, ok := x.imply(d, id, hosts[id]); ok {
				x.byIdentity[certificate.ID], x.issued[id] = certificate, certificate
				implied = append(implied, certificate)
			}
		}
	}
	return implied
}

func (x *certificateChecker) imply(d decode.Located, secret decode.Identity, hosts []string) (decode.Located, bool) {
	const field = "metadata.annotations"
	spec, issuer := annotatedSpec(d.Object.GetAnnotations()), annotatedIssuer(d)
	spec["secretName"] = secret.Name
	spec["issuerRef"] = map[string]any{"kind": issuer.Kind, "name": issuer.Name}
	if more := d.Object.GetAnnotations()[certManagerPrefix+"alt-names"]; more != "" {
		hosts = slices.Concat(hosts, splitCommas(more))
	}
	spec["dnsNames"] = slices.Compact(slices.Sorted(slices.Values(hosts)))
	certificate, problems := d.ImpliedCertificate(secret.Namespace, secret.Name, spec)
	if len(problems) > 0 {
		const text = "request an invalid Certificate: %s: %s"
		x.report(d.FieldProblem(object.CodeInvalidValue, field, text, problems[0].Field, problems[0].Message))
		return certificate, false
	}
	if other, taken := x.byIdentity[certificate.ID]; taken {
		const text = "request %s, which is already declared at %s: rename it"
		if secretOf(other.Object.(*object.ManagedCertificate)) != secret {
			x.report(d.FieldProblem(object.CodeConflict, field, text, other.Title(), other.Location()))
		}
		return certificate, false
	}
	return certificate, x.canIssue(certificate, certificate.Object.(*object.ManagedCertificate)) || !x.lenient
}

// annotatedSpec returns the fields of a Certificate's spec that annotations set.
func annotatedSpec(annotations map[string]string) map[string]any {
	spec := map[string]any{"usages": []string{"digital signature", "key encipherment", "server auth"}}
	for name, path := range certificateAnnotations {
		text, ok := annotations[certManagerPrefix+name]
		if !ok {
			continue
		}
		var value any = text
		if number, err := strconv.Atoi(text); strings.HasSuffix(path, "#") && err == nil {
			value = number
		} else if strings.HasSuffix(path, "[]") {
			value = splitCommas(text)
		}
		fields := spec
		path = strings.TrimRight(path, "[]#")
		if parent, child, nested := strings.Cut(path, "."); nested {
			if spec[parent] == nil {
				spec[parent] = map[string]any{}
			}
			fields, path = spec[parent].(map[string]any), child
		}
		fields[path] = value
	}
	if text, ok := annotations[certManagerPrefix+"secret-template"]; ok {
		if spec["secretTemplate"] = text; json.Valid([]byte(text)) {
			spec["secretTemplate"] = json.RawMessage(text)
		}
	}
	return spec
}

func splitCommas(text string) []string {
	items := strings.Split(text, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}
