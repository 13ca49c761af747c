package convert

import (
	"cmp"
	"net/netip"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// databasePorts are the usual ports of databases, caches and queues.
var databasePorts = map[uint32]string{
	1433:  "SQL Server",
	3306:  "MySQL",
	5432:  "PostgreSQL",
	5672:  "RabbitMQ",
	5984:  "CouchDB",
	6379:  "Redis",
	7687:  "Neo4j",
	7700:  "Meilisearch",
	9042:  "Cassandra",
	9200:  "Elasticsearch",
	11211: "Memcached",
	27017: "MongoDB",
}

// databaseImage matches the images whose every port is a database's.
var databaseImage = lazyPattern(`(^|/)(postgres(ql)?|postgis|pgvector|timescaledb|mysql|mariadb|mongo(db)?|redis|` +
	`valkey|clickhouse-server|influxdb|qdrant)([:@]|$)`)

// IsDatabase reports whether a service's image seems to be that of a database.
func IsDatabase(s types.ServiceConfig) bool { return databaseImage().MatchString(s.Image) }

// PublishesDatabase reports whether an entry of a service's ports seems to open a database to the whole network.
func PublishesDatabase(s types.ServiceConfig, port types.ServicePortConfig) bool {
	return isOnAllAddresses(port) && (databasePorts[port.Target] != "" || IsDatabase(s))
}

func isOnAllAddresses(port types.ServicePortConfig) bool {
	address, err := netip.ParseAddr(port.HostIP)
	return err != nil || address.IsUnspecified()
}

func (c *converter) notePublishedDatabases() {
	const text = "publishes %s to everyone who can reach the server: other services do not need that, " +
		"so remove the entry, or put 127.0.0.1: before it"
	for _, s := range c.all {
		for i, port := range s.Ports {
			if PublishesDatabase(s.ServiceConfig, port) {
				name := cmp.Or(databasePorts[port.Target], "a database")
				c.note(object.CodeSuspiciousValue, s.key.Child("ports", i), text, name)
			}
		}
	}
}
