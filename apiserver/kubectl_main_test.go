//go:build integration

package apiserver_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	kubectl "k8s.io/kubectl/pkg/cmd"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// asKubectl is the environment variable that turns the test binary into kubectl, at the version in go.mod, so that
// kubectl need not be installed.
const asKubectl = "MAINSTAY_TEST_AS_KUBECTL"

func TestMain(m *testing.M) {
	load.ServeChild()
	if os.Getenv(asKubectl) == "" {
		os.Exit(m.Run())
	}
	if err := kubectl.NewDefaultKubectlCommand().Execute(); err != nil {
		os.Exit(1)
	}
}

// kubectl returns a command that runs the real kubectl against the server. It is killed when the test ends.
func (s *server) kubectl(args ...string) *exec.Cmd {
	s.t.Helper()
	home := s.t.TempDir()
	config := filepath.Join(home, "config")
	type object = map[string]any
	cluster := object{"server": s.http.URL, "certificate-authority-data": s.ca()}
	raw, err := yaml.Marshal(object{
		"apiVersion":      "v1",
		"kind":            "Config",
		"clusters":        []any{object{"name": "test", "cluster": cluster}},
		"users":           []any{object{"name": "test", "user": object{"token": "viewer"}}},
		"contexts":        []any{object{"name": "test", "context": object{"cluster": "test", "user": "test"}}},
		"current-context": "test",
	})
	if err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(config, raw, 0o600); err != nil {
		s.t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		s.t.Fatal(err)
	}
	if installed := os.Getenv("MAINSTAY_TEST_KUBECTL"); installed != "" {
		self = installed
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = append(os.Environ(),
		asKubectl+"=1",
		"KUBECONFIG="+config,
		"HOME="+home,
		"TZ=UTC",
		"GORACE=atexit_sleep_ms=0", // otherwise the race detector sleeps for a second at the end of each kubectl
	)
	return cmd
}

// runKubectl runs kubectl and waits for it to exit.
func (s *server) runKubectl(args ...string) (stdout, stderr string, err error) {
	s.t.Helper()
	cmd := s.kubectl(args...)
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	err = cmd.Run()
	return out.String(), errs.String(), err
}

// mustKubectl is like runKubectl, but fails the test if the command fails.
func (s *server) mustKubectl(args ...string) string {
	s.t.Helper()
	stdout, stderr, err := s.runKubectl(args...)
	if err != nil {
		s.t.Fatalf("kubectl %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}
