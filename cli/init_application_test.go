package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
)

// initAndRender returns the output of `init` in one line, and that of `render`. `lint` must have nothing to say.
func initAndRender(t *testing.T, files map[string]string) (summary, objects string) {
	t.Helper()
	inDirectory(t, files)
	summary = strings.Join(strings.Fields(run(t, "init").out), " ")
	if lint := run(t, "lint"); lint.code != 0 || strings.Contains(lint.out+lint.err, "is skipped") {
		t.Fatalf("lint exits with %d:\n%s%s", lint.code, lint.out, lint.err)
	}
	return summary, run(t, "render").out
}

func TestInitDeploysTheProductionFilesOfAnApplication(t *testing.T) {
	const (
		development = "services: {web: {image: 'shop:dev', ports: ['9229:9229']}}\n"
		production  = "services: {web: {image: 'shop:2', ports: ['80:3000', '127.0.0.1:9100:9100']}}\n"
		database    = "services: {db: {image: 'postgres:17', ports: ['5432:5432']}}\n"
	)
	for name, files := range map[string]map[string]string{
		"base, override and production": {
			"docker-compose.yml":          "services: {web: {image: 'shop:1'}}\n",
			"docker-compose.override.yml": "services: {web: {ports: ['9229:9229']}}\n",
			"docker-compose.prod.yml":     production,
		},
		"production only adds to the base": {
			"compose.yaml":            "services: {web: {image: 'shop:2'}}\n",
			"compose.production.yaml": "services: {web: {ports: ['80:3000']}}\n",
		},
		"a base of another name": {
			"compose.dev.yml":  development,
			"compose.base.yml": "services: {web: {image: 'shop:2'}}\n",
			"compose.prod.yml": "services: {web: {ports: ['80:3000']}}\n",
		},
		"a base with any name": {
			"docker-compose.app.yml":  "services: {web: {image: 'shop:2'}}\n",
			"docker-compose.prod.yml": "services: {web: {ports: ['80:3000']}}\n",
		},
		"production needs a service of the base": {
			"compose.yml":      "services: {cache: {image: 'valkey:8'}}\n",
			"compose.prod.yml": "services: {web: {image: 'shop:2', ports: ['80:3000'], depends_on: [cache]}}\n",
		},
		"production replaces the base": {"docker-compose.yml": development, "docker-compose.prod.yml": production},
		"production in a directory":    {"docker-compose.yml": development, "deploy/compose.prod.yml": production},
		"no file with a default name":  {"docker-compose.local.yml": development, "production.yml": production},
		"an override for development": {
			"Dockerfile":           "",
			"compose.yml":          production,
			"compose.override.yml": development,
		},
	} {
		t.Run(name, func(t *testing.T) {
			files["test/fixtures/docker-compose.yml"] = database
			summary, objects := initAndRender(t, files)
			wantParts(t, summary, "an application's repository", "web shop:2 port 80 -", "in test are not deployed")
			wantParts(t, objects, "image: shop:2", "hostPort: 80\n")
			for _, unwanted := range []string{"9229", "5432", "port 9100", "namespace: default"} {
				if strings.Contains(summary+objects, unwanted) {
					t.Errorf("the output has %q:\n%s\n%s", unwanted, summary, objects)
				}
			}
		})
	}
}

func TestInitProposesSharedVolumesAndAHealthcheck(t *testing.T) {
	const project = `services:
  web: {build: ., expose: [8000], volumes: [media:/media], %s}
  nginx: {image: nginx, ports: ['80:80'], depends_on: [web], volumes: ['media:/media:ro']}
  db: {image: postgres, volumes: [data:/data]}
volumes: {data: {}, media: {%s}}
`
	summaryOf := func(service, volume string) string {
		files := map[string]string{"Dockerfile": "FROM a", "compose.yaml": fmt.Sprintf(project, service, volume)}
		summary, _ := initAndRender(t, files)
		return summary
	}
	wantParts(t, summaryOf("", ""),
		"service web stops first because it writes to volume media", overlap.SharedLine,
		"Give web a healthcheck", overlap.HealthcheckLine(8000))

	summary := summaryOf(overlap.HealthcheckLine(8000), overlap.SharedLine)
	if strings.Contains(summary, "shared") || strings.Contains(summary, "healthcheck") {
		t.Errorf("init still has advice: %s", summary)
	}
}

func TestInitKeepsTheFilesOfAClusterThatIsSetUp(t *testing.T) {
	inDirectory(t, map[string]string{
		"mainstay.yaml":     "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: shop}\n",
		"compose.yaml":      "services: {web: {image: 'shop:1'}}\n",
		"compose.prod.yaml": "services: {web: {image: 'shop:2'}}\n",
	})
	run(t, "init")
	wantParts(t, run(t, "render").out, "image: shop:1")
}

func TestInitWritesComposeForADockerfile(t *testing.T) {
	summary, objects := initAndRender(t, map[string]string{
		"Dockerfile":        "FROM scratch\nCOPY . /app\nEXPOSE 3000\n",
		"package.json":      `{"name": "shop"}`,
		"config/cable.yml":  "production: {adapter: <%= ENV['ADAPTER'] %>\n",
		"config/token.json": `{"kind": "keyword"}`,
	})
	wantParts(t, summary, "Wrote compose.yaml", "web built from Dockerfile port 3000 -", "lost with each deploy")
	wantParts(t, objects, "kind: ImageBuild", "hostPort: 3000")
}

func TestLintHasNoNotesForTheFilesOfABuildContext(t *testing.T) {
	inDirectory(t, map[string]string{
		"shop/compose.yaml":     "services: {web: {build: app}}\n",
		"shop/app/Dockerfile":   "FROM scratch\nCOPY . /app\n",
		"shop/app/package.json": `{"name": "shop"}`,
		"shop/stray.yaml":       "color: red\n",
	})
	lint := run(t, "lint")
	if got := lint.out + lint.err; strings.Contains(got, "package.json") || !strings.Contains(got, "stray.yaml") {
		t.Errorf("want a note only for the file outside the context:\n%s", got)
	}
}

func TestComposeFileVariableWorksWithoutADefaultFile(t *testing.T) {
	inDirectory(t, map[string]string{
		"shop/.env":     "COMPOSE_FILE=base.yml:prod.yml\n",
		"shop/base.yml": "services: {web: {image: 'shop:1', command: serve}}\n",
		"shop/prod.yml": "services: {web: {image: 'shop:2'}}\n",
	})
	wantParts(t, run(t, "render").out, "namespace: shop", "image: shop:2", "- serve")
}

func TestP3ChosenComposeFileMustExist(t *testing.T) {
	inDirectory(t, map[string]string{
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: shop}\n" +
			"spec: {compose: [{files: [gone.yml]}]}\n",
	})
	lint := run(t, "lint")
	if lint.code != 1 {
		t.Errorf("lint exits with %d, want 1", lint.code)
	}
	wantParts(t, lint.out+lint.err, "mainstay.yaml", "spec.compose", "gone.yml")
}

func TestChosenComposeFileOutsideThePathHasOneProblem(t *testing.T) {
	inDirectory(t, map[string]string{
		"compose.yaml": "services: {web: {image: 'shop:1'}}\n",
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: shop}\n" +
			"spec: {compose: [{files: [../other.yml]}]}\n",
	})
	lint := run(t, "lint")
	wantParts(t, lint.out+lint.err, "must list files below --path", "1 problem")
}

func TestInitNamesOnlyAKeyFileThatExists(t *testing.T) {
	inDirectory(t, map[string]string{"compose.yaml": "services: {web: {image: 'shop:1'}}\n"})
	keys := t.TempDir()
	wantParts(t, run(t, "init", "--key-file", keys+"/first.key").out, "--key-file "+keys+"/first.key")
	if _, err := os.Stat(keys + "/first.key"); err != nil {
		t.Error(err)
	}
	again := run(t, "init", "--key-file", keys+"/second.key")
	wantParts(t, again.err, "second.key was not created")
	if strings.Contains(again.out, "second.key") {
		t.Errorf("the steps name a key that does not exist:\n%s", again.out)
	}
}
