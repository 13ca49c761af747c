//go:build integration

package gettingstarted

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// TestDatabaseRecipes follows the guide to databases after the first deploy. Debian has only one version of PostgreSQL,
// so the stand-in for 18 differs from that for 15 only in its paths.
func TestDatabaseRecipes(t *testing.T) {
	t.Parallel()
	network := testhost.NewNetwork(t)
	r := &reader{outside: newOutside(t, network.BareHost(t))}
	r.server = newServer(t, network.Host(t), r.outside)
	r.server.do(t, "cp -r "+testdata(t)+"/../../e2e/testdata/apps/images/postgres ~/postgres")
	r.server.do(t, `sed -i '/^ENV/s|/data|/18/docker|; /^VOLUME/s|/data||' ~/postgres/Dockerfile`)
	r.server.do(t, "DOCKER_BUILDKIT=0 docker build -q -t postgres:18 ~/postgres")
	for _, c := range readCommands(t, "docs/running/first-deploy.md") {
		r.follow(t, c)
	}

	r.server.do(t, "sed -i s/postgres:15/postgres:18/ compose.yaml")
	warning := []string{"Plan for …", "compose.yaml:…service db goes from PostgreSQL 15 to 18…"}
	r.server.run(t, command{Text: "mainstay plan", Output: warning})
	r.server.do(t, "git checkout compose.yaml")

	for _, c := range readCommands(t, "docs/guides/databases.md") {
		if strings.HasSuffix(c.Text, `'\password'`) {
			c.Text += ` <<<$'tr0ub4dor\ntr0ub4dor'`
		}
		r.follow(t, c)
	}
	const query = `mainstay exec shop/db psql -U shop -Atc "select current_setting('data_directory'), item from orders"`
	r.server.run(t, command{Text: query, Output: []string{"/var/lib/postgresql/18/docker|teapot"}})

	// The old data has the old password.
	r.server.do(t, "git revert --no-commit HEAD HEAD~2 && git commit -m 'Go back' -m 'Replace-Mounts: shop/db'")
	r.server.do(t, "git push && mainstay wait")
	r.server.run(t, command{Text: query, Output: []string{"/var/lib/postgresql/data|teapot"}})
}
