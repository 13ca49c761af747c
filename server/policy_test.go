package server

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/writes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const webWithHostPID = web + "      hostPID: true\n"

// imagePolicy returns a policy that objects to an image, in Pods and in debug containers.
func imagePolicy(name, image, action string) string {
	return strings.NewReplacer("NAME", name, "IMAGE", image, "ACTION", action).Replace(`---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: NAME}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: ["*"], resources: [pods, pods/ephemeralcontainers]}
  validations:
  - expression: "(object.spec.containers + object.spec.?ephemeralContainers.orValue([])).all(c, c.image != 'IMAGE')"
    message: not IMAGE
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: NAME}
spec: {policyName: NAME, validationActions: [ACTION]}
`)
}

func TestPoliciesHoldForPlansDryRunsAndDebugContainers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	policies := imagePolicy("deny", "banned", "Deny") + imagePolicy("warn", "old", "Warn")
	if err := os.WriteFile(filepath.Join(dir, "p.yaml"), []byte(policies), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newFixture(t, map[string]string{"web.yaml": web})
	s.configure = func(c *Config) { c.Minimum = load.MinimumFlags{PodSecurity: "baseline", Policies: dir} }
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	s.commit(t, map[string]string{"policy.yaml": imagePolicy("git", "unwanted", "Deny")})
	until(t, running, "the policy is active", func(r state.Reader) bool {
		return revisionOf(r, s.head(t)).Status.Phase == object.RevisionConverged
	})
	eventually(t, "the server is not ready", func() bool { return running.ready() == nil })
	api, view := running.apiConfig(nil), running.store.View()
	pod := slices.Collect(state.List[*corev1.Pod](view, ""))[0]

	for image, want := range map[string]string{
		"fine":       "",
		"banned":     "denied: fails server policy deny: not banned",
		"old":        "warned: fails server policy warn: not old",
		"unwanted":   "denied: fails policy git: not unwanted",
		"privileged": "denied: must be false: the servers enforce Pod Security level baseline",
	} {
		expect := func(what string, denials, warnings []string, err error) {
			got := ""
			if len(denials) > 0 {
				got = "denied: " + strings.Join(denials, "\n")
			} else if len(warnings) > 0 {
				got = "warned: " + strings.Join(warnings, "\n")
			}
			outcome, message, _ := strings.Cut(want, ": ")
			if err != nil || (got == "") != (want == "") || !strings.HasPrefix(got, outcome) ||
				!strings.Contains(got, message) {
				t.Errorf("%s with image %s: %q, %v; want %q", what, image, got, err, want)
			}
		}
		var debug corev1.EphemeralContainer
		debug.Name, debug.Image = "debug", image
		container := `{"name": "app", "image": "` + image + `"`
		if image == "privileged" {
			debug.SecurityContext = &corev1.SecurityContext{Privileged: new(true)}
			container += `, "securityContext": {"privileged": true}`
		}
		manifest := []byte(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, ` +
			`"spec": {"containers": [` + container + `}]}}`)

		denials, warnings, err := api.AdmitDebug(t.Context(), auth.Identity{Name: "ada"}, pod, debug)
		expect("a debug container", denials, warnings, err)

		result, err := api.DryRun(t.Context(), writes.DryRunRequest{
			View:       view,
			Kind:       object.KindFor[*corev1.Pod](),
			Key:        state.Key{Namespace: "default", Name: "x"},
			Manifest:   manifest,
			MayReadAll: true,
			MayList:    func(object.Kind, string) bool { return true },
		})
		expect("a dry run", messagesOf(result.Problems), result.Warnings, err)

		files := map[string][]byte{"x.json": manifest, "policy.yaml": []byte(imagePolicy("git", "unwanted", "Deny"))}
		report, err := api.Plan(t.Context(), apiserver.PlanRequest{Files: files})
		if err != nil {
			t.Fatal(err)
		}
		expect("a plan", messagesOf(report.(effect.Report).Problems), messagesOf(report.(effect.Report).Notes), nil)
	}
}

func messagesOf(problems []object.Problem) (messages []string) {
	for _, p := range problems {
		messages = append(messages, p.Message)
	}
	return messages
}

func TestNewMinimumStopsNoPod(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": webWithHostPID})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	restart := func(prepare func() error) {
		t.Helper()
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if err := prepare(); err != nil {
			t.Fatal(err)
		}
		running, stop = s.startUp(t)
	}
	s.configure = func(c *Config) { c.Minimum.PodSecurity = "baseline" }
	restart(func() error { return nil })
	until(t, running, "the violation is recorded", func(r state.Reader) bool {
		return len(revisionOf(r, s.head(t)).Violations()) > 0 && servertest.Converged(3)(r)
	})

	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	restart(func() error { return os.RemoveAll(s.data) })
	until(t, running, "the rebuilt server rejects the commit", func(r state.Reader) bool {
		return revisionOf(r, s.head(t)).Status.Phase == object.RevisionRejected && state.Len[*corev1.Pod](r) == 3
	})
	restart(func() error {
		s.configure = func(c *Config) { c.Minimum.PodSecurity, c.Minimum.Exempt = "baseline", []string{"default"} }
		return nil
	})
	until(t, running, "the commit is active", servertest.Converged(3))
	after := servertest.UIDs(running.store.View())
	if !slices.Equal(before, after) || len(s.containerCalls()) != calls {
		t.Errorf("Pods %q run, want %q; calls: %v", after, before, s.containerCalls()[calls:])
	}
}
