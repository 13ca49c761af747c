package policy

import (
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// letsEncrypt is always allowed.
const letsEncrypt = "*.api.letsencrypt.org:443"

// LimitHosts limits the addresses that commits may name. allowed has the exceptions: hosts in the format of
// netguard.ParseHosts, and the absolute paths of directories for backups. stores has those for secret stores. Call it
// before the Minimum is used.
func (m *Minimum) LimitHosts(allowed, stores []string) error {
	m.listsStores = len(stores) > 0
	names := []string{letsEncrypt}
	for _, entry := range allowed {
		if path.IsAbs(entry) {
			m.directories = append(m.directories, withSlash(entry))
		} else {
			names = append(names, entry)
		}
	}
	hosts, err := netguard.ParseHosts(names)
	if err != nil {
		return fmt.Errorf("--allowed-hosts: %w", err)
	}
	m.network = netguard.Rule{Scope: netguard.Public, Hosts: hosts}
	return nil
}

func withSlash(dir string) string { return strings.TrimSuffix(path.Clean(dir), "/") + "/" }

// Network returns the rule for connections to the addresses that a commit names.
func (m *Minimum) Network() netguard.Rule {
	if m == nil {
		return netguard.Rule{}
	}
	return m.network
}

// CANetwork returns the rule for the CAs of the active commit. If they are not listed, the commit is older than the
// Minimum, and its certificates must still be renewed.
func (m *Minimum) CANetwork(active *object.CertificatesSpec) netguard.Rule {
	if m == nil || active != nil && !(m.listsURL(active.Authority) && m.listsURL(active.Staging)) {
		return netguard.Rule{}
	}
	return m.network
}

// unlistedHosts reports the addresses in an object that are not listed. Public ones must be listed too, because a
// verdict must not depend on DNS.
func (m *Minimum) unlistedHosts(d decode.Located) []Violation {
	if m.Network().Scope == netguard.Anywhere {
		return nil
	}
	switch obj := d.Object.(type) {
	case *object.Cluster:
		return m.unlistedSettings(d, obj.Spec)
	case *esapi.SecretStore, *esapi.ClusterSecretStore:
		// The URL of a webhook is a template, so only its connections are checked.
		provider := &esapi.AsSecretStore(obj).Spec.Provider
		address, name := provider.Address()
		field := "spec.provider." + provider.Name() + "." + name
		needsService := name != "" && !m.listsStores
		if needsService && (hasEncrypted(d, field) || !isService(address)) {
			return []Violation{mustBeListed(field, "--secret-store-hosts")}
		}
	}
	return nil
}

func hasEncrypted(d decode.Located, field string) bool {
	isField := func(e object.EncryptedField) bool { return apifield.Join(e.Path) == field }
	return slices.ContainsFunc(d.Encrypted, isField)
}

func mustBeListed(field, flag string) Violation {
	return Violation{
		Code:    object.CodePolicyViolation,
		Subject: flag,
		Field:   field,
		Message: "must be listed in the servers' " + flag + ": they enforce a minimum policy",
	}
}

func (m *Minimum) unlistedSettings(d decode.Located, spec object.ClusterSpec) (remarks []Violation) {
	require := func(field string, isListed bool) {
		if hasEncrypted(d, field) || !isListed {
			remarks = append(remarks, mustBeListed(field, "--allowed-hosts"))
		}
	}
	if backups := spec.Backups; backups != nil {
		require("spec.backups.repository", m.listsTarget(backups.Repository))
	}
	if ca := spec.Certificates; ca != nil {
		require("spec.certificates.authority", m.listsURL(ca.Authority))
		require("spec.certificates.staging", m.listsURL(ca.Staging))
	}
	if prometheus := spec.Prometheus; prometheus != nil {
		require("spec.prometheus.url", m.listsURL(prometheus.URL) || isService(prometheus.URL))
	}
	return remarks
}

func (m *Minimum) listsURL(address string) bool {
	u, err := url.Parse(address)
	return address == "" || err == nil && m.network.Hosts.Only().CheckURL(u) == nil
}

func (m *Minimum) listsTarget(target string) bool {
	u, err := restic.TargetURL(target)
	switch {
	case err != nil:
		return true // validation reports it
	case u.Host != "":
		return m.listsURL(u.String())
	}
	return slices.ContainsFunc(m.directories, func(dir string) bool {
		return strings.HasPrefix(withSlash(u.Path), dir)
	})
}

func isService(address string) bool {
	u, err := url.Parse(address)
	return err == nil && netguard.Services().Only().CheckURL(u) == nil
}
