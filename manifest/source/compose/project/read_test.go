package project_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

type files = map[string]string

// web returns a project whose service has one more field, on line 4.
func web(field string) files {
	return files{"shop/compose.yaml": "services:\n  web:\n    image: web:1\n    " + field + "\n"}
}

func with(all files, name, text string) files {
	all[name] = text
	return all
}

func problemsOf(t *testing.T, all files) (lines []string) {
	t.Helper()
	_, err := projecttest.TryRead(t, all)
	problems, ok := errors.AsType[source.Problems](err)
	if !ok {
		t.Fatalf("error = %v, want problems", err)
	}
	for _, p := range problems {
		lines = append(lines, fmt.Sprintf("%s:%d:%d: %s", p.Path, p.Line, p.Column, p.Message))
	}
	return lines
}

// layered uses every way to combine files.
var layered = files{
	"shop/compose.yaml": `include: [../db/compose.yaml]
x-common: &common
  restart: always
services:
  web:
    <<: *common
    extends: {file: ../lib/base.yaml, service: app}
    image: web:${TAG}
    ports:
      - 8000-8001:80-81
      - 22:22
    environment:
      - KEPT=1
      - CHANGED=1
      - INHERITED
      - ABSENT
    env_file: [web.env, {path: optional.env, required: false}]
    dns: 192.0.2.1
    cap_add: [CHOWN]
    depends_on: {db: {condition: service_healthy, required: false}}
    label_file: labels
  debug: {image: "${UNSET}", profiles: [debug], env_file: missing.env}
`,
	"shop/compose.override.yaml": `services:
  web:
    ports: ["9000:90/udp"]
    environment: {CHANGED: no}
    volumes: [./new:/data]
    dns: !reset null
    cap_add: !override [KILL]
    depends_on: {db: {restart: true}}
`,
	"shop/.env":    "# tags\nTAG=2\nINHERITED='a b'\n",
	"shop/web.env": "KEPT=2\nMULTI=\"a\nb\"\nURL=web-${TAG}\n",
	"shop/labels":  "team=shop\n",
	"lib/base.yaml": `services:
  root: {user: www, volumes: [./conf:/conf, ./old:/data]}
  app: {extends: root}
  other: {image: "${UNSET}"}
`,
	"db/compose.yaml": "services:\n  db:\n    image: db:${TAG}-${FLAVOR}\n    volumes: [./init:/init]\n",
	"db/.env":         "TAG=1\nFLAVOR=slim\n",
}

func readLayered(t *testing.T) *project.Project {
	p, err := projecttest.ReadFile(t, layered, "shop/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestReadCombinesFiles(t *testing.T) {
	p := readLayered(t)
	w, db := p.Services["web"], p.Services["db"]
	got := []string{
		fmt.Sprint(p.ServiceNames(), p.DisabledServiceNames()),
		fmt.Sprint(w.Image, " ", db.Image, " ", w.User, " ", w.Restart),
		fmt.Sprint(w.Environment.ToMapping(), len(w.Environment)),
		fmt.Sprint(w.Volumes, db.Volumes),
		fmt.Sprint(w.DNS, w.CapAdd, w.Labels),
		fmt.Sprint(w.DependsOn["db"].Condition, " ", w.DependsOn["db"].Required, w.DependsOn["db"].Restart),
	}
	for _, port := range w.Ports {
		got = append(got, fmt.Sprint(port.Published, ":", port.Target, "/", port.Protocol))
	}
	want := []string{
		"[db web] [debug]",
		"web:2 db:2-slim www always",
		"map[CHANGED:no INHERITED:a b KEPT:1 MULTI:a\nb URL:web-2] 5",
		"[lib/conf:/conf:rw shop/new:/data:rw] [db/init:/init:rw]",
		"[] [KILL] map[team:shop]",
		"service_healthy false true",
		"8000:80/tcp", "8001:81/tcp", "22:22/tcp", "9000:90/udp",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestKeysKnowTheirOrigin(t *testing.T) {
	p := readLayered(t)
	for key, want := range map[string]string{
		"web":                       "shop/compose.yaml:5 secret",
		"web image":                 "shop/compose.yaml:8 secret",
		"web restart":               "shop/compose.yaml:3",
		"web user":                  "lib/base.yaml:2",
		"web ports 1 target":        "shop/compose.yaml:10",
		"web ports 2":               "shop/compose.yaml:11",
		"web ports 3":               "shop/compose.override.yaml:3",
		"web volumes 0 source":      "lib/base.yaml:2",
		"web volumes 1":             "shop/compose.override.yaml:5",
		"web environment KEPT":      "shop/compose.yaml:13",
		"web environment CHANGED":   "shop/compose.override.yaml:4",
		"web environment INHERITED": "shop/compose.yaml:15 secret",
		"web environment URL":       "shop/web.env:4 secret",
		"web labels team":           "shop/labels:1",
		"web hostname":              "shop/compose.yaml:5",
		"db volumes 0":              "db/compose.yaml:4",
	} {
		k := project.Key(strings.Fields("services " + key))
		got := fmt.Sprintf("%s:%d", p.Place(k).Path, p.Place(k).Line)
		if p.IsSecret(k) {
			got += " secret"
		}
		if got != want {
			t.Errorf("%s: %s, want %s", k, got, want)
		}
	}
}

func TestValuesMeanWhatTheyMeanInCompose(t *testing.T) {
	for written, want := range map[string]string{
		"yes": "yes", "Off": "Off", "True": "true", "22:22": "22:22", "0755": "493", "1.10": "1.1", "1_000": "1000",
		"$$HOME": "$HOME", "${UNSET:-x}": "x", "${COMPOSE_PROJECT_NAME}": "shop",
	} {
		p := projecttest.Read(t, web("environment:\n      y: "+written))
		got := *p.Services["web"].Environment["y"]
		if isSecret := p.IsSecret(project.Key{"services", "web"}); got != want || isSecret {
			t.Errorf("%s is %q, secret: %t; want %q", written, got, isSecret, want)
		}
	}
}

func TestProjectName(t *testing.T) {
	const services = "services: {web: {image: web}}\n"
	for want, all := range map[string]files{
		"myshop_1": {"apps/My Shop_1/compose.yaml": services},
		"default":  {"docker-compose.yml": services},
		"named":    {"shop/compose.yaml": services + "name: Named"},
		"last":     {"shop/compose.yaml": services + "name: first", "shop/compose.override.yml": "name: last"},
		"env":      {"shop/compose.yaml": services + "name: named", "shop/.env": "COMPOSE_PROJECT_NAME=env"},
		"listed": {
			"a/compose.yaml": services, "a/b.yaml": "name: listed",
			"a/.env": "COMPOSE_FILE=compose.yaml:b.yaml",
		},
		"second": {
			"shop/compose.yaml": services + "name: ${N}\nx-mainstay: {env_file: [b.env]}",
			"shop/.env":         "N=first", "shop/b.env": "N=second",
		},
	} {
		if got := projecttest.Read(t, all).Name; got != want {
			t.Errorf("name = %q, want %q", got, want)
		}
	}
}

func TestProfiles(t *testing.T) {
	p := projecttest.Read(t, files{"shop/.env": "COMPOSE_PROFILES=a", "shop/compose.yaml": `
x-mainstay: {profiles: [b]}
services:
  a: {image: a, profiles: [a], depends_on: {c: {condition: service_started, required: false}}}
  b: {image: b, profiles: [b]}
  c: {image: c, profiles: [c]}`})
	if got := fmt.Sprint(p.ServiceNames(), p.Services["a"].DependsOn); got != "[a b] map[]" {
		t.Errorf("services and dependencies = %s", got)
	}
}

func TestRawEnvFile(t *testing.T) {
	p := projecttest.Read(t, with(web("env_file: [{path: e, format: raw}]"), "shop/e", "#A=1\r\nB=\"$x\" # y\r\n"))
	if got := fmt.Sprint(p.Services["web"].Environment.ToMapping()); got != `map[B:"$x" # y]` {
		t.Errorf("environment = %s", got)
	}
}

func TestProblems(t *testing.T) {
	const at = "shop/compose.yaml:4:"
	bomb := "A0=0123456789abcdef\n"
	for i := range 17 {
		bomb += fmt.Sprintf("A%d=${A%d}${A%d}\n", i+1, i, i)
	}
	for name, tc := range map[string]struct {
		files files
		want  []string // the start of each problem
	}{
		"CR alone": {with(web("restart: always"), "shop/.env", "A=1\rB=2\r"), []string{
			"shop/.env:1:1: ends its lines with CR alone",
		}},
		"inner byte order mark": {with(web("restart: always"), "shop/.env", "A=1\n\uFEFFB=2\n"), []string{
			"shop/.env:2:1: begins with an invisible byte order mark",
		}},
		"unknown keys": {web("prots: [80]\n    hunter2: x"), []string{
			at + `5: services.web: unknown key "prots" (did you mean "ports"?)`,
			"shop/compose.yaml:5:5: services.web: unknown key: check",
		}},
		"type": {web("user: 1000"), []string{at + "5: services.web.user: must be text, not a number: quote it"}},
		"duration": {web("healthcheck: {test: x, interval: '5'}"), []string{
			at + "28: services.web.healthcheck.interval: must be a duration",
		}},
		"volume": {web("volumes: [/a, 'ab:/b:ro:c']"), []string{
			at + "19: services.web.volumes[1]: must be [SOURCE:]",
		}},
		"secret in a port": {with(web("ports: [80, $P]"), "shop/.env", "P=hunter2"), []string{
			at + "17: services.web.ports[1]: must be [[ADDRESS:]",
		}},
		"secret in a size": {with(web("mem_limit: $P"), "shop/.env", "P=hunter2"), []string{
			at + "5: services.web.mem_limit: must be a size, such as 512m or 2g (it uses the variable at shop/.env:1)",
		}},
		"secret in a reference": {with(web("networks: [$P]"), "shop/.env", "P=hunter2"), []string{
			at + "16: services.web.networks: network from shop/.env:1 is not declared",
		}},
		"unset": {web("ports: ['${A}:${B:?}']\n    user: ${C:-$D}"), []string{
			at + "13: services.web.ports[0]: variable A is not set: set it in shop/.env",
			at + "13: services.web.ports[0]: variable B is not set",
			"shop/compose.yaml:5:5: services.web.user: variable D is not set",
		}},
		"dollar in a password": {with(web("user: $P"), "shop/.env", "UNUSED=$x\nP=a$hunter2"), []string{
			"shop/.env:2:1: the $ in this value begins a variable",
		}},
		"env syntax": {with(web(""), "shop/.env", "A=1\nB=\"hunter2"), []string{"shop/.env:2:1: is not a line"}},
		"missing file": {web("env_file: .env"), []string{
			at + "5: services.web.env_file[0]: shop/.env is not in Git",
		}},
		"settings": {web("x-mainstay: {prot: 1, host: {}}\nx-mainstya: {}"), []string{
			at + `18: services.web.x-mainstay: unknown key "prot" (did you mean "port"?)`,
			at + "27: services.web.x-mainstay.host: must be text",
			`shop/compose.yaml:5:1: unknown key "x-mainstya" (did you mean "x-mainstay"?)`,
		}},
		"undeclared": {web("volumes: [dta:/data]\nvolumes: {data: {}}"), []string{
			at + `15: services.web.volumes[0]: volume dta is not declared (did you mean "data"?)`,
		}},
		"dependency cycle": {web("depends_on: [db]\n  db: {image: db, links: [web]}"), []string{
			at + "18: services.web.depends_on.db: the services wait for each other (db -> web -> db)",
		}},
		"extends cycle": {web("extends: {file: compose.yaml, service: web}"), []string{
			at + "5: services.web.extends: the services extend",
		}},
		"include cycle": {web("\ninclude: [compose.yaml]"), []string{
			"shop/compose.yaml:5:11: include[0]: the files include",
		}},
		"port range": {web("ports: [1-9000:1-9000]"), []string{
			at + "13: services.web.ports[0]: a service may publish at most",
		}},
		"variable bomb": {with(web(""), "shop/.env", bomb), []string{"shop/.env:18:1: is more than 1 MiB long"}},
		"adopt without a name": {files{
			"compose.yaml": "services:\n  a: {image: a}\nx-mainstay: {adopt: true}",
		}, []string{
			"compose.yaml:3:14: x-mainstay.adopt: needs the project's name",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			got := problemsOf(t, tc.files)
			if strings.Contains(fmt.Sprint(got), "hunter2") {
				t.Errorf("a secret is in %q", got)
			}
			if diff := cmp.Diff(tc.want, got, cmp.Comparer(func(a, b string) bool {
				return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
			})); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestWorkIsBounded(t *testing.T) {
	includes := files{"compose.yaml": "include: [0.yaml]", "30.yaml": "services: {a: {image: a}}"}
	aliases := "x-0: &a0 [x]\n"
	for i := range 30 {
		includes[fmt.Sprint(i, ".yaml")] = fmt.Sprintf("include: [%d.yaml, %[1]d.yaml]", i+1)
		aliases += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for want, all := range map[string]files{"more than 250000 values": includes, "aliases": {"compose.yaml": aliases}} {
		if got := problemsOf(t, all); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("problems = %q, want one with %q", got, want)
		}
	}
}

func TestSharedTextCountsForEachService(t *testing.T) {
	large := strings.Repeat("x", 200_000)
	for _, use := range []string{"extends: base", "environment: [A]", "env_file: [{path: .env, format: raw}]"} {
		text := "services:\n  base: {image: a, command: [" + large + "]}\n"
		for i := range 100 {
			text += fmt.Sprintf("  s%d: {image: a, %s}\n", i, use)
		}
		got := problemsOf(t, files{"compose.yaml": text, ".env": "A=" + large})
		if len(got) != 1 || !strings.Contains(got[0], "more than 250000 values") {
			t.Errorf("%s: problems = %q, want the limit", use, got)
		}
	}
}

func TestPortRangesAreNotParsedBeyondTheLimit(t *testing.T) {
	const services = 20
	text := "services:\n"
	for i := range services {
		text += fmt.Sprintf("  s%d: {image: a, ports: [1-65000]}\n", i)
	}
	got := problemsOf(t, files{"compose.yaml": text})
	if len(got) == 0 || len(got) >= services {
		t.Errorf("got %d problems, want them for the first few services", len(got))
	}
}

func TestReadIgnoresTheHost(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(home)
	file := filepath.Join(home, "f") // it is valid as an env file and as a Compose file
	if err := os.WriteFile(file, []byte("services: {web: {image: host}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, use := range []string{
		"env_file: %s", "label_file: %s", "extends: {service: web, file: %s}", "\ninclude: [%s]",
		"\nx-mainstay: {env_file: [%s]}",
	} {
		for name, want := range map[string]string{
			file: "a file of the host", "~/f": "a file of the host", "../../f": "outside", "../f": "no such file",
		} {
			if got := problemsOf(t, web(fmt.Sprintf(use, name))); !strings.Contains(got[0], want) {
				t.Errorf(use+": problems = %q, want %q", name, got, want)
			}
		}
	}
	if got := problemsOf(t, web("user: $HOME")); !strings.Contains(got[0], "variable HOME is not set") {
		t.Errorf("problems = %q, want HOME to be unset", got)
	}
	p := projecttest.Read(t, web("volumes: [~/f:/a, ../../f:/b]\n    environment: [HOME]"))
	got := fmt.Sprint(p.Services["web"].Volumes, p.Services["web"].Environment)
	if got != "[~/f:/a:rw ../f:/b:rw] map[]" {
		t.Errorf("volumes and environment = %s", got)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(layered["shop/compose.yaml"], layered["shop/compose.override.yaml"], layered["shop/.env"])
	f.Add("services: {a: {image: a, secrets: [s]}}\nsecrets: {s: {environment: S}}", "services: {a: !reset }", "S=1")
	f.Fuzz(func(t *testing.T, main, override, env string) {
		all := maps.Clone(layered)
		all["shop/compose.yaml"], all["shop/compose.override.yaml"], all["shop/.env"] = main, override, env
		_, err := projecttest.ReadFile(t, all, "shop/compose.yaml")
		problems, ok := errors.AsType[source.Problems](err)
		if err != nil && !ok {
			t.Fatal(err)
		}
		for _, p := range problems {
			if p.Path == "" || p.Code == "" {
				t.Errorf("problem without a place or a code: %s", p)
			}
		}
	})
}
