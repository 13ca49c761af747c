package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/output"
)

// slowKubernetes is the transport to a Kubernetes cluster that is slow to respond to the first request.
type slowKubernetes struct {
	headerDelay, bodyDelay time.Duration
	err                    error // returned after headerDelay
	paths                  []string
}

func (s *slowKubernetes) RoundTrip(r *http.Request) (*http.Response, error) {
	first := *s
	*s = slowKubernetes{paths: append(s.paths, strings.TrimPrefix(r.URL.Path, "/"))}
	delay := func(d time.Duration) error {
		select {
		case <-time.After(d):
			return first.err
		case <-r.Context().Done():
			return r.Context().Err()
		}
	}
	if err := delay(first.headerDelay); err != nil {
		return nil, err
	}
	body, w := io.Pipe()
	go func() {
		err := delay(first.bodyDelay)
		if err == nil {
			_, err = io.WriteString(w, `{"gitVersion": "v1.32.4"}`)
		}
		w.CloseWithError(err)
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: body, Request: r}, nil
}

func TestClientChecksSlowServer(t *testing.T) {
	const (
		deadline = time.Hour
		foreign  = "is a Kubernetes cluster"
		expired  = "deadline exceeded"
	)
	for name, tc := range map[string]struct {
		server slowKubernetes
		want   string // in the first request's error
	}{
		"slow header":          {slowKubernetes{headerDelay: deadline - time.Second}, foreign},
		"slow body":            {slowKubernetes{bodyDelay: deadline - time.Second}, foreign},
		"header too late":      {slowKubernetes{headerDelay: 2 * deadline}, expired},
		"body too late":        {slowKubernetes{bodyDelay: 2 * deadline}, expired},
		"connection times out": {slowKubernetes{err: os.ErrDeadlineExceeded}, "cannot connect"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &Client{
					httpClient: &http.Client{Transport: &tc.server},
					servers:    []*url.URL{{Scheme: "https", Host: "cluster.invalid"}},
				}
				c.unverified.Store(true)
				for _, want := range []string{tc.want, foreign} {
					ctx, cancel := context.WithTimeout(t.Context(), deadline)
					_, err := c.GetRaw(ctx, Request{Path: "/api/v1/pods"})
					cancel()
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("got error %v, want %q", err, want)
					}
				}
				if want := []string{"version", "version"}; !slices.Equal(tc.server.paths, want) {
					t.Errorf("requested %q, want %q", tc.server.paths, want)
				}
			})
		})
	}
}

func TestCopyCommandExportsNonDefaultPaths(t *testing.T) {
	t.Setenv("MAINSTAY_DATA_DIR", "")
	own := filepath.Join(DefaultDataDir(), "kubeconfig")
	t.Setenv("PATH", t.TempDir()) // no sudo
	got := copyCommand("/srv/ms/kubeconfig")
	if !strings.HasPrefix(got, "mkdir -p "+output.ShellQuote(filepath.Dir(own))+" && su -c 'install -m 600 -o ") ||
		!strings.Contains(got, " && export MAINSTAY_KUBECONFIG="+output.ShellQuote(own)) {
		t.Errorf("from another data directory: %s", got)
	}
	if got := copyCommand("/var/lib/mainstay/kubeconfig"); strings.Contains(got, "export") {
		t.Errorf("from the default data directory, whose copy needs no export: %s", got)
	}
	if got := output.ShellQuote("it's"); got != `'it'\''s'` {
		t.Errorf("quoted: %s", got)
	}
}

func TestHomeKubeconfigIsUsedOnlyWithoutKUBECONFIG(t *testing.T) {
	path := clitest.FileOf(t, "")
	if found, err := homeKubeconfig(path); err != nil || !found.isKubectlConfig {
		t.Errorf("got %+v, %v, want a kubeconfig whose cluster must be checked", found, err)
	}
	t.Setenv("KUBECONFIG", "other")
	if _, err := homeKubeconfig(path); !os.IsNotExist(err) {
		t.Errorf("with $KUBECONFIG: error %v", err)
	}
}

func TestForbiddenCauseOfLegacyServers(t *testing.T) {
	const cannot = `User "grace" cannot list resource "pods" in API group "" `
	for why, want := range map[string]metav1.CauseType{
		cannot + `in the namespace "bank"`:                        cause.MissingNamespacePermission,
		cannot + "at the cluster scope":                           cause.MissingClusterPermission,
		"it needs the right to list servers in the whole cluster": cause.MissingClusterPermission,
		`User "grace" cannot get path "/metrics"`:                 cause.RequestDenied,
	} {
		got := forbiddenCause(metav1.Status{Message: "pods is forbidden: " + why})
		if got.Type != want || got.Message != why {
			t.Errorf("%s: %+v, want %s", why, got, want)
		}
	}
}

func TestForbiddenCausePrefersCodeToMessage(t *testing.T) {
	want := metav1.StatusCause{Type: cause.MissingClusterPermission, Message: "reworded"}
	status := metav1.Status{
		Message: "forbidden: not in the namespace shop",
		Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{want}},
	}
	if got := forbiddenCause(status); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
