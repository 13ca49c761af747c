//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// mistake changes one line of a file in testdata/mistakes.
type mistake struct {
	name, file   string
	right, wrong string
	cause        string // a part of what `wait` must say
}

var mistakesInManifests = []mistake{
	{"selector", "web.yaml", "{tier: web}", "{tier: wbe}", "shop.example.com is down → Service default/web selects no"},
	{"label", "web.yaml", `tier: "web"`, "tier: front", "selects no workload"},
	{"targetPort", "web.yaml", "targetPort: 8080", "targetPort: 80", "to port 80: it listens on 8080"},
	{"route to no Service", "web.yaml", `name: "web"`, "name: wbe", "was rejected"},
	{"route to a closed port", "web.yaml", "number: 80", "number: 9100", "refuses connections to port 9100"},
	{"policy against routers", "web.yaml", "0.0.0.0/0", "192.0.2.0/24", "does not allow the routers"},
	{"configuration file", "web.yaml", "|\n    root=/bin", "|\n    root=/nope", "(line 1 of web.conf)"},
	{"mount", "web.yaml", "mountPath: /config", "mountPath: /conf", "keeps crashing"},
	{"address of a dependency", "web.yaml", "api:80", "api:81", "cannot reach Service default/api"},
	{"name of a port", "api.yaml", "targetPort: http", "targetPort: htp", "has a port of that name"},
	{"port of a Service", "api.yaml", "port: 80", "port: 81", "a port that the Service does not have"},
	{"command", "api.yaml", "[httpd,", "[htpd,", "not found"},
	{"variable", "api.yaml", "0.0.0.0:9000", "127.0.0.1:9000", "it listens on 127.0.0.1:9000"},
	{"key of a Secret", "api.yaml", "key: password", "key: pasword", "was rejected"},
	{"selector of the database", "db.yaml", "selector: {app: db}", "selector: {app: bd}", "selects no workload"},
	{"policy against a client", "db.yaml", "{app: api}", "{app: apj}", "NetworkPolicy default/db does not allow"},
	{"memory limit", "db.yaml", "256Mi", "25Mi", "keeps crashing"},
}

var mistakesInCompose = []mistake{
	{"argument", "compose.yaml", "-h /bin", "-h /nope", "keeps crashing"},
	{"entrypoint", "compose.yaml", "entrypoint: [sh,", "entrypoint: [bash,", "not found"},
	{"daemon in the background", "compose.yaml", "httpd -f -p $$LISTEN", "httpd -p $$LISTEN", "code 0"},
	{"crash without restart", "compose.yaml", "if=/dev/zero", "if=/dev/nope", "is not restarted"},
	{"configuration file", "web.conf", "root=/bin", "root=/nope", "shop.example.com is down"},
	{"port in the configuration file", "web.conf", "listen=8080", "listen=8081", "it listens on 8081"},
	{"mount", "compose.yaml", "conf:/config/", "conf:/conf/", "keeps crashing"},
	{"published port", "compose.yaml", "8000:8080", "8000:80", "to port 80: it listens on 8080"},
	{"port of the route", "compose.yaml", "port: 8080", "port: 80", "shop.example.com is down"},
	{"variable", "compose.yaml", "0.0.0.0:9000", "127.0.0.1:9000", "it listens on 127.0.0.1:9000"},
	{"address of a dependency", "compose.yaml", "api:9000", "api:900", "cannot reach service shop/api"},
	{"network", "compose.yaml", "[front, back]", "[front]", "share no network"},
	{"secret", "compose.yaml", "[password]", "[pasword]", "was rejected"},
	{"depends_on", "compose.yaml", "[db]", "[bd]", "was rejected"},
	{"memory limit", "compose.yaml", "256m", "25m", "service shop/db"},
}

// TestP15MistakesAreRejectedOrRolledBack pushes one-line mistakes to a site with three tiers, most of which have no
// probe. `wait` must fail, and name the cause and the line.
func TestP15MistakesAreRejectedOrRolledBack(t *testing.T) {
	t.Parallel()
	for format, mistakes := range map[string][]mistake{"manifests": mistakesInManifests, "compose": mistakesInCompose} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			f := newServer(t, map[string]string{"mainstay.yaml": aCluster + "spec: {rollbackOnFailure: true}\n"})
			for range 2 {
				f.addNode(t).host.BusyboxImage(t, "busybox:1")
			}
			site := readSite(t, filepath.Join("testdata/mistakes", format))
			f.deploy(t, site)
			for _, m := range mistakes {
				t.Run(m.name, func(t *testing.T) {
					f.pushMistake(t, m, site["shop/"+m.file])
					f.converge(t, f.commit(t, "revert", site))
				})
			}
		})
	}
}

func readSite(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files["shop/"+entry.Name()] = string(content)
	}
	return files
}

func (f *fleet) pushMistake(t *testing.T, m mistake, content string) {
	before, after, found := strings.Cut(content, m.right)
	if !found {
		t.Fatalf("%s does not contain %q", m.file, m.right)
	}
	good, pushed := f.head(t), time.Now()
	commit := f.commit(t, m.name, map[string]string{"shop/" + m.file: before + m.wrong + after})
	out, err := f.try("wait", "--commit", commit, "--timeout", patience.String())
	out = oneLine(out)
	t.Logf("after %s: %s", time.Since(pushed).Round(time.Second), out)
	if err == nil || !regexp.MustCompile(`was (rejected|rolled back)`).MatchString(out) {
		t.Errorf("the commit was neither rejected nor rolled back: %v", err)
		return
	}
	line := 1 + strings.Count(before, "\n")
	location := regexp.MustCompile(fmt.Sprintf(`shop/%s:%d\b|line %[2]d of \./%[1]s`, m.file, line))
	if !location.MatchString(out) || !strings.Contains(out, m.cause) {
		t.Errorf("want %s and %q", location, m.cause)
	}
	if m.file == "web.conf" && strings.Count(out, "compose.yaml") > 1 {
		t.Error("more lines are named than that of the mount")
	}
	f.converge(t, good)
}
