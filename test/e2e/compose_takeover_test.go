//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// officialLayout gives the PostgreSQL image the data directory and the stop signal of the official one.
const officialLayout = `FROM postgres:15
COPY --chown=999:999 data /var/lib/postgresql/data
ENV PGDATA=/var/lib/postgresql/data/pgdata
VOLUME /var/lib/postgresql/data
STOPSIGNAL SIGINT
`

const databaseProject = `services:
  db:
    image: postgres:official
    user: postgres
    restart: unless-stopped
    ports: ["` + databasePort + `:5432"]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, timeout: 30s}
volumes:
  data: {}
`

// P12, P13: a database that docker-compose runs is taken over with its data, outlives a rebuild and the removal of its
// project, and goes back to docker-compose.
func TestP13ComposeDatabaseIsTakenOverWithItsData(t *testing.T) {
	t.Parallel()
	settings := aCluster + "spec: {holdDeletions: false}\n"
	c := newCluster(t, map[string]string{"mainstay.yaml": settings, "shop/compose.yaml": databaseProject})
	c.host.PostgresImage(t, "postgres:15")
	c.buildImage(t, "postgres:official", map[string]string{"Dockerfile": officialLayout, "data/README": "data"})
	sql := func(statement string) (out string) {
		t.Helper()
		eventually(t, statement, func() (err error) {
			address := "host=127.0.0.1 port=" + databasePort + " user=postgres connect_timeout=10"
			out, err = c.run(testhost.PostgresProgram(t, "psql"), "-XqAt", "-d", address, "-c", statement)
			return err
		})
		return strings.TrimSpace(out)
	}
	var rows []string
	write := func(row string) {
		t.Helper()
		if got, want := sql("SELECT string_agg(name, ' ' ORDER BY n) FROM log"), strings.Join(rows, " "); got != want {
			t.Fatalf("before %s, the database has the rows %q, want %q", row, got, want)
		}
		sql("INSERT INTO log (name) VALUES ('" + row + "') ON CONFLICT DO NOTHING")
		rows = append(rows, row)
	}
	waits := func(why string) {
		t.Helper()
		c.awaitStatus(t, why)
		for name := range c.containers(t) {
			if out, _ := c.docker(t, "top", name); strings.Contains(out, "postgres") {
				t.Fatalf("%s runs PostgreSQL, although it must wait", name)
			}
		}
	}
	c.compose(t, "shop", "up", "--detach")
	sql("CREATE TABLE IF NOT EXISTS log (n serial, name text UNIQUE)")
	write("compose")

	c.up(t)
	waits("docker compose -p shop stop")
	write("beside")
	c.compose(t, "shop", "down")
	waits("adopt: true")

	c.compose(t, "shop", "up", "--detach")
	const adopt = "x-mainstay: {adopt: true}\n"
	adopted := c.commit(t, "adopt", map[string]string{"shop/compose.yaml": adopt + databaseProject})
	waits("docker compose -p shop stop")
	write("waiting")
	c.compose(t, "shop", "down")
	c.converge(t, adopted)
	write("adopted")

	before := c.containers(t)
	c.kill(t)
	c.mainstay(t, "reset", "--data-dir", c.data)
	c.up(t)
	c.converge(t, adopted)
	checkUntouched(t, before, c.containers(t))
	write("rebuilt")

	c.converge(t, c.commit(t, "remove", map[string]string{"shop/compose.yaml": ""}))
	c.awaitOutput(t, []string{c.bin, "get", "pv"}, "Released")
	c.converge(t, c.commit(t, "delete the volume\n\nDelete-Volume: shop/data", nil))
	eventually(t, "the volume is gone from the cluster", func() error {
		out, err := c.try("get", "pv", "-o", "name")
		if err == nil && out != "" {
			return os.ErrExist
		}
		return err
	})
	check(t, os.MkdirAll(filepath.Join(c.repo, "shop"), 0o755))
	check(t, os.WriteFile(filepath.Join(c.repo, "shop/compose.yaml"), []byte(databaseProject), 0o644))
	c.compose(t, "shop", "up", "--detach")
	write("back")
}
