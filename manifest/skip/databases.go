package skip

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// databases lists the kinds from which an operator creates a database. Each field has space-separated entries.
var databases = []struct {
	groups, kinds string // patterns
	names         string // of the Services and Secrets that the operator creates; % is the object's name
}{
	{"postgresql.cnpg.io", "Cluster", "%-rw %-ro %-r %-app %-superuser"},
	{"acid.zalan.do", "postgresql", "% %-repl %-pooler"},
	{"*.crunchydata.com", "PostgresCluster", "%-primary %-replicas %-pgbouncer %-pguser-%"},
	{"*.percona.com", "Percona*Cluster PerconaServerMongoDB PerconaServerMySQL", "%-haproxy %-pgbouncer %-rs0"},
	{"k8s.mariadb.com", "MariaDB", "% %-primary %-secondary"},
	{"*.mongodb.com", "MongoDBCommunity", "%-svc"},
	{"*.opstreelabs.in", "Redis RedisCluster RedisReplication", "% %-master %-leader"},
	{"dragonflydb.io", "Dragonfly", "%"},
}

// DatabaseNames returns the names of the Services and Secrets that an operator would create for a database. It returns
// nil if the object is not one.
func DatabaseNames(id source.ID) []string {
	for _, d := range databases {
		if matchesAny(d.groups, id.Group) && matchesAny(d.kinds, id.Kind) {
			return strings.Fields(strings.ReplaceAll(d.names, "%", id.Name))
		}
	}
	return nil
}
