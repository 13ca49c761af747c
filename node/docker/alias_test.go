package docker

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// aliasedContainer returns a runtime whose engine has one container of a Compose service, with the name db.
func aliasedContainer(t *testing.T) (*Runtime, *container.InspectResponse, *corev1.Container) {
	c := &container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{ID: "1", Name: "/db"}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containers/1/json", func(w http.ResponseWriter, _ *http.Request) { respondJSON(w, c) })
	mux.HandleFunc("POST /containers/1/rename", func(_ http.ResponseWriter, r *http.Request) {
		c.Name = "/" + r.URL.Query().Get("name")
	})
	r := stubEngine(t, newestAPI, mux)
	p := pod("p")
	spec := &p.Spec.Containers[0]
	spec.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
	labels, err := r.engine.ContainerLabels(p, spec.Name, 2)
	check(t, err)
	labels[engine.ComposeProjectLabel] = "shop" + engine.ProjectSuffix
	c.Config = &container.Config{Labels: labels}
	c.HostConfig = &container.HostConfig{Resources: engine.DockerResources(spec.Resources)}
	c.State = &container.State{Status: container.StateRunning, StartedAt: "2030-01-01T00:00:00Z"}
	return r, c, spec
}

// P17: otherwise the container would seem older than its restarted sandbox, and would get its old limit back.
func TestAliasedContainerIsRecognizedWithoutItsFile(t *testing.T) {
	r, c, spec := aliasedContainer(t)
	c.HostConfig.Memory, c.HostConfig.MemorySwap = 128<<20, 128<<20
	inspected, err := r.engine.Inspect(t.Context(), "1")
	check(t, err)
	d := describeContainer(inspected)
	describeLimits(&d, &inspected, spec)
	if d.Attempt != 2 || !d.Created.Equal(d.Started) || d.Drifted || d.Resources.Limits.Memory().String() != "128Mi" {
		t.Errorf("the container is %+v", d)
	}
}

func TestRestartKeepsAliasUnlessItsFileCannotBeWritten(t *testing.T) {
	r, c, _ := aliasedContainer(t)
	for attempt, keepsAlias := range []bool{true, false} {
		check(t, r.engine.RecordRestart(t.Context(), c, engine.Restart{Attempt: 5 + attempt, At: time.Now()}))
		inspected, err := r.engine.Inspect(t.Context(), "1")
		check(t, err)
		if got := describeContainer(inspected).Attempt; got != 5+attempt || (c.Name == "/db") != keepsAlias {
			t.Errorf("restart %d is recorded as %d, and the name is %s", 5+attempt, got, c.Name)
		}
		check(t, os.RemoveAll(r.engine.Names.Dir))
		check(t, os.WriteFile(r.engine.Names.Dir, nil, 0o600)) // no directory can be created there
	}
}

// P12: a container that only has our labels is somebody else's, whatever its name.
func TestSlowlyCreatedContainerStaysOursWithAnAlias(t *testing.T) {
	r, c, _ := aliasedContainer(t)
	isOurs := func(delay time.Duration, network string) bool {
		listed := container.Summary{ID: c.ID, Names: []string{c.Name}, Labels: c.Config.Labels}
		listed.Created, listed.HostConfig.NetworkMode = time.Now().Add(delay).Unix(), network
		return !r.engine.HasInheritedLabels(listed)
	}
	const slow = 2 * engine.MaxCreationDelay
	if !isOurs(slow, "container:2") || isOurs(slow, "bridge") || isOurs(time.Hour, "container:2") {
		t.Error("without a file, only a container that was created in time and in a sandbox is ours")
	}
	check(t, r.SetAlias(t.Context(), c.ID, "db"))
	if !isOurs(time.Hour, "container:2") {
		t.Error("a container with a file is not ours")
	}
}
