package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestDeniedSessionPrintsBindingThatAllowsIt(t *testing.T) {
	for _, id := range []auth.Identity{
		{Name: "viewer", Groups: []string{auth.GroupViewers}},
		{Name: `Zoë "x"}, {kind: Group, name: all # \`},
		{Name: "system:serviceaccount:default:default"},
	} {
		pod := clitest.EchoPod()
		agent := startAgent(t, pod)
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		node.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
		home := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
		home.Status.Level = object.Level
		c := startWith(t, func(cfg *apiserver.Config) {
			cfg.Agents = agent
			cfg.Tokens = []auth.TokenAuthenticator{
				func(context.Context, string) (auth.Identity, bool, error) { return id, true, nil },
			}
		}, home, pod.DeepCopy(), node)
		text, _ := os.ReadFile(c.kubeconfig)
		kubeconfig := filepath.Join(t.TempDir(), "config")
		writeFile(t, kubeconfig, strings.ReplaceAll(string(text), testToken, "other"))
		exec := []string{"exec", "--kubeconfig", kubeconfig, "web", "--", "sh", "-c", "echo hi"}

		denied := run(t, exec...)
		_, manifests, _ := strings.Cut(denied.err, "\n---\n")
		tree := load.Files(map[string][]byte{"exec.yaml": []byte(manifests)}, "")
		set, problems, err := new(load.Loader).Load(t.Context(), tree)
		if err != nil || len(problems) > 0 || len(set.Objects) != 2 {
			t.Fatalf("%v, %v in:\n%s", err, problems, denied.err)
		}
		statetest.Put(t, c.store, set.Objects[0].Object, set.Objects[1].Object)
		if got := run(t, exec...); got.code != 0 || got.out != "hi\n" {
			t.Errorf("%+v with:\n%s", got, manifests)
		}
		if got := run(t, "port-forward", "--kubeconfig", kubeconfig, "web", ":echo"); got.code != command.ExitError {
			t.Errorf("the role also allows port-forward: %+v", got)
		}
	}
}
