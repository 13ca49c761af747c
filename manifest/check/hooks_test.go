package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/plain"
)

func hookJob(annotation string) string {
	const spec = "spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: c}]}}}"
	return loadtest.ManifestOf("batch/v1", "Job", "name: j, annotations: {"+annotation+"}", spec)
}

func namesIn(set load.Set) string {
	var names []string
	for _, o := range set.Objects {
		names = append(names, o.Object.GetName())
	}
	return strings.Join(names, " ")
}

func TestHooksThatNeverRunAreSkipped(t *testing.T) {
	const test = "annotations: {helm.sh/hook: test}"
	padding := "# " + strings.Repeat("x", plain.LargeFile) + "\n"
	for name, tc := range map[string]struct {
		loadtest.NoteCase
		objects string
	}{
		"alone": {loadtest.OneFile([]string{loadtest.PodNamed("t, "+test, "")},
			"a.yaml:3:35: Pod default/t: metadata.annotations[helm.sh/hook]: the object is skipped"), ""},
		"one note for each cause": {loadtest.OneFile([]string{
			loadtest.PodNamed("t, "+test, "serviceAccountName: t"),
			loadtest.ManifestOf("v1", "ServiceAccount", "name: t, annotations: {helm.sh/hook: test-success}", ""),
			loadtest.ManifestOf("example.com/v1", "Widget", "name: w, "+test, ""),
			hookJob(`helm.sh/hook: "pre-delete, post-rollback"`),
			loadtest.PodNamed("web", ""),
		}, "only `helm test` … (and 2 more)", "Job default/j … when an application is deleted"), "web"},
		"with problems": {loadtest.OneFile([]string{loadtest.PodNamed("t, "+test, "nonsense: 1")}, "skipped"), ""},
		"in a large file": {loadtest.OneFile([]string{padding + loadtest.ConfigMap("a"),
			loadtest.PodNamed("t, "+test, "")}, "a.yaml:9:"), "a"},
		"Argo CD's": {loadtest.OneFile([]string{hookJob("argocd.argoproj.io/hook: PostDelete")}, "skipped"), ""},
		"Argo CD's wins": {loadtest.OneFile([]string{hookJob("argocd.argoproj.io/hook: Sync, helm.sh/hook: test")}),
			"j"},
		"needed": {loadtest.OneFile([]string{
			loadtest.ManifestOf("v1", "Secret", "name: s, "+test, ""),
			mountOf("web", ".", "secret: {secretName: s}"),
		}), "s web"},
		"built": {loadtest.NoteCase{Files: map[string]string{
			"kustomization.yaml": "resources: [a.yaml]\n",
			"a.yaml":             loadtest.ConfigMap("a") + "---\n" + loadtest.PodNamed("t, "+test, ""),
		}, Want: []string{"a.yaml:8:"}}, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := namesIn(tc.Check(t)); got != tc.objects {
				t.Errorf("objects %q, want %q", got, tc.objects)
			}
		})
	}
}

func TestRollbackHookKeepsPhaseOfOtherHooks(t *testing.T) {
	set := loadtest.OneFile([]string{hookJob(`helm.sh/hook: "post-install,post-upgrade,post-rollback"`)}).Check(t)
	if order := object.OrderOf(set.Objects[0].Object); !order.Staged || order.Stage.Phase != object.PostSync {
		t.Errorf("order = %+v", order)
	}
}
