package controllers_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestArgoRepositoryRollsOutInWaves(t *testing.T) {
	const application = `{apiVersion: argoproj.io/v1alpha1, kind: Application,
metadata: {name: %s, namespace: default, annotations: {argocd.argoproj.io/sync-wave: "%d"}},
spec: {project: default, source: {repoURL: "https://example.com/r.git", path: %[1]s},
  destination: {server: "https://kubernetes.default.svc", namespace: default}}}`
	const cluster = `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c},
spec: {repositoryURLs: ["https://example.com/r.git"]}}`
	files := map[string][]byte{}
	for name, text := range map[string]string{
		"mainstay.yaml":  cluster,
		"db.yaml":        fmt.Sprintf(application, "db", -1),
		"shop.yaml":      fmt.Sprintf(application, "shop", 0),
		"db/db.yaml":     workloadManifest("StatefulSet", "db", "broken:1", ""),
		"shop/seed.yaml": jobManifest("seed", "seed:1", "", ""),
		"shop/web.yaml":  webManifest("Deployment", "web:1", `argocd.argoproj.io/sync-wave: "1"`),
	} {
		files[name] = []byte(text)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	r := newRepo(t, set.Cluster.Spec)
	r.commitDesired(gitsync.Desired(set))
	r.mustHaveStarted("broken:1")
	r.setReady("broken:1", corev1.ConditionTrue)
	r.mustHaveStarted("seed:1")
	r.exit("seed:1", 0, "")
	r.mustHaveStarted("web:1")
	r.mustHavePhase(object.RevisionConverged)
}
