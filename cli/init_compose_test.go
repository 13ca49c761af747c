package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
)

func TestInitSaysWhatComposeProjectsNeed(t *testing.T) {
	inDirectory(t, map[string]string{
		".gitignore":       "/db/.env\n",
		"db/compose.yaml":  "services: {db: {image: db, environment: {PASSWORD: $DB_PASSWORD}}}\n",
		"db/.env":          "DB_PASSWORD=sesame\n",
		"api/compose.yaml": "services: {api: {build: .}}\n",
		"api/Dockerfile":   "FROM scratch\n",
		"nas/compose.yaml": "services: {nas: {image: nas, expose: [1], labels: [traefik.enable=true, " +
			"'traefik.http.routers.r.rule=Host(`n.org`)', traefik.http.routers.r.middlewares=lan@file]}}\n",
		"shop/.env": "TAG=1\n",
		"shop/compose.yaml": "services: {web: {image: 'web:$TAG', volumes: ['/srv:/srv'], " +
			"x-mainstay: {host: a.org, port: 1}}}\n",
	})
	if _, err := git.PlainInit(".", false); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(run(t, "init").out), " ")
	wantParts(t, got, "This is a repository of Compose projects",
		"db Project needs variables DB_PASSWORD", "runs 2, needs variables 1",
		"cannot run Middleware default/lan is not declared", "for each NAME@file (lan)",
		"secret variables in shop/.env", "secret edit db/production.sops.env",
		"{adopt: true}", "stays on one node (shop)", "init --acme-email")
	if settings := textOfFile(t, "mainstay.yaml"); strings.Contains(settings, "namespaces") {
		t.Errorf("the projects declare their namespaces:\n%s", settings)
	}
}

func TestInitSaysWhyItSkipsAProject(t *testing.T) {
	inDirectory(t, map[string]string{"api/compose.yaml": "services: {api: {build: .}}\n"})
	got := strings.Join(strings.Fields(run(t, "init", "--skip-blocked").out), " ")
	wantParts(t, got, "api Project skipped cannot run: dockerfile: api/Dockerfile is not in Git")
}

func TestInitSaysRunsOnlyOfWhatWillWork(t *testing.T) {
	inDirectory(t, map[string]string{
		"api/compose.yaml":   "services: {api: {build: ., image: 'api:dev'}}\n",
		"app/compose.yaml":   "services: {app: {build: ., image: example.com/app}}\n",
		"app/Dockerfile":     "FROM scratch\n",
		"caddy/compose.yaml": "services: {caddy: {image: 'lucaslorentz/caddy-docker-proxy:2'}}\n",
		"edge/compose.yaml": "services: {edge: {image: traefik, volumes: ['./a.yml:/a.yml'], " +
			"command: --providers.docker --providers.file.filename=/a.yml}}\n",
		"wiki/compose.yaml": "services: {wiki: {image: wiki, volumes: ['./wiki.yml:/a.yml', '~/pages:/pages']}}\n",
		"edge/a.yml":        "http: {routers: {nas: {service: nas}}}\n",
	})
	got := strings.Join(strings.Fields(run(t, "init").out), " ")
	wantParts(t, got, "api Project cannot run", "app Project runs",
		"caddy Project cannot run the proxy caddy finds no containers",
		"wiki Project waits for files ./wiki.yml; /root/pages",
		"edge Project built in traefik; no route for nas")
}

func TestP11InitFindsEveryFileOfVariables(t *testing.T) {
	for name, tc := range map[string]struct{ project, envFile, file, ignored, other string }{
		"at the root":           {file: ".env"},
		"with a suffix":         {project: "shop/", envFile: ".env.production", file: "shop/.env.production"},
		"with any name":         {project: "shop/", envFile: "../config/vars", file: "config/vars"},
		"in an ignored folder":  {envFile: "private/db.env", file: "private/db.env", ignored: "private/"},
		"beside kustomizations": {project: "shop/", file: "shop/.env", other: "web/kustomization.yaml"},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{
				".gitignore":                tc.ignored,
				tc.project + "compose.yaml": "services: {db: {image: db, env_file: [" + tc.envFile + "]}}\n",
				tc.file:                     "DB_PASSWORD=sesame\n",
			}
			if tc.other != "" {
				files[tc.other], files["web/a.yaml"] = "resources: [a.yaml]\n", configMap("a", "b")
			}
			inDirectory(t, files)
			if _, err := git.PlainInit(".", false); err != nil {
				t.Fatal(err)
			}
			got := strings.Join(strings.Fields(run(t, "init").out), " ")
			if tc.ignored != "" {
				wantParts(t, got, "no value yet: DB_PASSWORD.", "instead of "+tc.file+",")
				return
			}
			wantParts(t, got, "secret variables in "+tc.file+",")
			run(t, "key", "create", "--file", filepath.Join(t.TempDir(), "key"))
			result := run(t, "secret", "encrypt", "--keys", "PASS", tc.file)
			if !strings.Contains(textOfFile(t, tc.file), "DB_PASSWORD=ENC[") {
				t.Errorf("the advice does not work: %+v", result)
			}
		})
	}
}
