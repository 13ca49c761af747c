package hosts

import (
	"cmp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/ingress/rules"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// lateShare sets when a failing renewal is shown to users: once 1/lateShare of the certificate's lifetime is left.
// Renewal starts when a third is left.
const lateShare = 4

// Awaited reports whether a Secret is missing only because the CA has yet to issue its certificate. Meanwhile, nodes
// keep serving any older certificate. They may have one if the cluster was rebuilt, or if Git used to declare the
// Secret.
func Awaited(r state.Reader, secret state.Key) bool {
	cluster := tables.Cluster(r)
	if _, exists := state.Get[*corev1.Secret](r, secret); exists || cluster == nil || cluster.Spec.Certificates == nil {
		return false
	}
	for ing := range state.ListBy(r, tables.IngressesBySecret, secret.String()) {
		if users, _ := rules.UsersOf(ing); users == secret.Name {
			return false // the Secret holds passwords; while it is missing, all requests must be denied
		}
	}
	return true
}

// whyUnsigned returns why the CA has not issued the certificate for a Secret, or "" if none is requested.
func whyUnsigned(r state.Reader, secret ingress.Secret, host string) string {
	c, ok := state.Get[*object.Certificate](r, state.Key{Namespace: secret.Namespace, Name: secret.Name})
	cluster := tables.Cluster(r)
	switch {
	case cluster == nil || cluster.Spec.Certificates == nil:
		return ""
	case strings.Contains(host, "*"):
		return "authorities sign for wildcards only by DNS records: declare the Secret"
	case !ok || len(c.Spec.Hosts) == 0:
		return ""
	}
	return cmp.Or(c.Status.Message, accountProblem(r, cluster.Spec.Certificates), "an authority will be asked for it")
}

// accountProblem returns the error of the cluster's account with the CA, or "".
func accountProblem(r state.Reader, settings *object.CertificatesSpec) string {
	for _, directory := range []string{settings.Authority, settings.Rehearsal()} {
		account, ok := state.Get[*object.CertificateAccount](r, state.Key{Name: object.AccountName(directory)})
		if ok && account.Status.Message != "" {
			return account.Status.Message
		}
	}
	return ""
}

// whyUnrenewed returns why a valid certificate has not been renewed, or "" if it is too early to warn.
func whyUnrenewed(r state.Reader, secret ingress.Secret, now time.Time) string {
	c, ok := state.Get[*object.Certificate](r, state.Key{Namespace: secret.Namespace, Name: secret.Name})
	if !ok || c.Status.Until == nil || len(c.Spec.Hosts) == 0 {
		return ""
	}
	until := c.Status.Until.Time
	if until.Sub(now) > until.Sub(c.Status.From.Time)/lateShare {
		return ""
	}
	why := whyUnsigned(r, secret, c.Spec.Hosts[0])
	if why == "" {
		return ""
	}
	return "it expires on " + until.UTC().Format("2 January 2006") + " and is not renewed: " + why
}
