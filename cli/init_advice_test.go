package cli

import (
	"regexp"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
)

func TestInitAndLintNameEveryReasonForStoppingFirst(t *testing.T) {
	summary := initIn(t, map[string]string{"Dockerfile": copiesAll, "compose.yaml": `services:
  web:
    build: .
    ports: ["8000:8000"]
    volumes: [files:/app/files]
    x-mainstay: {host: shop.test, port: 8000}
volumes: {files: {}}
`})
	for _, output := range []string{summary, words(run(t, "lint").err)} {
		wantParts(t, output,
			"compose.yaml:4:5:", "web stops first because it publishes a port", "compose.override.yaml",
			"compose.yaml:5:15:", "web stops first because it writes to volume files", overlap.SharedLine)
	}
	wantParts(t, summary, "Give web a healthcheck")
	wantParts(t, run(t, "init").out, "\n    "+overlap.SharedLine+"\n")
}

func TestInitWarnsOfMigrationsThatGetNoBackup(t *testing.T) {
	const (
		database = "  db: {image: postgres, volumes: [/data]}\n"
		oneOff   = "  migrate: {build: ., command: bin/rails db:prepare, depends_on: [db]}\n"
		waits    = "depends_on: {migrate: {condition: service_completed_successfully}}"
		starts   = `ENTRYPOINT ["/app/bin/start"]`
	)
	for name, tc := range map[string]struct{ instruction, script, web, others, want string }{
		"a script":         {starts, "./bin/rails db:prepare", "", database, "bin/start:2"},
		"the Dockerfile":   {"CMD php artisan migrate && php-fpm", "", "", database, "Dockerfile:4"},
		"the command":      {"", "", "command: sh -c './manage.py migrate; serve'", database, "compose.yaml:2"},
		"a replaced CMD":   {"CMD php artisan migrate && php-fpm", "", "command: serve", database, ""},
		"a comment":        {starts, "serve # do not migrate", "", database, ""},
		"an unused script": {"", "./bin/rails db:prepare", "", database, ""},
		"no database":      {starts, "./bin/rails db:prepare", "", "", ""},
		"a one-off":        {starts, "./bin/rails db:prepare", waits, database + oneOff, ""},
	} {
		t.Run(name, func(t *testing.T) {
			summary := initIn(t, map[string]string{
				"Dockerfile":   copiesAll + tc.instruction,
				"bin/start":    "#!/bin/sh\n" + tc.script,
				"compose.yaml": "services:\n  web: {build: ., " + tc.web + "}\n" + tc.others,
			})
			if tc.want == "" {
				wantNoParts(t, summary, "migrations")
			} else {
				wantParts(t, summary, tc.want+" seems to run migrations", "no backup", "service_completed_successfully")
			}
		})
	}
}

func TestInitWarnsOfLaravelsCompiledViews(t *testing.T) {
	summaryOf := func(program, target, command string) string {
		return initIn(t, map[string]string{
			program:        "",
			"Dockerfile":   copiesAll + "CMD " + command,
			"compose.yaml": "services:\n  app: {build: ., volumes: ['files:" + target + "']}\nvolumes: {files: {}}",
		})
	}
	wantParts(t, summaryOf("artisan", "/app/storage", "php-fpm"),
		"compose.yaml:2 keeps Laravel's compiled views", "only storage/app", "view:cache")
	wantNoParts(t, summaryOf("artisan", "/app/storage/app", "php-fpm"), "Laravel")
	wantNoParts(t, summaryOf("artisan", "/app/storage", "php artisan view:cache && php-fpm"), "Laravel")
	wantNoParts(t, summaryOf("Gemfile", "/app/storage", "puma"), "Laravel")
}

func TestInitKeepsComposeFilesOutOfTheImage(t *testing.T) {
	const project = "services:\n  web: {build: .}\n"
	image := func() string {
		return regexp.MustCompile(object.BuiltImageHost + `/\S+`).FindString(run(t, "render").out)
	}
	initIn(t, map[string]string{"Dockerfile": copiesAll, "compose.yaml": project})
	before := image()
	writeFile(t, "compose.yaml", project+"  zap: {image: a, x-mainstay: {schedule: '0 3 * * *'}}\n")
	if after := image(); before == "" || after != before {
		t.Errorf("a new task has changed the image from %q to %q", before, after)
	}

	initAndRender(t, map[string]string{"Dockerfile": "FROM a\nCOPY compose.yaml /", "compose.yaml": project})
}

func TestInitDoesNotWarnOfTheUploadsOfOneOffServices(t *testing.T) {
	summary := initIn(t, map[string]string{"Dockerfile": copiesAll, "compose.yaml": `services:
  digest: {build: ., x-mainstay: {schedule: '0 3 * * *'}}
  migrate: {build: .}
  web: {build: ., depends_on: {migrate: {condition: service_completed_successfully}}}
`})
	wantParts(t, summary, "uploads or SQLite files of web would be lost")
}

func TestLintNotesACopyWhosePatternMatchesNothing(t *testing.T) {
	for instruction, want := range map[string]string{
		"COPY target/*.jar app.jar":        "target/*.jar",
		"COPY pom.xml build/libs/*.jar ./": "build/libs/*.jar",
		"COPY *.jar app.jar":               "*.jar",
		"COPY pom.xml yarn.lock* ./":       "",
		"COPY pom.xml src/*.lock ./":       "",
		"COPY src/*.java ./":               "",
	} {
		t.Run(instruction, func(t *testing.T) {
			initIn(t, map[string]string{"Dockerfile": "FROM scratch\n" + instruction, "pom.xml": "", "src/A.java": ""})
			if notes := words(run(t, "lint").err); want == "" {
				wantNoParts(t, notes, "is not in Git")
			} else {
				wantParts(t, notes, "Dockerfile:2:1:", want+" is not in Git", "generate it in a stage")
			}
		})
	}
}

func TestLintAcceptsValuesThatComposeAndCrontabAccept(t *testing.T) {
	initIn(t, map[string]string{"compose.yaml": `services:
  web: {image: web, x-mainstay: {host: shop.test, port: "${PORT:-8000}"}}
  a: {image: web, x-mainstay: {schedule: "0 3 * * 7"}}
  b: {image: web, x-mainstay: {schedule: "0 7 7 7 1,5-7"}}
  c: {image: web, x-mainstay: {schedule: "0 3 * * 1-7/3,*/7"}}
`})
	wantParts(t, run(t, "render").out, "port: 8000", "0 3 * * 0\n", "0 7 7 7 1,5,6,0\n", "0 3 * * 1,4,0,*/7\n")
}

func TestInitWarnsOfLostUploadsOnlyBehindTheProxy(t *testing.T) {
	wantParts(t, initIn(t, map[string]string{
		"Dockerfile":   copiesAll,
		"compose.yaml": "services: {app: {build: .}, nginx: {build: ., depends_on: [app]}}",
	}), "SQLite files of app would be lost")
}
