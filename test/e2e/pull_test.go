//go:build integration

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// missingImage is an image that cannot be pulled: no registry listens there.
const missingImage = "127.0.0.1:1/none:1"

// P6: no healthy container is stopped before its replacement's image is on the node, even if the strategy allows it.
func TestMissingImageStopsNoContainer(t *testing.T) {
	t.Parallel()
	strategies := map[string]string{
		"recreate.yaml": "{type: Recreate}",
		"inplace.yaml":  "{type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}",
	}
	running := func(image string) map[string]string {
		files := map[string]string{}
		for file, strategy := range strategies {
			name := strings.TrimSuffix(file, ".yaml")
			withStrategy := "  replicas: 1\n  strategy: " + strategy + "\n"
			files[file] = strings.Replace(deployment(name, image, 1), "  replicas: 1\n", withStrategy, 1)
		}
		files["lone.yaml"] = barePod("lone", image)
		return files
	}
	c := newCluster(t, running("hello:1.0"))
	c.up(t)
	c.converge(t, c.head(t))
	before := c.containers(t)

	c.commit(t, "an image that does not exist", running(missingImage))
	for _, name := range []string{"recreate", "inplace"} {
		eventually(t, name+" reports the missing image", func() error {
			out, err := c.try("get", "deployment", name, "-o", "json")
			return errors.Join(err, findLine(out, `"message"`, missingImage, "node n1", "refused"))
		})
	}
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("P6: containers were touched:\n%s", diff)
	}

	only := running("hello:1.0")
	only["lone.yaml"] = running(missingImage)["lone.yaml"]
	c.commit(t, "only the bare Pod waits", only)
	eventually(t, "the revision reports the bare Pod's missing image", func() error {
		out, err := c.try("get", "revisions", "-o", "json")
		return errors.Join(err, findLine(out, "Pod default/lone", missingImage))
	})
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("P6: containers were touched:\n%s", diff)
	}

	c.converge(t, c.commit(t, "an image that exists", running("hello:2.0")))
	for _, p := range c.pods(t) {
		if !p.Deleted && p.Image != "hello:2.0" {
			t.Errorf("%s runs %s, want hello:2.0", p.Name, p.Image)
		}
	}
}
