package cli

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/unixsock"
)

func TestSessionsOnServerNeedNeitherRoleNorQuorum(t *testing.T) {
	pod := clitest.EchoPod()
	agent := startAgent(t, pod)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	home := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	var tokens auth.LocalTokens
	var quorumLost atomic.Bool
	c := startWith(t, func(cfg *apiserver.Config) {
		cfg.Agents = agent
		cfg.Tokens = []auth.TokenAuthenticator{tokens.Authenticate}
		cfg.ReadIndex = func(context.Context) error {
			if quorumLost.Load() {
				return errors.New("no known leader")
			}
			return nil
		}
	}, home, pod.DeepCopy(), node)
	exec := []string{"exec", "--kubeconfig", c.kubeconfig, "web", "--", "sh", "-c", "echo hi"}
	if got := run(t, exec...); got.code != command.ExitError || !strings.Contains(got.err, "kind: RoleBinding") {
		t.Errorf("without an admin socket: %+v", got)
	}

	listener, err := unixsock.Listen(filepath.Join(filepath.Dir(c.kubeconfig), "admin.sock"))
	if err != nil {
		t.Fatal(err)
	}
	issue := func(w http.ResponseWriter, _ *http.Request) {
		token, _ := tokens.Issue("mainstay:root@s1")
		_ = json.NewEncoder(w).Encode(token)
	}
	admin := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(issue)}}
	admin.Start()
	defer admin.Close()
	quorumLost.Store(true)
	if got := run(t, exec...); got.code != 0 || got.out != "hi\n" {
		t.Errorf("with an admin socket: %+v", got)
	}

	// Only the agent knows that the port is closed. Its answer also ends the command.
	line, end := c.start(t, "port-forward --address=127.0.0.1 web :81")
	if line == "" {
		t.Fatalf("port-forward: %+v", end())
	}
	conn, err := net.Dial("tcp", strings.Fields(line)[2])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expectFailure(t, end(), "nothing listens on port 81")
}
