// Package mistakes has a site with three tiers, as manifests and as a Compose project, and mistakes of one line that
// break it. Most of its containers have no probe. The quick tests and the end-to-end tests push the same ones.
package mistakes

import (
	"embed"
	"io/fs"
	"path"
)

// The forms of the site.
const (
	Manifests = "manifests"
	Compose   = "compose"
)

// Mistake changes one line of a file of the site.
type Mistake struct {
	Name, File   string
	Right, Wrong string
	Cause        string // a part of what `wait` must say
}

// In returns the mistakes in one form of the site.
func In(form string) []Mistake {
	if form == Compose {
		return inCompose
	}
	return inManifests
}

var inManifests = []Mistake{
	{"selector", "web.yaml", "{tier: web}", "{tier: wbe}", "shop.example.com is down → Service default/web selects no"},
	{"label", "web.yaml", `tier: "web"`, "tier: front", "selects no workload"},
	{"targetPort", "web.yaml", "targetPort: 8080", "targetPort: 80", "to port 80: it listens on 8080"},
	{"route to no Service", "web.yaml", `name: "web"`, "name: wbe", "was rejected"},
	{"route to a closed port", "web.yaml", "number: 80", "number: 9100", "refuses connections to port 9100"},
	{"policy against routers", "web.yaml", "0.0.0.0/0", "198.51.100.0/24", "does not allow the routers"},
	{"configuration file", "web.yaml", "|\n    root=/bin", "|\n    root=/nope", "(line 1 of web.conf)"},
	{"mount", "web.yaml", "mountPath: /config", "mountPath: /conf", "keeps crashing"},
	{"name of a port", "api.yaml", "targetPort: http", "targetPort: htp", "has a port of that name"},
	{"command", "api.yaml", "[httpd,", "[htpd,", "not found"},
	{"variable", "api.yaml", "0.0.0.0:9000", "127.0.0.1:9000", "it listens on 127.0.0.1:9000"},
	{"key of a Secret", "api.yaml", "key: password", "key: pasword", "was rejected"},
	{"selector of the database", "db.yaml", "selector: {app: db}", "selector: {app: bd}", "selects no workload"},
	{"policy against a client", "db.yaml", "{app: api}", "{app: apj}", "NetworkPolicy default/db does not allow"},
	{"memory limit", "db.yaml", "256Mi", "25Mi", "keeps crashing"},
}

var inCompose = []Mistake{
	{"argument", "compose.yaml", "-h /bin", "-h /nope", "keeps crashing"},
	{"entrypoint", "compose.yaml", "entrypoint: [sh,", "entrypoint: [bash,", "not found"},
	{"daemon in the background", "compose.yaml", "httpd -f -p $$LISTEN", "httpd -p $$LISTEN", "code 0"},
	{"crash without restart", "compose.yaml", "if=/dev/zero", "if=/dev/nope", "is not restarted"},
	{"configuration file", "web.conf", "root=/bin", "root=/nope", "shop.example.com is down"},
	{"port in the configuration file", "web.conf", "listen=8080", "listen=8081", "it listens on 8081"},
	{"mount", "compose.yaml", "conf:/config/", "conf:/conf/", "keeps crashing"},
	{"published port", "compose.yaml", "8000:8080", "8000:80", "to port 80: it listens on 8080"},
	{"port of the route", "compose.yaml", "port: 8080", "port: 80", "shop.example.com is down"},
	{"address of a dependency", "compose.yaml", "db:5432", "db:543", "cannot reach service shop/db"},
	{"network", "compose.yaml", "[front, back]", "[front]", "share no network"},
	{"secret", "compose.yaml", "[password]", "[pasword]", "was rejected"},
	{"depends_on", "compose.yaml", "[db]", "[bd]", "was rejected"},
	{"memory limit", "compose.yaml", "256m", "25m", "service shop/db"},
}

//go:embed testdata
var sites embed.FS

// Site returns the files of one form of the site, by their paths in a repository.
func Site(form string) map[string]string {
	files := map[string]string{}
	names, _ := fs.Glob(sites, "testdata/"+form+"/*") // embedded files are always readable
	for _, name := range names {
		content, _ := sites.ReadFile(name)
		files["shop/"+path.Base(name)] = string(content)
	}
	return files
}
