package api_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/api/audit"
	"github.com/mainstay-cluster/mainstay/object"
)

func TestOtherRefusalsDoNotHideThoseOfShellsLogsAndSecrets(t *testing.T) {
	g := guard(t, team()...)
	for range 100 {
		g.call("nobody", "GET /api/v1/nodes", "")
		g.call("nobody", "POST /mainstay/v1/plan", "")
	}
	for _, path := range []string{shopSecrets + "/db", shopPod + "/log", shopPod + "/exec"} {
		for range 100 {
			g.call("nobody", "GET "+path, "")
		}
	}
	if got := g.audited(audit.Refused); len(got) != 4*30 || !slices.Contains(got, "nobody get secrets db") {
		t.Errorf("%d refusals were written, want 30 of each of four topics: %q", len(got), got)
	}
}

func TestTheAuditLogNamesTheOwnerOfAnExpiredToken(t *testing.T) {
	g := guard(t, team()...)
	g.Tokens[0] = func(context.Context, string) (api.Identity, bool, error) {
		return api.Identity{Name: "root"}, false, errors.New("the token has expired")
	}
	code, _ := g.call("old", "GET /api/v1/nodes", "")
	got := g.audited(audit.Refused)
	if code != http.StatusUnauthorized || !slices.Equal(got, []string{"root list nodes"}) {
		t.Errorf("code %d, audited %q", code, got)
	}
}

func TestRefusalsSayWhatToDoInstead(t *testing.T) {
	const token = "POST /api/v1/namespaces/shop/serviceaccounts/default/token"
	const throughGit = "Mainstay is changed through Git: edit the manifests and push"
	g := guard(t, team()...)
	for _, tc := range []struct {
		user, request, command string
		code                   int
		want                   string
	}{
		{"reader", "POST /api/v1/namespaces", "create namespace", 403, throughGit},
		{"nobody", "DELETE " + shopPod, "delete", 403, throughGit},
		{"reader", "POST /api/v1/namespaces/shop/pods", "debug", 405, "--target=CONTAINER"},
		{"nobody", "POST /api/v1/namespaces/shop/pods", "debug", 403, "--target=CONTAINER"},
		{"root", token, "create token", 405, "mainstay user create"},
		{"nobody", token, "create token", 403, "no TokenRequest"},
	} {
		code, body := g.call(tc.user, tc.request, "", "Kubectl-Command", "kubectl "+tc.command)
		if code != tc.code || !strings.Contains(body, tc.want) || strings.Contains(body, "deploy/") {
			t.Errorf("%s as %s: %d %s, want %d and %q", tc.request, tc.user, code, body, tc.code, tc.want)
		}
	}
}

func TestTheCommandInsteadOfImpersonationWorks(t *testing.T) {
	s := serve(t, api.Config{}, shopWith(bindGroup("shop-team", "view", "shop"),
		bindGroup(api.GroupViewers, "system:auth-delegator", ""))...)
	_, advice, _ := s.run("get", "pods", "--as", "ada", "--cache-dir", t.TempDir())
	_, advice, _ = strings.Cut(advice, "echo '")
	review, command, ok := strings.Cut(advice, "' | kubectl ")
	if !ok {
		t.Fatalf("the refusal has no command: %q", advice)
	}
	for namespace, want := range map[string]string{`"shop"`: `"allowed":true`, `"bank"`: `"allowed":false`} {
		kubectl := s.kubectl(strings.Fields(command)...)
		kubectl.Stdin = strings.NewReader(strings.Replace(review, `"shop"`, namespace, 1))
		if out, err := kubectl.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("in %s: %v, %s, want %s", namespace, err, out, want)
		}
	}
}

// bindGroup is like bind for a group.
func bindGroup(group, role, namespace string) object.Object {
	binding := bind("group", role, namespace)
	subjects := []rbacv1.Subject{{Kind: rbacv1.GroupKind, Name: group}}
	switch b := binding.(type) {
	case *rbacv1.RoleBinding:
		b.Subjects = subjects
	case *rbacv1.ClusterRoleBinding:
		b.Subjects = subjects
	}
	return binding
}
