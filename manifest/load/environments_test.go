package load_test

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const twoEnvironments = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: shop}
spec:
  compose:
  - {name: shop, files: [compose.yaml], envFile: production.env}
  - {name: staging, files: [compose.yaml], envFile: staging.env}
`

// environments returns a repository whose service web has some keys from line 4 on.
func environments(keys string) map[string]string {
	return map[string]string{
		"mainstay.yaml":  twoEnvironments,
		"compose.yaml":   "services:\n  web:\n    image: web:1\n    " + keys + "\n",
		".gitignore":     ".env.*\n/.envs/\n",
		".env":           "PASSWORD=of-the-laptop\nONLY_LOCAL=of-the-laptop\n",
		"production.env": "PASSWORD=of-shop\nPORT=81\nHOST=shop.example.com\n",
		"staging.env":    "PASSWORD=of-staging\nPORT=82\nHOST=staging.example.com\n",
	}
}

func TestP11EnvFileReplacesDotEnvEverywhere(t *testing.T) {
	for _, keys := range []string{
		"environment: {A: $PASSWORD, B: '${ONLY_LOCAL:-}'}",
		"environment: [PASSWORD, ONLY_LOCAL]",
		"env_file: .env",
		"env_file: [{path: ./.env, required: false}]",
		"env_file: backend/.env",
		"env_file: .env.production",
		"env_file: [.envs/.production/.django, api/.env.local]",
		"volumes: ['./.env:/app/.env:ro']",
		"secrets: [all]\nsecrets: {all: {file: .env}}",
		"environment: {A: $PASSWORD}\nx-mainstay: {env_file: [.env]}",
	} {
		set, problems := loadtest.Load(t, environments(keys))
		got := map[string][]string{}
		for _, o := range set.Objects {
			if secret, ok := o.Object.(*corev1.Secret); ok {
				values := regexp.MustCompile(`of-[a-z-]+`).FindAllString(fmt.Sprintf("%s", secret.Data), -1)
				got[secret.Namespace] = append(got[secret.Namespace], values...)
			}
		}
		want := map[string][]string{"shop": {"of-shop"}, "staging": {"of-staging"}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the projects have the values %v, and the problems %q", keys, got, problems)
		}
	}
}

func TestP11EnvFileReplacesOnlyWhatGitIgnoresAndTheServiceRequires(t *testing.T) {
	for _, tc := range []struct{ keys, file, text, problem string }{
		{keys: "env_file: [{path: .env.local, required: false}]"},
		{keys: "env_file: .env.public", file: ".env.public", text: "A=b\n"},
		{keys: "env_file: deleted.env", problem: "list it in .gitignore"},
		{keys: "env_file: a/.env.public", file: "a/.gitignore", text: "!.env.public\n", problem: "no such file"},
		{keys: "label_file: .env.labels", problem: "no such file"},
	} {
		files := environments(tc.keys)
		if tc.file != "" {
			files[tc.file] = tc.text
		}
		set, problems := loadtest.Load(t, files)
		if (problems == nil) != (tc.problem == "") || !strings.Contains(fmt.Sprint(problems), tc.problem) {
			t.Errorf("%s: got the problems %q", tc.keys, problems)
		}
		for _, o := range set.Objects {
			if secret, ok := o.Object.(*corev1.Secret); ok && secret.Data["PASSWORD"] != nil {
				t.Errorf("%s: the service gets the envFile", tc.keys)
			}
		}
	}
}

func TestEnvFileReplacesAnIgnoredFileOfAnInclude(t *testing.T) {
	files := environments("\ninclude: [{path: db/db.yaml, env_file: db/db.env}]")
	files["db/db.yaml"], files["db/.gitignore"] = "services: {db: {image: 'db:$PORT'}}", "/db.env"
	if _, problems := loadtest.Load(t, files); problems != nil {
		t.Errorf("got the problems %q", problems)
	}
}

func TestP3MissingEnvFileIsOneProblemAtItsEntry(t *testing.T) {
	files := environments("env_file: .env\n    command: echo $PASSWORD")
	delete(files, "staging.env")
	_, problems := loadtest.Load(t, files)
	if len(problems) != 1 || !strings.HasPrefix(problems[0], "mainstay.yaml:7:") {
		t.Errorf("got the problems %q", problems)
	}
}

func TestP13EnvironmentsShareNothing(t *testing.T) {
	const share = "driver_opts: {type: nfs, device: ':/data'}"
	for _, tc := range []struct {
		keys, noun string
		line       int
	}{
		{"container_name: web", "container name", 4},
		{"ports: ['81:80']", "port", 4},
		{"network_mode: host", "network", 4},
		{"network_mode: bridge", "network", 4},
		{"x-mainstay: {host: a.example.com, port: 80}", "host", 4},
		{"labels: ['traefik.enable=true', 'traefik.http.routers.a.rule=Host(`a.example.com`)']", "host", 4},
		{"volumes: ['/srv/data:/data']", "directory", 4},
		{"volumes: ['./data:/data']\nx-mainstay: {directory: /srv/shop}", "directory", 4},
		{"volumes: ['data:/data']\nvolumes: {data: {" + share + "}}", "directory", 4},
		{"volumes: ['data:/data']\nvolumes: {data: {name: data}}", "volume", 5},
		{"volumes: ['data:/data']\nvolumes: {data: {external: true}}", "volume", 5},
		{"networks: [back]\nnetworks: {back: {name: back}}", "network", 5},
		{"networks: [proxy]\nnetworks: {proxy: {external: true}}", "network", 5},
	} {
		_, problems := loadtest.Load(t, environments(tc.keys))
		want := fmt.Sprintf(`^compose.yaml:%d:.* shop and staging would share this %s: .*$`, tc.line, tc.noun)
		if !regexp.MustCompile(want).MatchString(strings.Join(problems, "\n")) {
			t.Errorf("%s: got the problems %q", tc.keys, problems)
		}
	}
}

func TestVariablesKeepEnvironmentsApart(t *testing.T) {
	_, problems := loadtest.Load(t, environments(`container_name: ${COMPOSE_PROJECT_NAME}-web
    ports: ['${PORT}:80']
    x-mainstay: {host: $HOST}
    volumes: ['data:/a', './data:/b', '/srv/${COMPOSE_PROJECT_NAME}:/c', '/srv/fonts:/d:ro']
volumes: {data: {}}`))
	if problems != nil {
		t.Errorf("got the problems %q", problems)
	}
}

func TestSecondEntryNeedsItsOwnNameAndEnvFile(t *testing.T) {
	for want, edit := range map[string]*strings.Replacer{
		"give it a name of its own": strings.NewReplacer("name: staging, ", ""),
		"give it its own envFile":   strings.NewReplacer("staging.env", "./production.env"),
		"envFile below --path":      strings.NewReplacer("staging.env", "../staging.env"),
		"both get the namespace":    strings.NewReplacer("name: staging", "name: shop"),
	} {
		files := environments("")
		files["mainstay.yaml"] = edit.Replace(twoEnvironments)
		if got := loadtest.ProblemsOf(t, files); !strings.Contains(got, want) {
			t.Errorf("want %q in the problems:\n%s", want, got)
		}
	}
}

func TestNotesOnWhatAnEnvironmentExposes(t *testing.T) {
	sealed := loadtest.Encrypt(t, loadtest.NewKey(t), "shared.env", "", "TOKEN=secret\n")
	with := func(keys string, more map[string]string) map[string]string {
		files := environments(keys)
		maps.Copy(files, more)
		return files
	}
	const dockerfile = "FROM scratch\nCOPY . /app\n"
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"a variable without a value": {
			Files: with("", map[string]string{"staging.env": "PASSWORD=\n"}),
			Want:  []string{"has no value for PASSWORD"},
		},
		"a replaced file": {
			Files: environments("env_file: .env.production"),
			Want:  []string{"compose.yaml:4: … Git ignores .env.production, so all variables"},
		},
		"shared secrets": {
			Files: with("env_file: shared.env", map[string]string{"shared.env": sealed}),
			Want:  []string{"is read by the projects shop and staging"},
		},
		"ciphertext in the image": {
			Files: with("build: .", map[string]string{"Dockerfile": dockerfile, "staging.env": sealed}),
			Want:  []string{"copies staging.env into the image"},
		},
		"a published database": {Files: environments("ports: ['$PORT:5432']"), Want: []string{"publishes PostgreSQL"}},
		"a local database":     {Files: environments("ports: ['127.0.0.1:$PORT:5432']")},
	})
}

func TestP9ScheduleIsCheckedAtItsLine(t *testing.T) {
	const daily = "x-mainstay: {schedule: '@daily'}"
	for keys, want := range map[string]string{
		"x-mainstay: {schedule: nightly}":                  "4:.*x-mainstay.schedule",
		"x-mainstay: {schedule: ''}":                       "4:.*is empty",
		"x-mainstay: {schedule: '@daily', timezone: Mars}": "4:.*x-mainstay.timezone",
		"x-mainstay: {timezone: UTC}":                      "4:.*needs a schedule",
		daily + "\n    ports: ['80:80']":                   "4:.*serves no requests",
		daily + "\n  b: {image: b, depends_on: [web]}":     "5:.*runs on a schedule",
	} {
		got := loadtest.ProblemsOf(t, map[string]string{"shop/compose.yaml": environments(keys)["compose.yaml"]})
		if !regexp.MustCompile("compose.yaml:" + want).MatchString(got) {
			t.Errorf("%s: got the problems:\n%s", keys, got)
		}
	}
}
