//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// openClass is a StorageClass whose volumes are plain directories, of any size.
const openClass = `---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: open}
provisioner: local.mainstay.dev
parameters: {size: open}
volumeBindingMode: WaitForFirstConsumer
`

// BenchmarkPostgres compares PostgreSQL's transactions per second in a Pod with the same container on a host directory.
// open-of-docker is the ratio for a volume without a size limit, sized-of-docker for one with an enforced size. pgbench
// connects from within each container's network, so that only the disk differs.
func BenchmarkPostgres(b *testing.B) {
	sized := strings.ReplaceAll(database, "db", "sized")
	sized = strings.Replace(sized, databasePort, "30433", 1)
	open := strings.ReplaceAll(database, "db", "open")
	open = strings.Replace(open, "accessModes", "storageClassName: open\n      accessModes", 1)
	c := newCluster(b, evictSoon())
	c.host.PostgresImage(b, "postgres:15")
	c.up(b)
	c.converge(b, c.commit(b, "databases", map[string]string{"open.yaml": open + openClass, "sized.yaml": sized}))
	pids := map[string]int{"docker": c.dockerRunPostgres(b)}
	for name, found := range c.containers(b) {
		if rest, ok := strings.CutPrefix(name, "ms_app_"); ok {
			pids[strings.SplitN(rest, "-", 2)[0]] = found.Pid
		}
	}
	variants := []string{"docker", "open", "sized"}
	for _, name := range variants {
		eventually(b, name+" accepts the pgbench schema", func() error {
			_, err := c.pgbench(b, pids[name], "-i", "-q", "-s", "10")
			return err
		})
	}
	tps := map[string]float64{}
	for round := 0; b.Loop(); round++ {
		for i := range variants {
			name := variants[(round+i)%len(variants)]
			out, err := c.pgbench(b, pids[name], "-c", "4", "-T", "20")
			if err != nil {
				b.Fatal(err)
			}
			got, err := strconv.ParseFloat(transactions.FindStringSubmatch(out)[1], 64)
			if err != nil {
				b.Fatal(err)
			}
			tps[name] += got
		}
	}
	b.ReportMetric(tps["open"]/tps["docker"], "open-of-docker")
	b.ReportMetric(tps["sized"]/tps["docker"], "sized-of-docker")
	b.ReportMetric(tps["docker"]/float64(b.N), "docker-tps")
	b.ReportMetric(0, "ns/op")
}

var transactions = regexp.MustCompile(`tps = ([0-9.]+)`)

// pgbench runs this machine's pgbench in the network namespace of a process.
func (c *cluster) pgbench(b *testing.B, pid int, args ...string) (string, error) {
	b.Helper()
	program := testhost.PostgresProgram(b, "pgbench")
	network := fmt.Sprintf("--net=/proc/%d/ns/net", pid)
	args = append([]string{network, program, "-h", "127.0.0.1", "-U", "postgres"}, args...)
	return c.run("nsenter", append(args, "postgres")...)
}

// dockerRunPostgres does what `docker run -v DIRECTORY:/var/lib/postgresql/data postgres:15` does. It returns the
// container's PID.
func (c *cluster) dockerRunPostgres(b *testing.B) int {
	b.Helper()
	dir := filepath.Join(c.host.Dir, "postgres")
	if err := os.Mkdir(dir, 0o700); err != nil {
		b.Fatal(err)
	}
	if err := os.Chown(dir, 999, 999); err != nil {
		b.Fatal(err)
	}
	var created struct {
		ID string `json:"Id"`
	}
	c.host.API(b, "POST", "/containers/create?name=postgres", map[string]any{
		"Image":      "postgres:15",
		"User":       "999:999",
		"HostConfig": map[string]any{"Binds": []string{dir + ":/var/lib/postgresql/data"}},
	}, &created)
	c.host.API(b, "POST", "/containers/"+created.ID+"/start", nil, nil)
	var inspect struct{ State struct{ Pid int } }
	c.host.API(b, "GET", "/containers/"+created.ID+"/json", nil, &inspect)
	return inspect.State.Pid
}
