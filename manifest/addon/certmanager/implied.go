package certmanager

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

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

func annotatedIssuer(d decode.Located) decode.Identity {
	return decode.Identity(certapi.AnnotatedIssuer(d.Object))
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
func (x *checker) impliedCertificates(all []decode.Located) (implied []decode.Located) {
	var annotated []decode.Located
	hosts := map[decode.Identity][]string{}
	for _, d := range all {
		if id := annotatedIssuer(d); id.Name == "" || x.ByID[id].Declaration == nil {
			continue
		}
		annotated = append(annotated, d)
		for name, names := range tlsHosts(d.Object) {
			id := manifest.SecretID(d.ID.Namespace, name)
			hosts[id] = append(hosts[id], names...)
		}
	}
	slices.SortFunc(annotated, func(a, b decode.Located) int { return strings.Compare(a.Title(), b.Title()) })
	for _, d := range annotated {
		for _, name := range slices.Sorted(maps.Keys(tlsHosts(d.Object))) {
			id := manifest.SecretID(d.ID.Namespace, name)
			if _, declared := x.ByID[id]; declared || x.IsCreated(id) {
				continue
			}
			if certificate, ok := x.imply(d, id, hosts[id]); ok {
				x.ByID[certificate.ID], x.Created[id] = certificate, x.createdSecret(certificate)
				implied = append(implied, certificate)
			}
		}
	}
	return implied
}

func (x *checker) imply(d decode.Located, secret decode.Identity, hosts []string) (decode.Located, bool) {
	const field = "metadata.annotations"
	spec, issuer := annotatedSpec(d.Object.GetAnnotations()), annotatedIssuer(d)
	spec["secretName"] = secret.Name
	spec["issuerRef"] = map[string]any{"kind": issuer.Kind, "name": issuer.Name}
	if more := d.Object.GetAnnotations()[certapi.AnnotationPrefix+"alt-names"]; more != "" {
		hosts = slices.Concat(hosts, splitCommas(more))
	}
	spec["dnsNames"] = slices.Compact(slices.Sorted(slices.Values(hosts)))
	metadata := map[string]any{"namespace": secret.Namespace, "name": secret.Name}
	if labels := d.Object.GetLabels(); len(labels) > 0 { // solvers select by them
		metadata["labels"] = labels
	}
	certificate, problems := d.Imply(object.KindFor[*certapi.ManagedCertificate](), metadata, spec)
	if len(problems) > 0 {
		const text = "request an invalid Certificate: %s: %s"
		x.report.Add(d.FieldProblem(object.CodeInvalidValue, field, text, problems[0].Field, problems[0].Message))
		return certificate, false
	}
	if other, taken := x.ByID[certificate.ID]; taken {
		const text = "request %s, which is already declared at %s: rename it"
		if secretOf(other.Object.(*certapi.ManagedCertificate)) != secret {
			x.report.Add(d.FieldProblem(object.CodeConflict, field, text, other.Name(), other.Location()))
		}
		return certificate, false
	}
	return certificate, x.canIssue(certificate, certificate.Object.(*certapi.ManagedCertificate)) || !x.report.Lenient
}

// annotatedSpec returns the fields of a Certificate's spec that annotations set.
func annotatedSpec(annotations map[string]string) map[string]any {
	spec := map[string]any{"usages": []string{"digital signature", "key encipherment", "server auth"}}
	for name, path := range certificateAnnotations {
		text, ok := annotations[certapi.AnnotationPrefix+name]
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
	if text, ok := annotations[certapi.AnnotationPrefix+"secret-template"]; ok {
		spec["secretTemplate"] = text
		if json.Valid([]byte(text)) {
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
