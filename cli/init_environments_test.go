package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const copiesAll = "FROM scratch\nCOPY . /app\nEXPOSE 8000\n"

// initIn runs `init` in a new repository, and returns its output in one line.
func initIn(t *testing.T, files map[string]string) string {
	t.Helper()
	inDirectory(t, files)
	clitest.Shell(t, "git init -q")
	got := run(t, "init")
	if got.code != 0 {
		t.Fatalf("init: %+v", got)
	}
	return strings.Join(strings.Fields(got.out), " ")
}

func wantNoParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("want no %q in:\n%s", part, text)
		}
	}
}

// editSecret runs `secret edit` with a script for sed, and returns the encrypted file.
func editSecret(t *testing.T, file, script string) string {
	t.Helper()
	t.Setenv("VISUAL", "sed -i '"+script+"'")
	got := run(t, "secret", "edit", file)
	text, err := os.ReadFile(file)
	if got.code != 0 || err != nil {
		t.Fatalf("secret edit: %+v, %v", got, err)
	}
	return string(text)
}

func TestP11InitLeavesDotEnvToTheDevelopers(t *testing.T) {
	summary := initIn(t, map[string]string{
		".gitignore":   "*.env",
		".env":         "API_KEY=laptop\nMODE=laptop\nPEM=\"first\nlaptop=\n\"\n",
		".env.example": "API_KEY=\nREGION=eu\n",
		"Dockerfile":   copiesAll,
		"compose.yaml": "services: {web: {build: ., env_file: .env, x-mainstay: {host: $SITE, port: 80}}}",
	})
	wantParts(t, summary, "have no value yet: API_KEY, MODE, PEM, REGION, SITE.", "web built from Dockerfile ${SITE}")
	wantNoParts(t, summary, "--force", "secret encrypt", "laptop")
	clitest.Shell(t, `grep -q API_KEY=laptop .env; git check-ignore -q .env; git add production.sops.env`)

	file := editSecret(t, "production.sops.env", "s/^SITE=/&shop.test/; s/=$/=hunter2/; $ a LATER=hunter2")
	wantParts(t, file, "SITE=shop.test", "API_KEY=ENC[", "LATER=ENC[")
	wantNoParts(t, file, "hunter2", "laptop")
	if lint := run(t, "lint"); lint.code != 0 || strings.Contains(lint.out+lint.err, ".env") {
		t.Errorf("lint: %+v", lint)
	}

	images := regexp.MustCompile(object.BuiltImageHost + `/\S+`)
	before := images.FindString(run(t, "render").out)
	const staging = "    - {name: staging, files: [compose.yaml], envFile: staging.sops.env}"
	clitest.Shell(t, "sed -i '/envFile/a\\"+staging+"' mainstay.yaml")
	wantParts(t, words(run(t, "init").out), "of staging have no value yet: API_KEY, LATER, MODE, PEM, REGION, SITE.")
	editSecret(t, "staging.sops.env", "s/^SITE=/&staging.test/; s/=$/=hunter3/")
	wantParts(t, run(t, "render").out, "shop.test", "staging.test", before)
	run(t, "secret", "create", "heartbeat", "--from-literal", "url=https://monitor.test/")
	wantParts(t, run(t, "render").out, "heartbeat", before)

	const previews = "  previews: {project: staging, domain: preview.test, envFile: preview.sops.env}"
	clitest.Shell(t, "sed -i '/^spec:/a\\"+previews+"' mainstay.yaml")
	wantParts(t, run(t, "init").out, "mainstay secret edit preview.sops.env", "PREVIEW_PASSWORD")
	wantParts(t, editSecret(t, "preview.sops.env", "s/=$/=new/"), "SITE=new", "API_KEY=ENC[")
	wantParts(t, run(t, "render").out, before)
}

func TestP13InitTakesVolumesFromKamalAndFly(t *testing.T) {
	const kamal = `<% require "dotenv" %>
service: notes
proxy: {host: notes.example.com}
env:
  secret: [MASTER_KEY]
  clear:
    PRICE: $5
    REGION: <%= ENV["REGION"] %>
volumes: ["storage:/rails/storage"]
accessories: {db: {image: mysql}}
`
	summary := initIn(t, map[string]string{"Dockerfile": copiesAll, "config/deploy.yml": kamal})
	wantParts(t, summary, "web built from Dockerfile notes.example.com /rails/storage",
		"no value yet: MASTER_KEY, REGION.", "Not taken over: accessory db.", "lost with each deploy")
	wantNoParts(t, summary, "adopt")
	wantParts(t, run(t, "render").out, "claimName: storage", "value: $5", "port: 80\n")

	const fly = "[env]\nMODE = 'fast'\n[[mounts]]\nsource = 'db'\ndestination = '/data'\n" +
		"[http_service]\ninternal_port = 3000\n[deploy]\nrelease_command = 'migrate'\n"
	summary = initIn(t, map[string]string{"Dockerfile": copiesAll, "fly.toml": fly})
	wantParts(t, summary, "web built from Dockerfile port 3000 /data", "Not taken over: deploy.release_command")
	wantParts(t, run(t, "render").out, "claimName: db", "value: fast")
}

func TestInitOffersToResetAFileForDevelopment(t *testing.T) {
	summary := initIn(t, map[string]string{
		"Dockerfile": "FROM scratch AS development\nFROM development\nCOPY . /app\n",
		"compose.yaml": `services:
  web:
    build: {context: ., target: development}
    environment: {NODE_ENV: development}
    volumes: [.:/app, /app/node_modules, uploads:/uploads, ./logs:/logs]
  db: {image: postgres, ports: ['5432:5432'], volumes: [db:/data]}
volumes: {uploads: {}, db: {}}`,
	})
	wantParts(t, summary, "db postgres port 5432 /data", "A database would be open", "It is not used yet",
		"web has NODE_ENV=development; web builds the stage development", "web mounts its source code",
		"are lost with each deploy unless you give them a volume")

	clitest.Shell(t, `sed -i '/- compose.yaml/{p;s/compose/compose.production/}' mainstay.yaml`)
	summary = strings.Join(strings.Fields(run(t, "init").out), " ")
	wantParts(t, summary, "db postgres - /data", "web built from Dockerfile - /uploads, /logs")
	wantNoParts(t, summary+run(t, "render").out, "development", "5432")
}

func TestInitSaysWhatWillRun(t *testing.T) {
	const (
		withDatabase = "services: {web: {build: .}, db: {image: postgres, volumes: [/data]}}"
		alone        = "services: {web: {build: ., ports: ['80:80']}}"
	)
	for want, files := range map[string]map[string]string{
		"api built from apps/api/Dockerfile port 8000": {
			"package.json": "{}", "apps/api/package.json": "{}", "apps/api/Dockerfile": copiesAll,
		},
		"give a service a line such as `build: apps/api`": {
			"apps/api/Dockerfile": copiesAll, "compose.yaml": "services: {db: {image: postgres}}",
		},
		"db postgres - /data web built from Dockerfile port 80": {
			"Dockerfile": copiesAll, "compose.yaml": withDatabase, "compose.prod.yaml": alone,
			".github/workflows/deploy.yml": "run: docker compose -f compose.yaml \\\n -f compose.prod.yaml up -d",
		},
		"Not deployed, because only compose.yaml has them: db.": {
			"Dockerfile": copiesAll, "compose.yaml": withDatabase, "compose.prod.yaml": alone,
		},
		"To build it, give api `build: backend`. If a pipeline": {
			"backend/Dockerfile": copiesAll,
			"compose.yaml":       "services: {api: {build: ./backend}}",
			"compose.prod.yaml":  "services: {api: {image: team/api}}",
		},
		"give front `build: {context: front, dockerfile: Dockerfile.prod}`, and give migrate " +
			"`build: {context: api, target: \"migrate\", args: {\"A\":\"b\"}}`. If": {
			"api/Dockerfile":        "FROM scratch AS migrate\nFROM scratch AS server",
			"docs/Dockerfile":       copiesAll + "CMD npm run dev",
			"front/Dockerfile":      copiesAll + "CMD npm run dev",
			"front/Dockerfile.prod": copiesAll,
			"compose.yaml": "services: {docs: {build: docs}, front: {build: front}, " +
				"migrate: {build: {context: api, target: migrate, args: {A: b}}}}",
			"compose.prod.yaml": "services: {docs: {image: docs}, front: {image: front}, migrate: {image: api}}",
		},
		"web team/web port 80": {"docker-compose.server.yml": "services: {web: {image: team/web, ports: ['80:80']}}"},
		"db postgres port ${PORT}:5432": {
			"Dockerfile": copiesAll, "compose.yaml": "services: {db: {image: postgres, ports: ['${PORT:?}:5432']}}",
		},
		"Nothing in this repository would run": {
			"Dockerfile": copiesAll, "compose.yaml": "services: {web: {build: ., profiles: [app]}}",
		},
		"only compose.yaml has them: the volume of web at /media.": {
			"Dockerfile": copiesAll, "compose.prod.yaml": alone,
			"compose.yaml": "services: {web: {build: ., volumes: ['media:/media', '.:/app']}}",
		},
		`web has "runserver" in its command`:           {"Dockerfile": copiesAll + "CMD ./manage.py runserver\n"},
		"uploads or SQLite files of web would be lost": {"Dockerfile": copiesAll, "compose.yaml": alone},
		"No file says which variables": {
			"Dockerfile": copiesAll, "compose.yaml": "services: {web: {build: ., env_file: api/.env}}",
		},
		"builds only from a Dockerfile": {"go.mod": "", "compose.yaml": "services: {db: {image: postgres}}"},
	} {
		summary := initIn(t, files)
		wantParts(t, summary, want)
		wantNoParts(t, summary, "runs 1")
	}
}

func TestInitWithoutADockerfileWritesNothing(t *testing.T) {
	inDirectory(t, map[string]string{"package.json": "{}"})
	got := run(t, "init")
	if files, _ := os.ReadDir("."); got.code != 1 || len(files) != 1 || !strings.Contains(got.err, "Dockerfile") {
		t.Errorf("init has left %d files: %+v", len(files), got)
	}
}

func TestRunAndRestartChangeOnlyOneEnvironment(t *testing.T) {
	inDirectory(t, map[string]string{
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: shop}\nspec:\n" +
			"  compose: [{name: shop, files: [compose.yaml]}, {name: staging, files: [compose.yaml]}]\n",
		"compose.yaml": "services:\n  web: {image: web}\n  report: {image: web, x-mainstay: {schedule: '@daily'}}\n",
	})
	wantParts(t, run(t, "run", "report").err, "specify shop/report or staging/report")
	wantParts(t, run(t, "run", "shop/web").err, "has no x-mainstay.schedule")
	for _, line := range []string{"run staging/report", "run staging/report", "restart staging/web"} {
		if got := run(t, strings.Fields(line)...); got.out != "mainstay.yaml\n" {
			t.Errorf("%s: %+v", line, got)
		}
	}
	changes := []string{object.RunRequestedAnnotation, object.RestartedAtAnnotation}
	wantParts(t, run(t, "render", "--application", "staging").out, changes...)
	wantNoParts(t, run(t, "render", "--application", "shop").out, changes...)
}

func TestP11InitEncryptsASecretThatABuildWants(t *testing.T) {
	initIn(t, map[string]string{
		"Dockerfile":   copiesAll,
		"compose.yaml": "services: {web: {build: {args: {TOKEN: $API_TOKEN}}}}",
	})
	wantNoParts(t, editSecret(t, "production.sops.env", "s/=$/=hunter2/"), "hunter2")
}

func TestInitSkipsATCPRouteWithoutItsNeighbors(t *testing.T) {
	const route = "{apiVersion: gateway.networking.k8s.io/v1alpha2, kind: TCPRoute, metadata: {name: ssh}, spec: {}}"
	inDirectory(t, map[string]string{
		"compose.yaml": "services: {web: {image: web, x-mainstay: {host: blog.test, port: 80}}}",
		"ssh.yaml":     route,
	})
	run(t, "init", "--skip-blocked")
	wantParts(t, run(t, "render").out, "blog.test")
}
