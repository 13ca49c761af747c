package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// testRegistry hands out tokens to one user. Each tag has an index of two architectures.
type testRegistry struct {
	t    *testing.T
	host string

	mu      sync.Mutex
	indexes map[string]map[string][]byte // by repository and tag; guarded by mu
	pushes  int                          // guarded by mu
}

// startRegistry starts a registry, and gives the user a Docker configuration with its password.
func startRegistry(t *testing.T) *testRegistry {
	r := &testRegistry{t: t, indexes: map[string]map[string][]byte{}}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.host = strings.TrimPrefix(server.URL, "http://")
	for _, variable := range []string{"XDG_CACHE_HOME", "XDG_CONFIG_HOME", "DOCKER_CONFIG"} {
		t.Setenv(variable, t.TempDir())
	}
	r.logIn("hunter2")
	return r
}

func (r *testRegistry) logIn(password string) {
	config := fmt.Sprintf(`{"auths": {%q: {"username": "ada", "password": %q}}}`, r.host, password)
	writeFile(r.t, filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), config)
}

// push gives a tag a new index, and returns the image as NAME:TAG@DIGEST.
func (r *testRegistry) push(image string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pushes++
	var manifests []string
	for _, architecture := range []string{"amd64", "arm64"} {
		const text = `{"mediaType": %q, "digest": %q, "size": 1, "platform": {"os": "linux", "architecture": %q}}`
		digest := remote.DigestOf(fmt.Append(nil, r.pushes, architecture))
		manifests = append(manifests, fmt.Sprintf(text, ocispec.MediaTypeImageManifest, digest, architecture))
	}
	index := []byte(`{"schemaVersion": 2, "manifests": [` + strings.Join(manifests, ", ") + `]}`)
	name, tag, _ := strings.Cut(image, ":")
	if r.indexes[name] == nil {
		r.indexes[name] = map[string][]byte{}
	}
	r.indexes[name][tag] = index
	return r.host + "/" + image + "@" + remote.DigestOf(index)
}

func (r *testRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name, rest, _ := strings.Cut(strings.TrimPrefix(req.URL.Path, "/v2/"), "/")
	scope := "repository:" + name + ":pull"
	tag, isManifest := strings.CutPrefix(rest, "manifests/")
	index := r.indexes[name][tag]
	switch _, password, _ := req.BasicAuth(); {
	case req.URL.Path == "/token" && password == "hunter2":
		json.NewEncoder(w).Encode(map[string]string{"token": req.FormValue("scope")})
	case req.Header.Get("Authorization") != "Bearer "+scope:
		w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="http://%s/token",scope=%q`, r.host, scope))
		w.WriteHeader(http.StatusUnauthorized)
	case rest == "tags/list":
		json.NewEncoder(w).Encode(map[string]any{"tags": slices.Sorted(maps.Keys(r.indexes[name]))})
	case !isManifest || req.Method != http.MethodHead:
		r.t.Errorf("%s %s counts against a registry's limits", req.Method, req.URL.Path)
	case index == nil || !strings.Contains(req.Header.Get("Accept"), ocispec.MediaTypeImageIndex):
		w.WriteHeader(http.StatusNotFound)
	default:
		w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
		w.Header().Set("Content-Length", fmt.Sprint(len(index)))
		w.Header().Set("Docker-Content-Digest", remote.DigestOf(index))
	}
}

func expectRun(t *testing.T, code int, command string, parts ...string) outcome {
	t.Helper()
	got := run(t, strings.Fields(command)...)
	if got.code != code {
		t.Fatalf("%s: %+v", command, got)
	}
	wantParts(t, got.out+got.err, parts...)
	return got
}

func expectFile(t *testing.T, name, want string) {
	t.Helper()
	if diff := cmp.Diff(want, textOfFile(t, name)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func composeWith(web, db string) string {
	return "services:\n  web:\n    image: " + web + " # the site\n  db:\n    image: '" + db + "'\n"
}

// versionOf returns TAG@DIGEST.
func versionOf(image string) string { return strings.SplitN(image, ":", 3)[2] }

func TestUpdateRecordsTheDigestOfATagThatMoves(t *testing.T) {
	r := startRegistry(t)
	web, db := r.push("web:latest"), r.push("db:17")
	written := composeWith(r.host+"/web", r.host+"/db:17")
	inDirectory(t, map[string]string{"shop/compose.yaml": written, "renovate.json": `{"extends": []}`})
	expectRun(t, 1, "update --check", "service shop/web: "+r.host+"/web latest → latest@sha256:")
	expectFile(t, "shop/compose.yaml", written)
	expectRun(t, 0, "update", "git add shop/compose.yaml &&")
	quoted := func(image string) string { return `"` + image + `"` }
	expectFile(t, "shop/compose.yaml", composeWith(quoted(web), db))
	if got := expectRun(t, 0, "update --check", "up to date"); got.out != "" {
		t.Errorf("nothing is newer, but the output is %q", got.out)
	}
	for _, name := range []string{"web", "shop/web", r.host + "/web"} {
		web = r.push("web:latest")
		r.push("db:17")
		expectRun(t, 0, "update "+name)
		expectFile(t, "shop/compose.yaml", composeWith(quoted(web), db))
	}
	expectRun(t, 1, "update wbe", "did you mean web?")
}

func TestUpdateMovesVersionTags(t *testing.T) {
	r := startRegistry(t)
	images := map[string]string{}
	for tag := range strings.FieldsSeq("1.2.3-alpine 1.2.10-alpine 1.2.11 1.3.0-alpine 2.0.0-alpine") {
		images[tag] = r.push("web:" + tag)
	}
	pod := func(image string) string { return podRunning("web", "'"+image+"'", "") }
	inDirectory(t, map[string]string{"web.yaml": pod(r.host + "/web:1.2.3-alpine"), "renovate.json": "{}"})
	for _, step := range [][2]string{{"", "1.2.3-alpine"}, {"--patch", "1.2.10-alpine"}, {"--minor", "1.3.0-alpine"}} {
		expectRun(t, 0, "update "+step[0])
		expectFile(t, "web.yaml", pod(images[step[1]]))
	}
}

func TestUpdateGoesOnAfterAnImageFails(t *testing.T) {
	r := startRegistry(t)
	db := r.push("db:17")
	local := podRunning("local", "'"+r.host+"/local:1'", ", imagePullPolicy: Never")
	fixed := podRunning("fixed", "'"+r.host+"/fixed@"+remote.DigestOf(nil)+"'", "")
	inDirectory(t, map[string]string{
		"shop/compose.yaml": composeWith(r.host+"/web:1", r.host+"/db:17"),
		"pods.yaml":         local + fixed,
	})
	r.logIn("wrong")
	expectRun(t, 2, "update --check", "access to db is denied", "2 images could not be updated")
	r.logIn("hunter2")
	expectRun(t, 2, "update", "Cannot update "+r.host+"/web:1 in service shop/web", "1 image could not", "git add")
	expectFile(t, "shop/compose.yaml", composeWith(r.host+"/web:1", db))
}

func TestUpdateKeepsTheVariablesOfCompose(t *testing.T) {
	r := startRegistry(t)
	web, db := r.host+"/web:${TAG}", r.host+"/db:${DB:-1}"
	inDirectory(t, map[string]string{"shop/compose.yaml": composeWith(web, db), "shop/.env": "TAG=1\n"})
	for range 2 {
		newWeb, newDB := r.push("web:1"), r.push("db:1")
		expectRun(t, 0, "update")
		expectFile(t, "shop/.env", "TAG="+versionOf(newWeb)+"\n")
		expectFile(t, "shop/compose.yaml", composeWith(web, r.host+"/db:${DB:-"+versionOf(newDB)+"}"))
	}

	db = r.host + "/db:${TAG}" // one variable cannot hold two digests
	inDirectory(t, map[string]string{"shop/compose.yaml": composeWith(web, db), "shop/.env": "TAG=1\n"})
	for _, note := range []string{"compose.yaml:3: the digest overrides the variable", ""} {
		newWeb, newDB := r.push("web:1"), r.push("db:1")
		expectRun(t, 0, "update", note)
		expectFile(t, "shop/compose.yaml", composeWith(web+versionOf(newWeb)[1:], db+versionOf(newDB)[1:]))
	}
}

func TestUpdateOverridesOnlyThePresentTagOfASharedBase(t *testing.T) {
	r := startRegistry(t)
	base := func(tag string) string { return podRunning("web", "'"+r.host+"/web:"+tag+"'", "") }
	inDirectory(t, map[string]string{
		"base/web.yaml":           base("v1"),
		"base/kustomization.yaml": "resources: [web.yaml]\n",
		"home/kustomization.yaml": "resources: [../base]\n",
		"work/kustomization.yaml": "resources: [../base]\n",
	})
	clitest.Shell(t, "git init -q")
	for range 2 {
		image := r.push("web:v1")
		expectRun(t, 0, "update --path home", "git add home/kustomization.yaml &&")
		expectRun(t, 0, "render home", image)
	}
	writeFile(t, "base/web.yaml", base("v2"))
	expectRun(t, 0, "render home", "/web:v2\n")
}

// startChartHost serves version 1.N.0 of a chart, where N is minor. The chart runs three images of a registry.
func startChartHost(t *testing.T, r *testRegistry, minor *atomic.Int32) string {
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		version := fmt.Sprintf("1.%d.0", minor.Load())
		if req.URL.Path == "/index.yaml" {
			fmt.Fprintf(w, "entries: {shop: [{version: %s, urls: [shop.tgz]}]}", version)
			return
		}
		pod := func(name, version, more string) string {
			text := podRunning(name, `"`+r.host+"/"+name+":"+version+`"`, "")
			return strings.Replace(text, "{name: "+name, "{name: "+name+more, 1)
		}
		w.Write(remote.Pack(map[string][]byte{
			"shop/Chart.yaml": []byte("apiVersion: v2\nname: shop\nversion: " + version + "\n"),
			"shop/templates/a.yaml": []byte(pod("web", "{{ .Values.web.tag }}", "") +
				pod("db", "{{ .Values.db.tag }}{{ with .Values.db.digest }}@{{ . }}{{ end }}",
					`, labels: {version: "{{ .Values.db.tag }}"}`) +
				pod("cache", "{{ .Values.cache.tag }}", `, labels: {version: "{{ .Values.cache.tag }}"}`) +
				pod("helper", "{{ .Chart.Version }}", "")),
		}))
	}))
	t.Cleanup(host.Close)
	return host.URL
}

func TestUpdateMovesChartsAndTheImagesInTheirValues(t *testing.T) {
	r := startRegistry(t)
	var minor atomic.Int32
	release := `{apiVersion: source.toolkit.fluxcd.io/v1, kind: HelmRepository, metadata: {name: charts},
spec: {url: "` + startChartHost(t, r, &minor) + `"}}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: shop}
spec:
  chart: {spec: {chart: shop, version: 1.x, sourceRef: {kind: HelmRepository, name: charts}}}
  values:
    web:
      tag: v1
    db:
      tag: v1
    cache:
      tag: v1
`
	inDirectory(t, map[string]string{"shop.yaml": release})
	for range 2 {
		web, db, cache := r.push("web:v1"), r.push("db:v1"), r.push("cache:v1")
		chart := fmt.Sprintf("shop 1.%d.0", minor.Add(1))
		expectRun(t, 1, "update --check", chart)
		expectRun(t, 0, "update", chart, "Skipped 1 image", "git add shop.yaml mainstay.lock .mainstay/remote &&")
		expectRun(t, 0, "render --offline", web, db, cache, fmt.Sprintf("/helper:1.%d.0\n", minor.Load()))
		text := textOfFile(t, "shop.yaml")
		wantParts(t, text, "tag: "+versionOf(web), "tag: v1\n      digest: sha256:")
		if strings.Count(text, "kustomize:") != 1 { // for the chart that takes no digest
			t.Errorf("want one post-renderer:\n%s", text)
		}
	}
	expectRun(t, 0, "update --check", "up to date")
	minor.Add(1)
	r.push("web:v1")
	if got := expectRun(t, 0, "update web", "Pod default/web"); strings.Contains(got.out, "shop 1.") {
		t.Errorf("the chart has moved: %s", got.out)
	}
	r.push("web:v1")
	if got := expectRun(t, 0, "update shop", "shop 1.3.0"); strings.Contains(got.out, "web") {
		t.Errorf("an image has moved: %s", got.out)
	}
}

// startTeamRepository serves a Git repository. push commits a ConfigMap with a value to its branch main.
func startTeamRepository(t *testing.T) (url string, push func(value string)) {
	root := t.TempDir()
	git, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}
	host := httptest.NewServer(&cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: env})
	t.Cleanup(host.Close)
	clitest.Shell(t, "git init -qb main "+root+"/team")
	return host.URL + "/team", func(value string) {
		writeFile(t, root+"/team/a.yaml", strings.Replace(configMap("a", value), "}", ", namespace: default}", 1))
		clitest.Shell(t, "cd "+root+"/team; git add .; git commit -qm change")
	}
}

func TestP9BranchOfAnotherRepositoryIsNotedAndMovedByUpdate(t *testing.T) {
	flux := func(spec string) string {
		return `{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: team},
spec: {sourceRef: {kind: GitRepository, name: team}}}
---
{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: team}, spec: {url: "ADDRESS",
` + spec + "}}"
	}
	for text, place := range map[string]string{
		flux("interval: 1m,\nref: {branch: main}"):                                         "team.yaml:6",
		argoApplication("default", "repoURL: 'ADDRESS', path: .,\n  targetRevision: HEAD"): "team.yaml:8",
	} {
		clitest.NewClone(t)
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		url, push := startTeamRepository(t)
		push("first")
		writeFile(t, "fleet/team.yaml", strings.Replace(text, "ADDRESS", url, 1))
		expectRun(t, 0, "lint fleet", place, "the branch is pinned to one commit", "`mainstay update`")
		expectRun(t, 0, "lock fleet --update", "1 input locked")
		push("second")
		expectRun(t, 1, "update --path fleet --check", "+ "+url)
		expectRun(t, 0, "render fleet", "first")
		expectRun(t, 0, "update --path fleet team", "git add fleet/mainstay.lock")
		expectRun(t, 0, "render fleet", "second")
	}
}
