package server

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// encryptedApp returns an encrypted Secret, an encrypted ConfigMap, and a Deployment that restarts when they change.
func encryptedApp(t *testing.T, key *agekey.Key, password string) map[string]string {
	const app = `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: web, annotations: {mainstay.dev/roll-on-config-change: "true"}},
  spec: {replicas: 2, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
    spec: {containers: [{name: web, image: "hello:1.0", envFrom: [{secretRef: {name: db}}]}]}}}}`
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: %s}\n"
	const config = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: urls}\ndata: {db: 'db://%.8s@db'}\n"
	return map[string]string{
		"web.yaml":  app,
		"db.yaml":   loadtest.Encrypt(t, key, "db.yaml", loadtest.SecretValues, fmt.Sprintf(secret, password)),
		"urls.yaml": loadtest.Encrypt(t, key, "urls.yaml", loadtest.SecretValues, fmt.Sprintf(config, password)),
	}
}

// runPlan runs `mainstay plan` on files that are in no repository, and returns its exit code and output.
func (s *fixture) runPlan(t *testing.T, files map[string]string, flags ...string) (int, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return s.planDirectory(t, dir, flags...)
}

// planDirectory runs `mainstay plan`, and returns its exit code and output.
func (s *fixture) planDirectory(t *testing.T, dir string, flags ...string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	root := &cobra.Command{Use: "mainstay"}
	root.AddCommand(cli.Commands()...)
	command.AddConfigFlag(root)
	root.SetOut(&out)
	root.SetErr(&out)
	code := command.Execute(t.Context(), root, append([]string{"plan", dir, "--kubeconfig", s.kubeconfig(t)}, flags...))
	return code, out.String()
}

func TestP11PlansHideEncryptedValues(t *testing.T) {
	t.Parallel()
	key := loadtest.NewKey(t)
	files := encryptedApp(t, key, "planted-password-1")
	s := newFixture(t, files)
	s.configure = func(c *Config) { c.Git.Repo, c.Key = gitsync.OwnRepository, key }
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	shown := ada.must(t, words("push CLUSTER main"))
	until(t, running, "2 Pods run", servertest.Converged(2))
	expectPlan := func(wantCode int, flags string, says ...string) {
		t.Helper()
		code, out := s.runPlan(t, files, words(flags)...)
		if shown += out; code != wantCode || slices.ContainsFunc(says, func(text string) bool {
			return !strings.Contains(out, text)
		}) {
			t.Errorf("plan exits with %d, want %d and %q:\n%s", code, wantCode, says, out)
		}
	}
	push := func(says ...string) {
		t.Helper()
		s.commit(t, files)
		shown += ada.must(t, words("push CLUSTER main"), says...)
		until(t, running, "the commit converges", commitConverged(s.head(t), 2))
		recorded, _ := state.Get[*object.RevisionPlan](running.store.View(), state.Key{Name: s.head(t)[:12]})
		shown += string(recorded.Spec.Objects) + string(recorded.Status.Effect)
	}
	expectPlan(0, "", "No changes: 3 objects")

	pods := servertest.UIDs(running.store.View())
	maps.Copy(files, encryptedApp(t, key, "planted-password-1"))
	expectPlan(1, "", "data.password   changes (encrypted)", "planned with placeholders", "2 replaced")
	push()
	if after := servertest.UIDs(running.store.View()); !slices.Equal(pods, after) {
		t.Errorf("P4: encrypting the same values again has replaced the Pods %v with %v", pods, after)
	}
	expectPlan(0, "", "No changes: 3 objects")

	maps.Copy(files, encryptedApp(t, key, "planted2-password"))
	files["web.yaml"] = strings.Replace(files["web.yaml"], "image", "securityContext: {privileged: true}, image", 1)
	const privileged = "web.yaml:4: Deployment default/web: container web is privileged"
	expectPlan(1, "", "data.db   changes (encrypted)", "New privileges", privileged)
	expectPlan(1, "-o json", `"placeholders": true`, `"encrypted": true`, `"privileges": [`)
	push("2 Pods restart", privileged)

	s.commit(t, encryptedApp(t, loadtest.NewKey(t), "planted-password-3"))
	ada.mustFail(t, words("push CLUSTER main"), "but the server's key is for")

	if !strings.Contains(shown, `{"path":"data.db","old":"(hidden)","new":"(hidden)"}`) ||
		!strings.Contains(shown, `"privileges":[{"message":"container web is privileged"`) {
		t.Errorf("the recorded plan lacks the ConfigMap or the privileges:\n%s", shown)
	}
	encoded := base64.StdEncoding.EncodeToString([]byte("plante"))
	if found := regexp.MustCompile("planted|" + encoded + "|encrypted[0-9a-f]{8}").FindString(shown); found != "" {
		t.Errorf("%q is shown:\n%s", found, shown)
	}
}
