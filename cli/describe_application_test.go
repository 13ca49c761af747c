package cli

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestHelmReleasesShowChartAndHealth(t *testing.T) {
	definition := &object.Definition{}
	const group = "helm.toolkit.fluxcd.io"
	rename := strings.NewReplacer("example.com", group, "widget", "helmrelease", "Widget", "HelmRelease")
	if err := yaml.Unmarshal([]byte(rename.Replace(widgetDefinition)), definition); err != nil {
		t.Fatal(err)
	}
	cluster := clitest.ClusterAt(commit1, commit1)
	cluster.Status.Level = object.Level
	db := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "postgres"}}
	db.Spec.Selector = &metav1.LabelSelector{}
	objects := []object.Object{cluster, definition, db}
	for name, spec := range map[string]object.InventorySpec{
		"db": {
			Releases:  []object.ChartRelease{{Chart: "postgresql", Version: "16.2.0", AppVersion: "17.0"}},
			Workloads: []object.Member{{Kind: "Deployment", Namespace: "default", Name: "postgres"}},
		},
		"ingress": {Skipped: "it is built in"},
	} {
		release := &object.Custom{Resource: "helmreleases"}
		release.APIVersion, release.Kind = group+"/v1", "HelmRelease"
		release.Namespace, release.Name = "default", name
		inventory := &object.Inventory{Spec: spec}
		inventory.Namespace, inventory.Name = "default", object.InventoryName(release.Kind, name)
		objects = append(objects, release.Wrap(), inventory)
	}
	checkOutputs(t, startCluster(t, objects...).run, map[string]string{
		"get helmreleases":             "db postgresql 16.2.0 17.0 Progressing 0/1",
		"get helmreleases -o wide":     "Deployment default/postgres is Progressing",
		"get helmrelease ingress":      "Skipped",
		"get inventories":              "helmrelease.db postgresql 16.2.0",
		"describe helmrelease db":      "Workloads: Deployment default/postgres",
		"describe helmrelease ingress": "Skipped: it is built in",
	})
}
