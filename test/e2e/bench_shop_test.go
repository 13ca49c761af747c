//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const (
	// composeShop is the directory of the project that Compose runs. Mainstay ignores it.
	composeShop = "theirs"
	// shopVisitInterval is that of one visitor. Each request opens a connection to the database.
	shopVisitInterval = 200 * time.Millisecond

	fillShop = `create table filler as select i, 0 as n, repeat(md5(i::text), 30) as text
		from generate_series(1, 2000000) as i; alter table filler add primary key (i); analyze filler`
	// touchShop changes one row in every 10 MB.
	touchShop = `update filler set n = n + 1 where i in (select generate_series(1, 2000000, 10000))`
)

// BenchmarkShop changes a line of examples/shop, which has a migration, a worker, PostgreSQL and backups. It measures
// the time until the new code responds, and until the command returns: for `docker compose up --build --wait`, and for
// a commit with `mainstay wait`, in turns on one engine.
func BenchmarkShop(b *testing.B) {
	testhost.ChooseCurrentEngine(b) // Compose needs Docker 25 for start_interval
	b.Run("empty", func(b *testing.B) { benchmarkShop(b, "", "") })
	b.Run("2GB", func(b *testing.B) { benchmarkShop(b, fillShop, touchShop) })
}

// shopFiles returns examples/shop in dir. Its page names a release.
func shopFiles(b *testing.B, dir string, release int) map[string]string {
	files := map[string]string{dir + "/.env": "POSTGRES_PASSWORD=benchmark\nSITE_HOST=blog.test\n"}
	names := []string{"Dockerfile", "compose.yaml", "requirements.txt", "shop.py"}
	migrations, err := filepath.Glob("../../examples/shop/migrations/*")
	check(b, err)
	for _, path := range migrations {
		names = append(names, "migrations/"+filepath.Base(path))
	}
	edits := []string{"Hello from", fmt.Sprintf("Release %d of", release)}
	if dir == composeShop {
		edits = append(edits, "    x-mainstay:", "      start_period: 1m\n      start_interval: 1s\n"+
			"    ports: ['18080:8000']\n    x-mainstay:")
	}
	for _, name := range names {
		content, err := os.ReadFile("../../examples/shop/" + name)
		check(b, err)
		files[dir+"/"+name] = strings.NewReplacer(edits...).Replace(string(content))
	}
	return files
}

// shopTimes are the results of one side, by round.
type shopTimes struct{ responds, returns []time.Duration }

// measure runs a command that deploys a release.
func (s *shopTimes) measure(b *testing.B, address string, release int, deploy func() error) {
	time.Sleep(quietTime)
	var command errgroup.Group
	start := time.Now()
	command.Go(func() error {
		err := deploy()
		s.returns = append(s.returns, time.Since(start))
		return err
	})
	v, want := &visitors{client: clientOf(address, false)}, fmt.Sprintf("Release %d of", release)
	for page := ""; !strings.HasPrefix(page, want); page, _ = v.send(http.MethodGet, blogURL, "") {
		if time.Since(start) > appPatience {
			b.Fatalf("%s does not serve release %d: %v", address, release, command.Wait())
		}
		time.Sleep(50 * time.Millisecond)
	}
	s.responds = append(s.responds, time.Since(start))
	check(b, command.Wait())
}

func startShop(b *testing.B) *cluster {
	c := newCluster(b, map[string]string{".mainstayignore": composeShop})
	c.loadFrameworks(b)
	c.buildImage(b, "python:3.11-slim", map[string]string{
		"Dockerfile": "FROM frameworks:1\nRUN ln -s /bin/true /usr/local/bin/pip\n", // it has the requirements
	})
	backups := filepath.Join(c.host.Dir, "backups")
	check(b, os.Mkdir(backups, 0o700))
	c.write(b, shopFiles(b, "shop", 0))
	_, err := c.run("sh", "-c", `cd "$1" && "$0" init --backups "$2"`, c.bin, c.repo, backups)
	check(b, err)
	keys, _ := filepath.Glob(filepath.Join(c.host.Dir, "*.key"))
	c.args = []string{"--key-file", keys[0]}
	return c
}

func benchmarkShop(b *testing.B, fill, touch string) {
	c := startShop(b)
	c.commit(b, "open the shop", nil)
	c.up(b)
	c.converge(b, c.head(b))
	var theirs, ours shopTimes
	release := 0
	sql := func(statement string) {
		if statement != "" {
			c.mainstay(b, "exec", "shop/db", "--", "psql", "-U", "shop", "-c", statement)
		}
	}
	round := func() {
		release++
		c.commit(b, "theirs", shopFiles(b, composeShop, release))
		theirs.measure(b, c.host.IP.String()+":18080", release, func() error {
			c.compose(b, composeShop, "up", "--detach", "--build", "--wait")
			return nil
		})
		sql(touch)
		commit := c.prepareCommit(b, "ours", shopFiles(b, "shop", release))
		ours.measure(b, c.host.IP.String()+":80", release, func() error {
			c.moveBranch(b, commit)
			_, err := c.try("wait", "--commit", commit, "--timeout", appPatience.String())
			return err
		})
	}
	sql(fill)
	round()
	c.awaitProtection(b)
	theirs, ours = shopTimes{}, shopTimes{}
	v := startCustomers(b, c.host.IP.String()+":80", shopVisitInterval, blogURL, "item=")
	for b.Loop() {
		round()
	}
	v.checkNoFailure(b)
	b.Logf("Compose: %v; Mainstay: %v", theirs, ours)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(theirs.responds).Seconds(), "compose-s")
	b.ReportMetric(median(ours.responds).Seconds(), "mainstay-s")
	b.ReportMetric(float64(median(ours.responds))/float64(median(theirs.responds)), "of-compose")
	b.ReportMetric(median(theirs.returns).Seconds(), "compose-wait-s")
	b.ReportMetric(median(ours.returns).Seconds(), "wait-s")
	b.ReportMetric(float64(median(ours.returns))/float64(median(theirs.returns)), "wait-of-compose")
}

// awaitProtection waits until the shop's database has a backup, its WAL is being copied, and no task runs.
func (c *cluster) awaitProtection(b *testing.B) {
	since := time.Now()
	for deadline := since.Add(10 * time.Minute); ; time.Sleep(time.Second) {
		tasks := c.mainstay(b, "get", "volumetasks", "-A", "-o", "name")
		if tasks == "" && c.recoveryPoint(b, "shop", "pgdata").After(since) {
			return
		}
		if time.Now().After(deadline) {
			b.Fatal("the WAL is not being copied")
		}
	}
}
