//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// The day of TestP18TeamsDay, but the team pushes only source code. There is no registry.
func TestP18TeamsDayFromSource(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3, map[string]string{"mainstay.yaml": rollsBack, "README.md": "The shop"})
	var nodes []*cluster
	for _, m := range f.nodes {
		nodes = append(nodes, m.cluster)
	}
	d := prepareDay(t, "compose.yaml", f.cluster, nodes)
	d.begin(t)
	d.run(t)

	running := d.migrations
	d.mustFail(t, d.release(t, 11), "shop/app/Dockerfile:6", "the code does not compile")
	d.migrations = running
	d.check(t, 10)

	commit := d.release(t, 12)
	builder := f.awaitBuilder(t, nil)
	builder.kill(t)
	f.awaitBuilder(t, builder)
	f.startAgent(t, builder)
	d.converge(t, commit)
	d.check(t, 12)

	commit = d.release(t, 13)
	f.awaitBuilder(t, nil)
	f.kill(t)
	f.startServer(t)
	d.converge(t, commit)
	d.check(t, 13)
}

// compileStep makes the scripts executable. It also fails or takes long in the releases that ask for that.
const compileStep = `RUN chmod -R +x /app
RUN . /app/release; [ "$FAULT" != build ] || { echo "the code does" "not compile"; exit 1; }
RUN . /app/release; [ "$FAULT" != slow-build ] || sleep 20
`

// sourceOf returns the files of a release that the cluster builds.
func (d *day) sourceOf(t *testing.T, number int) map[string]string {
	template, err := os.ReadFile("testdata/day/" + d.file)
	check(t, err)
	building := strings.NewReplacer("image: IMAGE", "build: app", "  pull_policy: always\n", "", "NUMBER", "source")
	files := map[string]string{"shop/" + d.file: building.Replace(string(template))}
	for name, content := range daySource(t, number) {
		files["shop/app/"+name] = content
	}
	files["shop/app/Dockerfile"] += compileStep
	return files
}

// build is a Build as `get` prints it.
type build struct {
	Spec   struct{ Node string }
	Status struct{ Phase string }
}

func (c *cluster) builds() ([]build, error) {
	out, err := c.try("get", "builds", "-A", "-o", "json")
	var list struct{ Items []build }
	if err == nil {
		err = json.Unmarshal([]byte(out), &list)
	}
	return list.Items, err
}

// awaitBuilder waits until a build runs on another node than not, and returns that node.
func (f *fleet) awaitBuilder(t *testing.T, not *fleetNode) (builder *fleetNode) {
	t.Helper()
	eventually(t, "a build runs", func() error {
		builds, err := f.builds()
		for _, builder = range f.except(not) {
			runsThere := func(b build) bool { return b.Status.Phase == "Running" && b.Spec.Node == builder.name }
			if slices.ContainsFunc(builds, runsThere) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the builds are %+v", builds))
	})
	return builder
}
