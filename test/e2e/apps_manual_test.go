package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// appEdit replaces the first occurrence of a text in a file of an application.
type appEdit struct{ file, old, replacement string }

const (
	djangoCompose = "docker-compose.prod.yml"
	appCompose    = "compose.yaml"
	sharedVolume  = "{x-mainstay: {shared: true}}"
	awaitsMigrate = "migrate: {condition: service_completed_successfully}"
)

// entrances give each application in testdata/apps its host name.
var entrances = map[string]appEdit{
	"django":  {djangoCompose, `ports: ["80:80"]`, "x-mainstay: {host: blog.test, port: 80}"},
	"express": {appCompose, `ports: ["3000:3000"]`, "x-mainstay: {host: blog.test, port: 3000}"},
	"laravel": {appCompose, `ports: ["8080:80"]`, "x-mainstay: {host: blog.test, port: 80}"},
	"rails":   {appCompose, `ports: ["3000:3000"]`, "x-mainstay: {host: blog.test, port: 3000}"},
}

// advisedEdits are the other changes that the manual asks for. Each team makes them during its day.
var advisedEdits = map[string][]appEdit{
	"django": {
		{djangoCompose, "  static:\n  media:\n", "  static: " + sharedVolume + "\n  media: " + sharedVolume + "\n"},
		{djangoCompose, "expose: [8000]", `expose: [8000]
    healthcheck: {test: [CMD, curl, -f, 'http://localhost:8000/']}`},
		{"config/settings.py", "ROOT_URLCONF", `SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")
ROOT_URLCONF`},
	},
	"express": {
		{appCompose, "build: .", "build: .\n    init: true"},
		{"src/server.js", "app.use(", "app.set('trust proxy', 1);\napp.use("},
	},
	"laravel": {
		{"docker/entrypoint.sh", `if [ "$1" = php-fpm ]; then php artisan migrate --force; fi` + "\n", ""},
		{appCompose, "    db: {", "    " + awaitsMigrate + "\n    db: {"},
		{appCompose, "  app:\n", `  migrate:
    <<: *laravel
    command: php artisan migrate --force
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
  app:
    healthcheck: {test: [CMD, php, -r, "exit(fsockopen('127.0.0.1', 9000) ? 0 : 1);"], interval: 10s}
`},
		{appCompose, "[storage:/var/www/html/storage]", "[storage:/var/www/html/storage/app]"},
		{appCompose, "  storage:\n", "  storage: " + sharedVolume + "\n"},
		{appCompose, "schedule:work", "schedule:work\n    init: true"},
		{"app/Http/Middleware/TrustProxies.php", "$proxies;", "$proxies = '*';"},
	},
	"rails": {
		{"bin/docker-entrypoint", `if [ "$2" = server ]; then ./bin/rails db:prepare; fi` + "\n", ""},
		{appCompose, "    db: {", "    " + awaitsMigrate + "\n    db: {"},
		{appCompose, "  web:\n", `  migrate:
    <<: *rails
    command: bin/rails db:prepare
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
  web:
    healthcheck: {test: [CMD, curl, -f, 'http://localhost:3000/up'], interval: 10s, start_period: 60s}
`},
		{appCompose, "  storage:\n", "  storage: " + sharedVolume + "\n"},
	},
}

var fencedBlock = regexp.MustCompile("(?s)```\\w+\n(.*?)```")

func TestManualHasTheLinesOfTheApplications(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/frameworks.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(page), "shop.example.com", "blog.test")
	headings := map[string]string{"django": "Django", "express": "Node.js", "laravel": "Laravel", "rails": "Rails"}
	for app, heading := range headings {
		_, section, _ := strings.Cut(text, "\n## "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		shown := map[string]bool{}
		for _, block := range fencedBlock.FindAllStringSubmatch(section, -1) {
			addLines(shown, block[1])
		}
		before, after := linesAroundEdits(t, app)
		for line := range shown {
			if !after[line] {
				t.Errorf("%s: the application lacks the manual's line %q", heading, line)
			}
		}
		for line := range after {
			if !before[line] && !shown[line] {
				t.Errorf("%s: the manual lacks the application's line %q", heading, line)
			}
		}
	}
}

// linesAroundEdits returns the lines of the files that a team edits, before and after it has done so.
func linesAroundEdits(t *testing.T, app string) (before, after map[string]bool) {
	before, after = map[string]bool{}, map[string]bool{}
	files := map[string]string{}
	for _, e := range append([]appEdit{entrances[app]}, advisedEdits[app]...) {
		if files[e.file] == "" {
			files[e.file] = templateOf(t, app, e.file)
			addLines(before, files[e.file])
		}
		if !strings.Contains(files[e.file], e.old) {
			t.Fatalf("%s of %s lacks %q", e.file, app, e.old)
		}
		files[e.file] = strings.Replace(files[e.file], e.old, e.replacement, 1)
	}
	for _, text := range files {
		addLines(after, text)
	}
	return before, after
}

func templateOf(t *testing.T, app, file string) string {
	if app == "express" && file == appCompose { // init writes it
		return "services:\n  web:\n    build: .\n    " + entrances[app].old
	}
	text, err := os.ReadFile("testdata/apps/" + app + "/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// addLines adds the lines of a text to a set, without indentation and comments.
func addLines(set map[string]bool, text string) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "# ")
		if line = strings.TrimSpace(line); line != "" {
			set[line] = true
		}
	}
}
