package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// ingressNotes returns notes on Ingresses that will not be served as their manifests suggest, and on certificates that
// clients will reject.
func ingressNotes(c *manifest.Compilation) (notes []object.Problem) {
	classes := c.IngressClasses()
	hasCA := c.Settings.Certificates != nil
	var ofClasses manifest.NoteGroups
	for d, ing := range manifest.OfType[*networkingv1.Ingress](c.All) {
		class, field := traffic.IngressClass(ing)
		if text := ClassNote("Ingress", class, classes); text != "" {
			ofClasses.Add(class, func() object.Problem {
				return d.FieldProblem(object.CodeSubstituted, field, "%s", text)
			})
		}
		if traffic.IngressController(class, classes) == traffic.IngressRouter {
			notes = append(notes, certificateNotes(c, d, ing, hasCA)...)
			for _, n := range rules.Notes(ing) {
				notes = append(notes, d.FieldProblem(object.CodeSuspiciousValue, n.Field, "%s", n.Message))
			}
		}
	}
	return append(notes, ofClasses.Notes()...)
}

// ClassNote returns a note on the class of an object of a kind, or "" if none is needed.
func ClassNote(kind, class string, classes []*networkingv1.IngressClass) string {
	declared := slices.ContainsFunc(classes, func(c *networkingv1.IngressClass) bool { return c.Name == class })
	controller := traffic.IngressController(class, classes)
	switch {
	case controller == traffic.IngressRouter && !declared && class != "" && class != traffic.DefaultIngressClass:
		return "no IngressClass " + display.Shorten(class) + " is declared, so Mainstay's own routers serve this " +
			kind
	case controller == "":
		return "this " + kind + " is not served: the class name " + display.Shorten(class) +
			" suggests an internal Ingress, but routers " +
			"listen on all addresses of the nodes. To serve it, declare the class with the controller " +
			traffic.IngressRouter
	case controller != traffic.IngressRouter:
		return "this " + kind + " is left to " + display.Shorten(controller) + ", the controller of its class; " +
			"Mainstay's own routers serve the class " + traffic.DefaultIngressClass
	}
	return ""
}

// certificateNotes returns notes on an Ingress's certificates that are missing or do not match its hosts. hasCA
// indicates whether the cluster has a CA configured to issue certificates.
func certificateNotes(
	c *manifest.Compilation, d decode.Located, ing *networkingv1.Ingress, hasCA bool,
) (notes []object.Problem) {
	for i, tls := range ing.Spec.TLS {
		for j, host := range tls.Hosts {
			if !servesHost(ing, host) {
				const text = "no rule in this Ingress matches host %s, so the certificate is not used for that host"
				field := fmt.Sprintf("spec.tls[%d].hosts[%d]", i, j)
				notes = append(notes, d.FieldProblem(object.CodeNoEffect, field, text, display.Shorten(host)))
			}
		}
		if tls.SecretName == "" {
			continue
		}
		field := fmt.Sprintf("spec.tls[%d].secretName", i)
		id := manifest.SecretID(d.ID.Namespace, tls.SecretName)
		secret, declared := c.ByID[id]
		if !declared {
			if text := WhyNotIssued(id, tls.Hosts, hasCA); text != "" && !c.IsCreated(id) {
				notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, field,
					"Secret %s is not declared, "+text, id.String()))
			}
			continue
		}
		if hasHiddenCertificate(secret) {
			continue
		}
		certificate, err := ingress.ReadCertificate(secret.Object.(*corev1.Secret).Data)
		for j := 0; err == nil && j < len(tls.Hosts); j++ {
			err = ingress.CheckCertificate(certificate, tls.Hosts[j], time.Time{})
		}
		if err != nil {
			const text = "browsers will warn about the certificate in Secret %s (%s): %s"
			notes = append(notes, d.FieldProblem(object.CodeInvalidCertificate, field, text,
				id.String(), secret.Location(), certificateDetail(secret, err.Error())))
		}
	}
	return notes
}

// servesHost reports whether name is one of the Ingress's hosts, or overlaps with one through a wildcard.
func servesHost(ing *networkingv1.Ingress, name string) bool {
	return slices.ContainsFunc(rules.Hosts(ing), func(host string) bool {
		return rules.Covers(host, name) || rules.Covers(name, host)
	})
}

// WhyNotIssued returns why no CA will issue a certificate for hosts whose TLS Secret is not declared. It returns "" if
// a CA will issue one.
func WhyNotIssued(secret decode.Identity, hosts []string, hasCA bool) string {
	switch {
	case !hasCA:
		return "so browsers will warn about the certificate: create it with " +
			manifest.CreateCommand(secret, manifest.TLSFlags) +
			", or configure a CA in the Cluster's spec.certificates"
	case slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(host, "*") }):
		return "and wildcard certificates require DNS-01: create it with " +
			manifest.CreateCommand(secret, manifest.TLSFlags) +
			", or declare an issuer with a dns01 solver"
	}
	return ""
}
