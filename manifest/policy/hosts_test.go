package policy_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

// These tests connect to nothing.

func TestMinimumRequiresThatTheClustersHostsAreListed(t *testing.T) {
	flags := load.MinimumFlags{PodSecurity: "baseline", AllowedHosts: []string{"a.example:443", "/mnt/backups"}}
	const ca = "certificates: {acceptTerms: true, authority: "
	for spec, want := range map[string]string{
		"backups: {repository: 'rest:http://127.0.0.1:9000/a'}": "spec.backups.repository",
		"backups: {repository: 'sftp:me@a.example:/a'}":         "spec.backups.repository",
		"backups: {repository: 's3:a.example/bucket'}":          "",
		"backups: {repository: /mnt/backups2}":                  "spec.backups.repository",
		"backups: {repository: /mnt/backups/a}":                 "",

		ca + "'https://b.example'}":                               "spec.certificates.authority",
		ca + "'https://a.example', staging: 'https://b.example'}": "spec.certificates.staging",
		ca + "'https://acme-v02.api.letsencrypt.org/directory'}":  "",

		"prometheus: {url: 'http://localhost:9090'}":   "spec.prometheus.url",
		"prometheus: {url: 'http://p.monitoring.svc'}": "",
	} {
		text := manifest(object.KindFor[*object.Cluster]().GroupVersion().String(), "Cluster", "name: c",
			"spec: {"+spec+"}")
		tree := load.Files(map[string][]byte{"mainstay.yaml": []byte(text)}, "")
		_, problems, err := loaderWith(t, flags).Load(t.Context(), tree)
		got := ""
		for _, p := range problems {
			if policy.IsViolation(p) {
				got += p.Field
			}
		}
		if err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %q", spec, problems, err, want)
		}
	}
}

func TestMinimumRequiresThatVaultIsAServiceOrListed(t *testing.T) {
	vaultAt := func(server string) load.Tree {
		const auth = "{kubernetes: {role: r, mountPath: k, serviceAccountRef: {name: default}}}"
		spec := "spec: {provider: {vault: {server: '" + server + "', path: kv, auth: " + auth + "}}}"
		return treeOf(manifest("external-secrets.io/v1", "SecretStore", "name: s", spec))
	}
	local, flags := vaultAt("http://127.0.0.1:8200"), load.MinimumFlags{PodSecurity: "baseline"}
	expect(t, subjects(t, load.MinimumFlags{}, local))
	expect(t, subjects(t, flags, local), "--secret-store-hosts")
	expect(t, subjects(t, flags, vaultAt("https://vault.vault.svc:8200")))
	flags.SecretStoreHosts = []string{"127.0.0.1:8200"}
	expect(t, subjects(t, flags, local))
}

func TestMinimumRequiresThatConnectIsAServiceOrListed(t *testing.T) {
	connectAt := func(host string) load.Tree {
		const auth = "{secretRef: {connectTokenSecretRef: {name: login, key: token}}}"
		spec := "spec: {provider: {onepassword: {connectHost: '" + host + "', vaults: {a: 1}, auth: " + auth + "}}}"
		return treeOf(manifest("external-secrets.io/v1", "SecretStore", "name: s", spec))
	}
	flags := load.MinimumFlags{PodSecurity: "baseline"}
	expect(t, subjects(t, flags, connectAt("http://127.0.0.1:8080")), "--secret-store-hosts")
	expect(t, subjects(t, flags, connectAt("http://connect.secrets.svc:8080")))
}

func TestP17CAThatIsOlderThanTheMinimumStaysReachable(t *testing.T) {
	m := loaderWith(t, load.MinimumFlags{PodSecurity: "baseline", AllowedHosts: []string{"new.example"}}).Minimum
	for host, want := range map[string]netguard.Scope{
		"old.example": netguard.Anywhere,
		"new.example": netguard.Public,
	} {
		if got := m.CANetwork(&object.CertificatesSpec{Authority: "https://" + host}).Scope; got != want {
			t.Errorf("%s: scope is %d, want %d", host, got, want)
		}
	}
}
