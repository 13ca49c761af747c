package docker

import (
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

func TestTakeoverNamesTheContainersThatWouldLoseTheProject(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Namespace, pod.Annotations = "shop", map[string]string{dockeropts.PodOptionKey("project"): "shop"}
	for name, tc := range map[string]struct {
		network, project string // of the other container
		joins            bool
		want             string
	}{
		"own network":      {"backend", "blog", false, "other containers (app) would lose the project on the Docker"},
		"external network": {"backend", "blog", true, "stop Compose"},
		"same project":     {"backend", "shop", false, "stop Compose"},
		"another network":  {"blog_default", "blog", false, "stop Compose"},
		"default bridge":   {"bridge", "blog", false, "stop Compose"},
	} {
		other := container.Summary{
			Names:  []string{"/app"},
			Labels: map[string]string{engine.ComposeProjectLabel: tc.project},
		}
		other.NetworkSettings = &container.NetworkSettingsSummary{
			Networks: map[string]*network.EndpointSettings{tc.network: {}},
		}
		rt := stubEngine(t, newestAPI, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			respondJSON(w, []container.Summary{other})
		}))
		rt.SetAmbassadors(t.Context(), map[ambassador.Key]ambassador.Spec{
			{Namespace: "shop", Service: "db", Network: "backend"}:      {Joins: tc.joins},
			{Namespace: "shop", Service: "web", Network: "bridge"}:      {},
			{Namespace: "blog", Service: "db", Network: "blog_default"}: {},
		})
		got := rt.WarnOfNeighbors(t.Context(), pod, waitForTakeover("stop Compose")).Error()
		if !strings.HasPrefix(got, tc.want) || !strings.HasSuffix(got, "stop Compose") {
			t.Errorf("%s: got %q, want it to begin with %q", name, got, tc.want)
		}
	}
}
