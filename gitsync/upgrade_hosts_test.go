package gitsync_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const vaultStore = `apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: vault}
spec: {provider: {vault: {server: 'https://vault.example', path: kv, auth: {kubernetes: {role: r, mountPath: k,
  serviceAccountRef: {name: default}}}}}}
`

// Only the remote input is contacted.
func TestP17UnlistedHostsStayInUseUntilARebuild(t *testing.T) {
	t.Parallel()
	minimum, _, err := load.MinimumFlags{PodSecurity: "baseline"}.Read(t.Context())
	must(t, err)
	empty := tables.Cluster(storeForInputs(t).View()).DeepCopy()
	empty.Status.Level = object.Level
	settings := "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: " + empty.Name + "}\nspec: "
	for name, tc := range map[string]struct{ file, text, flag string }{
		"backups": {"mainstay.yaml", settings + "{backups: {repository: 'rest:https://a.example'}}", "--allowed-hosts"},
		"ACME": {
			"mainstay.yaml", settings + "{certificates: {acceptTerms: true, authority: 'https://a.example'}}",
			"--allowed-hosts",
		},
		"input": {"app/kustomization.yaml", "resources: ['" + newFileHost(t).URL + "/a.yaml']", "--allowed-hosts"},
		"Vault": {"vault.yaml", vaultStore, "--secret-store-hosts"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyedRepo(t)
			r.write("prod/"+tc.file, tc.text)
			// verdict lets a version follow the repository for one more commit, and returns that commit's problems.
			verdict := func(store *state.Store, version string, minimum *policy.Minimum) []object.Problem {
				r.write("prod/a.yaml", configMap("a", version))
				commit, config := r.commit("change something else"), r.config(r.key)
				config.Version, config.Loader.Minimum = version, minimum
				c := follow(t, store, config)
				defer c.stop()
				snap := c.await("a verdict", func(r state.Reader) bool { return status(r).Head == commit })
				return revision(snap, commit).Status.Problems
			}
			store := statetest.New(t, empty.DeepCopy())
			problems := verdict(store, "old", nil)
			before := tables.Cluster(store.View()).Spec
			problems = append(problems, verdict(store, "new", minimum)...)
			if len(problems) > 0 || !reflect.DeepEqual(before, tables.Cluster(store.View()).Spec) {
				t.Errorf("the upgrade has changed the settings, or has problems: %v", problems)
			}
			problems = verdict(statetest.New(t, empty.DeepCopy()), "rebuilt", minimum)
			if !strings.Contains(fmt.Sprint(problems), tc.flag) {
				t.Errorf("a rebuild has the problems %v, want one that names %s", problems, tc.flag)
			}
		})
	}
}
