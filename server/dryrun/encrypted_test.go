package dryrun

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/apiserver/writes"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	kites = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: kites.example.com},
  spec: {group: example.com, scope: Namespaced, names: {kind: Kite, plural: kites}, versions: [{name: v1,
  served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {tail: {type: string%s}}}}}]}}`
	kite    = "apiVersion: example.com/v1\nkind: Kite\nmetadata: {name: a}\ntail: %s\n"
	service = "apiVersion: v1\nkind: Service\nmetadata: {name: %s}\n" +
		"spec: {type: NodePort, ports: [{port: 80, nodePort: %s}]}\n"
	ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, " +
		"spec: {defaultBackend: {service: {name: %s, port: {number: 80}}}}}"
)

// activate returns a cluster with a Kite and a Service, whose tail and node port are encrypted.
func activate(t *testing.T, tail, nodePort string) *state.Snapshot {
	t.Helper()
	key := loadtest.NewKey(t)
	loader := load.Loader{Server: &load.Server{Key: key}}
	set, problems, err := loader.LoadDecrypted(t.Context(), load.Files(map[string][]byte{
		"kites.yaml": fmt.Appendf(nil, kites, ""),
		"kite.yaml":  []byte(loadtest.Encrypt(t, key, "a.yaml", "^tail$", fmt.Sprintf(kite, tail))),
		"web.yaml":   []byte(loadtest.Encrypt(t, key, "a.yaml", "^nodePort$", fmt.Sprintf(service, "web", nodePort))),
	}, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "home", object.Level
	s := statetest.New(t, cluster)
	statetest.Update(t, s, func(tx *state.Txn) {
		p, problems := plan.Compute(gitsync.Desired(set), gitsync.PlanRules, tx)
		if len(problems) > 0 {
			t.Fatal(problems)
		}
		plan.Apply(tx, p, plan.Commit{}, time.Unix(1000, 0))
	})
	return s.View()
}

// findings returns the problems and warnings of a dry run.
func findings(t *testing.T, view *state.Snapshot, kind object.Kind, key state.Key, manifest string) string {
	t.Helper()
	text, err := yaml.YAMLToJSON([]byte(manifest))
	if err != nil {
		t.Fatal(err)
	}
	result, err := Runner{}.Run(t.Context(), writes.DryRunRequest{
		View:       view,
		Kind:       kind,
		Key:        key,
		Manifest:   text,
		MayReadAll: true,
		MayList:    func(object.Kind, string) bool { return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(result.Problems, result.Warnings)
}

func TestP11DryRunDoesNotDependOnEncryptedValuesOfOtherObjects(t *testing.T) {
	right, wrong := activate(t, "guess", "30001"), activate(t, "other", "30002")
	inDefault := state.Key{Namespace: "default", Name: "a"}
	for _, tc := range []struct {
		kind           object.Kind
		key            state.Key
		manifest, want string
	}{
		{
			object.KindFor[*object.Definition](), state.Key{Name: "kites.example.com"},
			fmt.Sprintf(kites, ", enum: [guess]"), "[] []",
		},
		{object.KindFor[*corev1.Service](), inDefault, fmt.Sprintf(service, "a", "30001"), "[] []"},
		{object.KindFor[*networkingv1.Ingress](), inDefault, fmt.Sprintf(ingress, "web"), "[] []"},
		{object.KindFor[*networkingv1.Ingress](), inDefault, fmt.Sprintf(ingress, "missing"), "missing"},
	} {
		got, other := findings(t, right, tc.kind, tc.key, tc.manifest), findings(t, wrong, tc.kind, tc.key, tc.manifest)
		if got != other || !strings.Contains(got, tc.want) {
			t.Errorf("%s: a right guess gets %s, a wrong one %s, want %s", tc.kind.Kind, got, other, tc.want)
		}
	}
}
