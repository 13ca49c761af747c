package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestOpenPrintsALinkAndTheFingerprint(t *testing.T) {
	c := startCluster(t)
	var out, errOut strings.Builder
	args := []string{"open", "--no-browser", "--kubeconfig", c.kubeconfig}
	code := command.Execute(t.Context(), testRoot(&out, &errOut), args)
	link := regexp.MustCompile(`^https://127.0.0.1:\d+/ui/#link=\w{26}\n$`)
	if code != command.ExitOK || !link.MatchString(out.String()) {
		t.Errorf("exit code %d, output %q", code, &out)
	}
	if !regexp.MustCompile(`(?s)signs you in as ada.*\n  [0-9a-f]{64}\n`).MatchString(errOut.String()) {
		t.Errorf("the explanation is %q", &errOut)
	}
}

func TestOpenLocalProxiesOnlyUI(t *testing.T) {
	c := startCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer out.Close()
		args := []string{"open", "--local", "--no-browser", "--kubeconfig", c.kubeconfig}
		command.Execute(ctx, testRoot(out, io.Discard), args)
	}()
	defer func() {
		cancel()
		<-done
	}()
	line, _ := bufio.NewReader(printed).ReadString('\n')
	origin, secret, ok := strings.Cut(strings.TrimSpace(line), "/ui/#link=")
	if !ok {
		t.Fatalf("it printed %q", line)
	}
	for path, want := range map[string]int{
		"/ui/session":            http.StatusOK,
		"/mainstay/v1/page-link": http.StatusNotFound,
	} {
		resp, err := http.Post(origin+path, "application/json", strings.NewReader(fmt.Sprintf(`{"link":%q}`, secret)))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("POST %s: %s, want %d", path, resp.Status, want)
		}
	}
}

func TestOpenUsesPublicURLIfRoutersServeIt(t *testing.T) {
	const direct = `^https://127.0.0.1:\d+/ui/#link=\w{26}\n$`
	for _, tc := range []struct {
		level      int
		flag, want string
	}{
		{object.HealthLevel, "--no-browser", `^https://ops.example.com/ui/#link=\w{26}\n$`},
		{object.HealthLevel, "--direct", direct},
		{object.HealthLevel - 1, "--no-browser", direct},
	} {
		cluster := &object.Cluster{Status: object.ClusterStatus{Level: tc.level}}
		cluster.Name = "demo"
		setURL := func(cfg *apiserver.Config) { cfg.SignIn.PublicURL = "https://ops.example.com/ui/" }
		var out, errOut strings.Builder
		args := []string{"open", "--no-browser", tc.flag, "--kubeconfig", startWith(t, setURL, cluster).kubeconfig}
		code := command.Execute(t.Context(), testRoot(&out, &errOut), args)
		warns := strings.Contains(errOut.String(), "--ui-url needs storage format level 6")
		if code != command.ExitOK || !regexp.MustCompile(tc.want).MatchString(out.String()) ||
			warns != (tc.level < object.HealthLevel) {
			t.Errorf("%+v: exit code %d, output %q, %q", tc, code, &out, &errOut)
		}
	}
}
