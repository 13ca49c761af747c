package cli

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/audit"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

var graceOnly = []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: "grace"}}

func clusterRoleRef(name string) rbacv1.RoleRef {
	return rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name}
}

func graceIn(namespace, role string) *rbacv1.RoleBinding {
	return &rbacv1.RoleBinding{
		ObjectMeta: clitest.Meta(namespace, role), RoleRef: clusterRoleRef(role),
		Subjects: graceOnly,
	}
}

func graceEverywhere(role string) *rbacv1.ClusterRoleBinding {
	return &rbacv1.ClusterRoleBinding{
		ObjectMeta: clitest.Meta("", role), RoleRef: clusterRoleRef(role),
		Subjects: graceOnly,
	}
}

func reading(name, group string, resources ...string) *rbacv1.ClusterRole {
	rule := rbacv1.PolicyRule{Verbs: []string{"get", "list", "watch"}, APIGroups: []string{group}, Resources: resources}
	return &rbacv1.ClusterRole{ObjectMeta: clitest.Meta("", name), Rules: []rbacv1.PolicyRule{rule}}
}

// startAsGrace starts a converged cluster with the namespaces shop and bank. Its kubeconfig has Grace's token.
func startAsGrace(t *testing.T, permissions ...object.Object) *testCluster {
	t.Helper()
	return startAsGraceAt(t, commit1, permissions...)
}

// startAsGraceAt is like startAsGrace, with the branch at head.
func startAsGraceAt(t *testing.T, head string, permissions ...object.Object) *testCluster {
	t.Helper()
	authenticate := func(_ context.Context, token string) (auth.Identity, bool, error) {
		if token != "grace-token" {
			return auth.Identity{}, false, errors.New("the token has been revoked")
		}
		return auth.Identity{Name: "grace"}, true, nil
	}
	auditDir := t.TempDir()
	change := func(cfg *apiserver.Config) {
		cfg.Audit = audit.New(auditDir, slog.New(slog.DiscardHandler))
		cfg.Tokens = []auth.TokenAuthenticator{authenticate}
		cfg.Usage = &usage.Table{}
	}
	cluster := clitest.ClusterAt(head, commit1[:12])
	cluster.Status.Level = object.Level
	n1 := clitest.Node("n1")
	n1.Annotations = map[string]string{agentproxy.AddressAnnotation: "127.0.0.1:1"} // c.agent responds instead
	objects := []object.Object{
		cluster, clitest.Revision(commit1, 1, object.RevisionConverged),
		&corev1.Namespace{ObjectMeta: clitest.Meta("", "shop")},
		n1, clitest.ReadyPod("shop", "cart"), clitest.ReadyPod("bank", "vault"),
	}
	c := startWith(t, change, append(objects, permissions...)...)
	c.logLines = "hello\n"
	c.refusals = filepath.Join(auditDir, "refused.jsonl")
	c.editKubeconfig(t, testToken, "grace-token")
	return c
}

func (c *testCluster) editKubeconfig(t *testing.T, old, replacement string) {
	t.Helper()
	text, err := os.ReadFile(c.kubeconfig)
	if err == nil {
		err = os.WriteFile(c.kubeconfig, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// says checks a command's exit code and that it prints all of want, but never the name of the Pod in bank.
func (c *testCluster) says(t *testing.T, command string, code int, want ...string) {
	t.Helper()
	got := c.run(t, strings.Fields(command)...)
	all := got.out + got.err
	for _, text := range want {
		if got.code != code || !strings.Contains(all, text) || strings.Contains(all, "vault") {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", command, got.code, code, text, all)
		}
	}
}

func TestCommandsShowOneNamespaceAndNameMissingPermissions(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"))
	c.says(t, "get pods -n shop", command.ExitOK, "cart")
	c.says(t, "get services -n shop", command.ExitOK, "No resources found in shop namespace.")
	c.says(t, "events -n shop", command.ExitOK, "No events in shop namespace.")
	c.says(t, "get pods -n bank", command.ExitError, `cannot list resource "pods"`, `"bank"`, "ask for a RoleBinding")
	c.says(t, "get pods -A", command.ExitError, "needs a ClusterRoleBinding")
	c.says(t, "describe pod cart -n shop", command.ExitOK, "cart", "Events:")
	c.says(t, "logs cart -n shop", command.ExitOK, "hello")
	c.says(t, "top nodes", command.ExitError, `cannot list resource "nodes"`)
	c.says(t, "status -n shop", command.ExitOK, "✓ Namespace shop: all workloads are ready",
		"Pods outside namespace shop, clusters, hosts, nodes, persistentvolumes, revisions, servers.")
	c.says(t, "status -n shop -o json", command.ExitOK, `"converged": false`, `"namespace": "shop"`)
	c.says(t, "status", command.ExitError, `in the namespace "default"`, "with -n")
	c.says(t, "backup list -n shop", command.ExitOK, "No backups found", "backups outside namespace shop")
	c.says(t, "backup list bank/data", command.ExitError, "you lack permission to list the backups of bank/data")
	c.says(t, "history", command.ExitError, "permission to see the cluster's commits", "revisions and clusters")
	c.says(t, "wait --commit "+commit1, command.ExitError, "you do not have permission to see the cluster's commits")
}

func TestHintsAndDetailsNeedNoExtraPermissions(t *testing.T) {
	c := startAsGrace(t, reading("pods", "", "pods", "services"), graceIn("shop", "pods"),
		reading("events", "", "events"), graceIn("bank", "events"),
		reading("nodes", "", "nodes"), graceEverywhere("nodes"))
	c.says(t, "get services -n shop", command.ExitOK, "No resources found in shop namespace.")
	c.says(t, "events -n bank", command.ExitOK, "No events in bank namespace.")
	c.says(t, "describe pod cart -n shop", command.ExitOK, "(hidden) you cannot list events in namespace shop")
	c.says(t, "describe node n1", command.ExitOK, "(hidden) you cannot list pods in the whole cluster")
	c.says(t, "get nodes", command.ExitOK, "n1")
}

func TestStatusOfANamespaceFailsWhileAWorkloadIsNotReady(t *testing.T) {
	c := startAsGrace(t, graceIn("default", "view"), clitest.Deployment("web", 2, 1))
	c.says(t, "status", command.ExitNegative, "● Namespace default: 1 workload not ready", "web")
}

func TestRevisionPermissionIsEnoughToFollowCommits(t *testing.T) {
	commits := reading("commits", "mainstay.dev", "revisions", "clusters")
	c := startAsGrace(t, graceIn("shop", "view"), commits, graceEverywhere("commits"))
	c.says(t, "history", command.ExitOK, "Change 11")
	c.says(t, "wait --commit "+commit1, command.ExitOK, "converged")
	c.says(t, "status -n shop", command.ExitOK, "✓ Converged", "Active", "Pods outside namespace shop")
}

func TestRejectedTokenIsExplainedByServer(t *testing.T) {
	c := startAsGrace(t)
	c.editKubeconfig(t, "grace-token", "old-token")
	c.says(t, "get pods", command.ExitError, "does not accept the credentials", "the token has been revoked")
}

func TestCredentialPluginProvidesToken(t *testing.T) {
	const version = "client.authentication.k8s.io/v1"
	const credential = `{"apiVersion": "` + version + `", "kind": "ExecCredential", "status": {"token": "grace-token"}}`
	c := startAsGrace(t, graceIn("shop", "view"))
	c.editKubeconfig(t, `token: "grace-token"`,
		"exec: {apiVersion: "+version+", interactiveMode: Never, command: echo, args: ['"+credential+"']}")
	c.says(t, "get pods -n shop", command.ExitOK, "cart")
	c.editKubeconfig(t, "command: echo", `command: "false"`)
	c.says(t, "get pods -n shop", command.ExitError, "the credential plugin in", "exit code 1")
}

func TestAuditLogRecordsOnlyDenialsOfRequestedReads(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"), reading("nodes", "", "nodes"), graceEverywhere("nodes"),
		reading("pods", "", "pods"), graceIn("empty", "pods"))
	c.says(t, "status -n shop", command.ExitOK, "all workloads are ready")
	c.says(t, "get services -n shop", command.ExitOK, "No resources found")
	c.says(t, "get pods -n empty", command.ExitOK, "No resources found")
	c.says(t, "events -n shop", command.ExitOK, "No events")
	c.says(t, "describe pod cart -n shop", command.ExitOK, "cart")
	c.says(t, "describe node n1", command.ExitOK, "(hidden)")
	c.says(t, "get nodes", command.ExitOK, "n1")
	c.says(t, "get secrets -n shop", command.ExitError, "cannot list")
	if got := mustRead(t, c.refusals); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"secrets"`) {
		t.Errorf("want only the refusal of Secrets:\n%s", got)
	}
}

func TestHiddenProblemsAreCountedAndExplained(t *testing.T) {
	for phase, want := range map[string]string{
		object.RevisionRejected: "1 problem that you lack permission to see: run `mainstay lint` in the repository",
		object.RevisionHeld:     "1 deletion that you lack permission to see",
	} {
		head := clitest.Revision(commit2, 2, phase)
		head.Status.Problems, head.Status.ProblemsTotal = []object.Problem{{Object: "Pod bank/vault"}}, 1
		commits := reading("commits", "mainstay.dev", "revisions", "clusters")
		c := startAsGraceAt(t, commit2, graceIn("shop", "view"), commits, graceEverywhere("commits"), head)
		c.says(t, "wait --commit "+commit2, command.ExitNegative, want)
		c.says(t, "status -n shop", command.ExitNegative, want)
		c.says(t, "describe revision "+head.Name, command.ExitOK, want)
	}
}

func TestPlanNamesItsPermissionAndAlternatives(t *testing.T) {
	c := startAsGrace(t, graceIn("shop", "view"))
	c.says(t, "plan "+t.TempDir(), command.ExitError, "plan requires permission to list everything", "`kubectl diff`")
}
