package server

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const chartRelease = `apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: db}
spec:
  chart: {spec: {chart: ./postgresql, sourceRef: {kind: GitRepository, name: flux-system}}}
`

// chartCluster is a hosted repository with a release of loadtest.PostgresChart.
type chartCluster struct {
	*fixture
	running *server
	ada     *gitUser
	key     *agekey.Key
	files   map[string]string
	shown   string // everything that pushes and plans have printed or recorded
}

func newChartCluster(t *testing.T) *chartCluster {
	c := &chartCluster{key: loadtest.NewKey(t), files: loadtest.PostgresChart("15.0.0")}
	c.files["db.yaml"] = chartRelease
	c.fixture = newFixture(t, c.files)
	c.host = runtimetest.NewFake("postgres:15.0.0", "postgres:15.1.0").WithHeadStart(uptime.Minimum)
	c.configure = func(config *Config) { config.Git.Repo, config.Key = gitsync.OwnRepository, c.key }
	c.running, _ = c.startUp(t)
	c.ada = c.gitUser(t, c.running, c.repo, object.RolePush)
	c.ada.mustFail(t, words("push CLUSTER main"), "db.yaml", "mainstay key create")
	file, err := clusterkey.Generate(c.key.Recipients())
	must(t, err)
	c.files[clusterkey.Path] = string(file)
	c.commit(t, c.files)
	c.push(t)
	return c
}

func (c *chartCluster) push(t *testing.T) {
	t.Helper()
	c.shown += c.ada.must(t, words("push CLUSTER main"))
	until(t, c.running, "the commit converges", commitConverged(c.head(t), 1))
	if recorded, ok := state.Get[*object.RevisionPlan](c.running.store.View(), state.Key{Name: c.head(t)[:12]}); ok {
		c.shown += string(recorded.Spec.Objects)
	}
}

func (c *chartCluster) expectPlan(t *testing.T, says string) {
	t.Helper()
	_, out := c.planDirectory(t, c.repo)
	if c.shown += out; !strings.Contains(out, says) {
		t.Errorf("the plan lacks %q:\n%s", says, out)
	}
}

func (c *chartCluster) password() string {
	secret, _ := state.Get[*corev1.Secret](c.running.store.View(), state.Key{Namespace: "default", Name: "db"})
	return string(secret.Data["password"])
}

func TestGeneratedPasswordChangesOnlyIfConfirmed(t *testing.T) {
	t.Parallel()
	c := newChartCluster(t)
	first := c.password()
	c.expectPlan(t, "No changes")

	maps.Copy(c.files, loadtest.PostgresChart("15.1.0"))
	c.commit(t, c.files)
	c.expectPlan(t, "1 replaced")
	if c.push(t); len(first) != 16 || c.password() != first {
		t.Errorf("the upgrade has changed the password %q to %q", first, c.password())
	}

	const trailer = "Change-Password: default/db"
	c.commit(t, map[string]string{"db.yaml": chartRelease + "  values: {auth: {length: 20}}\n"})
	c.ada.mustFail(t, words("push CLUSTER main"), "chart's password", trailer)
	c.ada.must(t, []string{"-c", "user.name=a", "-c", "user.email=a@b", "commit", "--amend", "-m", "x", "-m", trailer})
	if c.push(t); len(c.password()) != 20 {
		t.Errorf("the confirmed commit has the password %q", c.password())
	}
	if strings.Contains(c.shown, "plain-text") {
		t.Errorf("a generated password counts as plain text:\n%s", c.shown)
	}
	if strings.Contains(c.shown, first) || strings.Contains(c.shown, c.password()) {
		t.Errorf("P11: a password is shown:\n%s", c.shown)
	}
}

func TestP11EncryptedValuesReachOnlyTheChart(t *testing.T) {
	t.Parallel()
	c := newChartCluster(t)
	setValues := func(values string) {
		const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: values}\nstringData: {values.yaml: %q}\n"
		text := fmt.Sprintf(secret, values)
		c.files["secret.yaml"] = loadtest.Encrypt(t, c.key, "secret.yaml", loadtest.SecretValues, text)
	}
	checksum := func() string {
		set, _ := state.Get[*appsv1.StatefulSet](c.running.store.View(), state.Key{Namespace: "default", Name: "db"})
		return set.Spec.Template.Annotations["checksum/secret"]
	}
	c.files["db.yaml"] += "  valuesFrom: [{kind: Secret, name: values}]\n"
	c.files["postgresql/templates/default.yaml"] = "{{ if not .Values.metrics }}\n" +
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: without-metrics}}\n{{ end }}\n"
	setValues("{auth: {password: planted-1}, metrics: true}")
	c.commit(t, c.files)
	c.ada.must(t, []string{"-c", "user.name=a", "-c", "user.email=a@b", "commit", "--amend", "-m",
		"Change-Password: default/db"})
	c.push(t)
	key := state.Key{Namespace: "default", Name: "db-metrics"}
	metrics, _ := state.Get[*corev1.ConfigMap](c.running.store.View(), key)
	if c.password() != "planted-1" || metrics == nil || !strings.Contains(metrics.Data["url"], "planted-1") {
		t.Fatalf("the password is %q, and the ConfigMap %v", c.password(), metrics)
	}
	c.expectPlan(t, "No changes") // although the encrypted values enable one ConfigMap, and disable another

	pods, before := servertest.UIDs(c.running.store.View()), checksum()
	c.files["other.yaml"] = "{apiVersion: v1, kind: ConfigMap, metadata: {name: other}}"
	c.commit(t, c.files)
	if c.push(t); !slices.Equal(pods, servertest.UIDs(c.running.store.View())) {
		t.Error("P4: an unrelated commit has replaced the Pod")
	}

	setValues("{auth: {password: planted-1}, metrics: true}")
	c.commit(t, c.files)
	if c.push(t); checksum() != before {
		t.Error("P4: another ciphertext of the same values has changed the checksum")
	}
	secret := "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\ndata:\n  password: \"cGxhbnRlZC0x\"\n"
	if before == fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) {
		t.Error("the checksum depends only on the password, so its readers could test guesses")
	}
	if strings.Contains(c.shown, "planted") {
		t.Errorf("an encrypted value is shown:\n%s", c.shown)
	}
}
