package load_test

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestSecretBesideInvalidSkippedObjectIsDecrypted(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: real}\n"
	key := loadtest.NewKey(t)
	plain := map[string]string{
		"mainstay.yaml": loadtest.ManifestOf("mainstay.dev/v1alpha1", "Cluster", "name: test",
			"spec: {skip: [{kind: ConfigMap, name: odd}]}"),
		"app/odd.yaml":    "{apiVersion: v1, kind: ConfigMap, metadata: {name: odd}, unknown: 1}",
		"app/secret.yaml": loadtest.Encrypt(t, key, "secret.yaml", "^stringData$", secret),
	}
	kustomized := maps.Clone(plain)
	kustomized["app/kustomization.yaml"] = "resources: [odd.yaml, secret.yaml]"
	for name, files := range map[string]map[string]string{"plain": plain, "kustomized": kustomized} {
		set, problems, err := serverLoader(key).LoadDecrypted(t.Context(), treeOf(files))
		if err != nil || len(problems) > 0 {
			t.Fatal(name, problems, err)
		}
		i := slices.IndexFunc(set.Objects, func(o load.Object) bool { return o.ID.Kind == "Secret" })
		if got := set.Objects[i].Object.(*corev1.Secret).Data["password"]; string(got) != "real" {
			t.Errorf("%s: the password is %q", name, got)
		}
	}
}
