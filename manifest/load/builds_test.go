package load_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// sourceFiles has contents by path.
type sourceFiles map[string]string

func (f sourceFiles) with(name, text string) sourceFiles {
	changed := maps.Clone(f)
	changed[name] = text
	return changed
}

func (f sourceFiles) bytes() map[string][]byte {
	contents := map[string][]byte{}
	for name, text := range f {
		contents[name] = []byte(text)
	}
	return contents
}

func (f sourceFiles) tree() load.Tree { return load.Files(f.bytes(), "") }

func shopWith(services string) sourceFiles {
	return sourceFiles{
		"shop/compose.yaml": "services:\n" + services,
		"shop/Dockerfile":   "FROM busybox AS app\nCOPY src /src\n",
		"shop/src/main.sh":  "v1",
	}
}

const builtPod = `apiVersion: mainstay.dev/v1alpha1
kind: ImageBuild
metadata: {name: web}
spec: {image: web, context: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  initContainers: [{name: init, image: "docker.io/library/web:latest"}]
  containers: [{name: web, image: web}, {name: other, image: "web:2"}]
`

const releaseOfChart = `apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: app}
spec: {chart: {spec: {chart: ./chart, sourceRef: {kind: GitRepository, name: flux-system}}}}
`

func manifestsWith(text string) sourceFiles {
	files := shopWith("").with("app.yaml", text)
	delete(files, "shop/compose.yaml")
	return files
}

func mustLoadBuilds(t *testing.T, l *load.Loader, files sourceFiles, options load.Options) load.Set {
	t.Helper()
	set, problems, err := l.LoadWith(t.Context(), files.tree(), options)
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	return set
}

// imagesOf returns the image of each container, by the container's name.
func imagesOf(set load.Set) map[string]string {
	images := map[string]string{}
	for _, o := range set.Objects {
		if spec, _ := object.PodSpec(o.Object); spec != nil {
			for _, c := range append(spec.InitContainers, spec.Containers...) {
				images[c.Name] = c.Image
			}
		}
	}
	return images
}

func loadImages(t *testing.T, files sourceFiles) map[string]string {
	t.Helper()
	return imagesOf(mustLoadBuilds(t, new(load.Loader), files, load.Options{}))
}

func buildOf(t *testing.T, set load.Set, name string) *object.ImageBuildSpec {
	t.Helper()
	for _, o := range set.Objects {
		if b, ok := o.Object.(*object.ImageBuild); ok && b.Name == name {
			return &b.Spec
		}
	}
	t.Fatalf("there is no ImageBuild %s", name)
	return nil
}

func TestBuildsOfServicesWithSameInputsShareImage(t *testing.T) {
	images := loadImages(t, shopWith(`
  web: {build: ., image: example.com/shop}
  worker: {build: {dockerfile: Dockerfile}}
  migrate: {image: "example.com/shop:latest"}
  cron: {image: shop-worker}
  debug: {build: {args: [DEBUG=1]}}
  published: {build: ., image: example.com/shop, pull_policy: always}
`))
	if namespace, _, _ := object.ParseBuiltImage(images["web"]); namespace != "shop" {
		t.Fatalf("web has the image %s", images["web"])
	}
	for _, name := range []string{"worker", "migrate", "cron"} {
		if images[name] != images["web"] {
			t.Errorf("%s has the image %s, but web has %s", name, images[name], images["web"])
		}
	}
	if !object.IsBuiltImage(images["debug"]) || images["debug"] == images["web"] {
		t.Errorf("debug has the image %s, want one of its own", images["debug"])
	}
	if images["published"] != "example.com/shop" {
		t.Errorf("published has the image %s", images["published"])
	}
}

func TestBuildsInManifestsReplaceImages(t *testing.T) {
	for name, files := range map[string]sourceFiles{
		"plain": manifestsWith(builtPod),
		"helm": manifestsWith(releaseOfChart).with("chart/templates/all.yaml", builtPod).
			with("chart/Chart.yaml", "{apiVersion: v2, name: app, version: 1.0.0}"),
		"kustomize": manifestsWith(builtPod).with("kustomization.yaml", "resources: [app.yaml]"),
	} {
		set := mustLoadBuilds(t, new(load.Loader), files, load.Options{})
		images, built := imagesOf(set), buildOf(t, set, "web").Resolved.Image
		want := map[string]string{"web": built, "init": built, "other": "web:2"}
		if !object.IsBuiltImage(built) || !maps.Equal(images, want) {
			t.Errorf("%s: images = %v, and %s is built", name, images, built)
		}
		for _, o := range set.Objects {
			pod, ok := o.Object.(*corev1.Pod)
			if ok && (pod.Spec.Containers[0].ImagePullPolicy != corev1.PullIfNotPresent ||
				!bytes.Contains(o.Declared, []byte(built+`","imagePullPolicy":"IfNotPresent"`))) {
				t.Errorf("%s: the Pod is declared as %s", name, o.Declared)
			}
		}
	}
}

func TestP4CommitWithoutNewInputsChangesNoObject(t *testing.T) {
	var l load.Loader
	files := shopWith("  web: {build: .}")
	before := loadtest.Describe(t, &l, files.tree())
	if after := loadtest.Describe(t, &l, files.with("shop/README.md", "new").tree()); after != before {
		t.Errorf("a README changes\n%s\nto\n%s", before, after)
	}
	if loadtest.Describe(t, &l, files.with("shop/src/main.sh", "v2").tree()) == before {
		t.Error("new source code changes nothing")
	}
}

func TestBuildKeysOfCompose(t *testing.T) {
	files := sourceFiles{
		"compose.yaml":          "name: all\ninclude: [shop/stack.yml]\n",
		"shop/stack.yml":        "services:\n  web:\n    build: {target: app, args: [A=1, B, C], network: none}\n",
		"shop/.env":             "B=two",
		"shop/Dockerfile":       "FROM busybox AS app",
		"compose.override.yaml": "services:\n  web:\n    build: {args: {A: one}, labels: [a=b], pull: true}\n",
	}
	got := buildOf(t, mustLoadBuilds(t, new(load.Loader), files, load.Options{}), "web")
	wantArgs := map[string]string{"A": "one", "B": "two"}
	if got.Context != "shop" || got.Target != "app" || !maps.Equal(got.Args, wantArgs) ||
		got.Network != "none" || got.Labels["a"] != "b" || !got.Pull {
		t.Errorf("spec = %+v", got)
	}
}

func TestBuildProblems(t *testing.T) {
	key := loadtest.NewKey(t)
	withArg := shopWith("  web:\n    build:\n      args:\n        - A=${NPM_TOKEN}")
	encryptedArg := strings.Replace(builtPod, "context: shop", "context: shop, args: {A: hunter2}", 1)
	for want, files := range map[string]sourceFiles{
		"compose.yaml:2:9: service shop/web: services.web.build.context: shop/api is not in Git": shopWith(
			"  web: {build: api}"),
		"2:17: service shop/web: services.web.build.ssh: is not": shopWith("  web: {build: {ssh: [default]}}"),
		"shop/Dockerfile:2:1: service shop/web: shop/dist is not in Git": shopWith("  web: {build: .}").
			with("shop/Dockerfile", "FROM a\nCOPY dist ."),
		"has the same image name, but other inputs": shopWith(
			"  a: {build: .}\n  b: {build: {target: app}, image: shop-a}"),
		"a build cannot use another one's image": shopWith(
			"  a: {build: ., image: x}\n  b: {build: {dockerfile_inline: FROM x}}"),
		"compose.yaml:2:9: service shop/a: services.a.image: only Mainstay writes names below": shopWith(
			"  a:   {image: " + object.BuiltImage("other", strings.Repeat("0", object.BuildHashLength)) + "}"),
		"5:11: service shop/web: services.web.build.args.A: uses a variable that seems to be secret": withArg.
			with("shop/.env", "NPM_TOKEN=hunter2"),
		"5:11: service shop/web: services.web.build.args.A: uses an encrypted value": withArg.
			with("shop/.env", loadtest.Encrypt(t, key, ".env", "", "NPM_TOKEN=hunter2\n")),
		"spec.args: uses an encrypted value": manifestsWith(loadtest.Encrypt(t, key, "a.yaml", "^args$", encryptedArg)),
		"spec.resolved: is set by Mainstay": manifestsWith(
			strings.Replace(builtPod, "context: shop", "context: shop, resolved: {hash: a}", 1)),
		"Secret default/npm is not declared": manifestsWith(strings.Replace(builtPod, "context: shop",
			"context: shop, secrets: [{id: a, secretName: npm, key: token}]", 1)),
	} {
		_, problems := loadtest.Load(t, files)
		if len(problems) != 1 || !strings.Contains(problems[0], want) || strings.Contains(problems[0], "hunter2") {
			t.Errorf("problems = %q, want one with %q", problems, want)
		}
	}
}

func TestP11BuildHashHasCiphertextButNoValue(t *testing.T) {
	key := loadtest.NewKey(t)
	base := shopWith(`  web: {build: {secrets: [npm, {source: file, target: other}]}}
secrets: {npm: {environment: NPM_TOKEN}, file: {file: token.txt}}`).with("shop/token.txt", "plain")
	resolved := func(files sourceFiles, options load.Options) *object.ImageBuildSpec {
		return buildOf(t, mustLoadBuilds(t, &load.Loader{Server: &load.Server{Key: key}}, files, options), "web")
	}
	encrypted := func(value string) sourceFiles {
		return base.with("shop/.env", loadtest.Encrypt(t, key, ".env", "", "NPM_TOKEN="+value+"\n"))
	}
	files := encrypted("hunter2")
	planned := resolved(files, load.Options{})
	if len(planned.Secrets) != 2 || planned.Secrets[0].ID != "npm" || planned.Secrets[1].ID != "other" {
		t.Errorf("secrets = %+v", planned.Secrets)
	}
	if activated := resolved(files, load.Options{Decrypt: true}); activated.Resolved != planned.Resolved {
		t.Errorf("the plan has %+v, but the commit has %+v (P8)", planned.Resolved, activated.Resolved)
	}
	if resolved(encrypted("hunter2"), load.Options{Decrypt: true}).Resolved.Hash == planned.Resolved.Hash {
		t.Error("another ciphertext of the same value has the same hash, which confirms a guess")
	}
	if resolved(files.with("shop/token.txt", "guess"), load.Options{Decrypt: true}).Resolved != planned.Resolved {
		t.Error("the hash depends on a plain value")
	}
}

func TestP17ServiceWithBuildAndImageKeepsPulling(t *testing.T) {
	// None of this could be built, and an earlier version has accepted it.
	files := shopWith(`  web: {image: "example.com/web:1", build: {context: ../../web, ssh: [default], secrets: [npm]}}
  api: {image: "example.com/api:1", build: .}
  db: {image: postgres}
secrets: {npm: {environment: NPM_TOKEN}}`)
	var l load.Loader
	accepted := &load.Accepted{Level: object.BuildsLevel - 1, MayWaive: func(object.Problem) bool { return false }}
	deferrals := mustLoadBuilds(t, &l, files, load.Options{Accepted: accepted}).Deferrals

	set := mustLoadBuilds(t, &l, files.with("shop/src/main.sh", "v2"), load.Options{Deferrals: deferrals})
	if images := imagesOf(set); images["web"] != "example.com/web:1" || images["api"] != "example.com/api:1" {
		t.Errorf("images = %v", images)
	}
	isBuilt := func(d upgrade.Deferral) bool { return !slices.Contains(d.Rules, upgrade.Builds) }
	if pulled := slices.DeleteFunc(slices.Clone(set.Deferrals), isBuilt); len(pulled) != 2 || len(set.Contexts) != 0 {
		t.Errorf("deferrals = %+v, builds = %v", set.Deferrals, set.Contexts)
	}

	rest, _ := upgrade.Accept(set.Deferrals, []string{"Deployment shop/api"})
	images := imagesOf(mustLoadBuilds(t, &l, files, load.Options{Deferrals: rest}))
	if images["web"] != "example.com/web:1" || !object.IsBuiltImage(images["api"]) {
		t.Errorf("after accepting api, images = %v", images)
	}
}

func TestP17NewSourceEndsTheDeferredChangesOfItsService(t *testing.T) {
	files := shopWith("  web: {build: .}")
	var l load.Loader
	accepted := &load.Accepted{Level: object.BuildsLevel, MayWaive: func(object.Problem) bool { return false }}
	deferrals := mustLoadBuilds(t, &l, files, load.Options{Accepted: accepted}).Deferrals
	deferrals = slices.DeleteFunc(deferrals, func(d upgrade.Deferral) bool { return d.Object != "Deployment shop/web" })
	deferrals[0].Changes = []upgrade.Change{{Object: deferrals[0].Object}}

	for changed, want := range map[string]int{"README.md": 1, "shop/src/main.sh": 0} {
		set := mustLoadBuilds(t, &l, files.with(changed, "v2"), load.Options{Deferrals: deferrals})
		if len(set.Deferrals) != want {
			t.Errorf("after a change of %s, the deferrals are %+v", changed, set.Deferrals)
		}
	}
}

func TestP8PlanNeedsNoFilesOfBuilds(t *testing.T) {
	files := shopWith("  web: {build: .}")
	local := mustLoadBuilds(t, new(load.Loader), files, load.Options{})
	uploaded := sourceFiles{}
	for _, e := range local.Sources {
		uploaded[e.Path] = files[e.Path]
	}
	if len(uploaded) != 1 {
		t.Errorf("a plan uploads %v", uploaded)
	}
	onServer := mustLoadBuilds(t, new(load.Loader), uploaded, load.Options{Contexts: local.Contexts})
	if got, want := imagesOf(onServer)["web"], imagesOf(local)["web"]; got != want {
		t.Errorf("the server plans %s, but the commit has %s", got, want)
	}
}

func TestBuildOfAnotherRepository(t *testing.T) {
	const url, commit = "https://example.com/shop.git", "0123456789012345678901234567890123456789"
	local := shopWith("  web: {build: .}")
	download := remote.NewDownload(commit, commit, remote.Pack(local.bytes()))
	l := load.Loader{Fetcher: remote.Memory{{Type: remote.Git, URL: url, Revision: "v1"}: download}}
	files := sourceFiles{"shop/compose.yaml": "services: {web: {build: '" + url + "#v1:shop'}}"}
	set := mustLoadBuilds(t, &l, files, load.Options{})
	spec := buildOf(t, set, "web")
	if len(set.Inputs) != 1 || spec.Resolved.Commit != commit || spec.Resolved.Image != loadImages(t, local)["web"] {
		t.Errorf("inputs = %v, resolved = %+v", set.Inputs, spec.Resolved)
	}
	var archive bytes.Buffer
	if err := l.WriteBuildContext(t.Context(), &archive, "", files.tree(), spec); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(archive.String(), "src/main.sh") {
		t.Error("the archive lacks src/main.sh")
	}
}

func TestBuildGetsFilesOfSubmodule(t *testing.T) {
	const url = "https://example.com/lib.git"
	download := remote.NewDownload(blueCommit, blueCommit, remote.Pack(map[string][]byte{"main.sh": []byte("v1")}))
	l := load.Loader{Fetcher: remote.Memory{{Type: remote.Git, URL: url, Revision: blueCommit}: download}}
	copied := shopWith("  web: {build: .}")
	tree := layout{
		".gitmodules":          gitmodules("shop/src", url),
		"cluster/compose.yaml": "name: shop\nservices: {web: {build: ../shop}}",
		"shop/Dockerfile":      copied["shop/Dockerfile"],
		"shop/src":             blueCommit,
	}.commit(t)
	set, problems, err := l.Load(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	if got, want := imagesOf(set)["web"], loadImages(t, copied)["web"]; got != want {
		t.Errorf("image = %s, but with a copy of the submodule it is %s", got, want)
	}
	var archive bytes.Buffer
	err = l.WriteBuildContext(t.Context(), &archive, "", tree, buildOf(t, set, "web"))
	if err != nil || !strings.Contains(archive.String(), "v1\x00") {
		t.Errorf("%d bytes, error = %v", archive.Len(), err)
	}
}

func TestWriteBuildContextRefusesOtherFiles(t *testing.T) {
	var l load.Loader
	files, repo := shopWith("  web: {build: .}"), loadtest.NewRepo(t)
	spec := buildOf(t, mustLoadBuilds(t, &l, files, load.Options{}), "web")
	var archive bytes.Buffer
	err := l.WriteBuildContext(t.Context(), &archive, "", repo.At(repo.Files(files.with("shop/src/a", "")), ""), spec)
	if err == nil || archive.Len() > 0 {
		t.Errorf("another commit: %d bytes, error = %v", archive.Len(), err)
	}
	err = l.WriteBuildContext(t.Context(), &archive, "", repo.At(repo.Files(files), "shop"), spec)
	if err != nil || !strings.Contains(archive.String(), "v1\x00") {
		t.Errorf("the same files: %d bytes, error = %v", archive.Len(), err)
	}
}

func TestBuildIsPrivilege(t *testing.T) {
	approvals, _, err := (&load.Loader{Part: true}).Load(t.Context(), sourceFiles{"a.yaml": `
apiVersion: mainstay.dev/v1alpha1
kind: ImageBuild
metadata: {namespace: shop, name: web}
spec: {image: web, context: .}`}.tree())
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		exempt                []string
		approved, wantProblem bool
	}{
		"refused":  {wantProblem: true},
		"exempt":   {exempt: []string{"shop"}},
		"approved": {approved: true},
	} {
		minimum, err := policy.NewMinimum("baseline", tc.exempt)
		if err != nil {
			t.Fatal(err)
		}
		if tc.approved && len(minimum.SetObjects([]decode.Located{approvals.Objects[0].AsLocated()})) > 0 {
			t.Fatal("the approval has problems")
		}
		got := loadtest.Describe(t, &load.Loader{Minimum: minimum}, shopWith("  web: {build: .}").tree())
		if strings.Contains(got, "must not build outside of an exempt namespace") != tc.wantProblem {
			t.Errorf("%s: the result is %s", name, got)
		}
	}
}

func TestP9MountOverBuiltFilesHasANote(t *testing.T) {
	const dockerfile = `FROM busybox AS tools
COPY src /tools
FROM busybox AS base
COPY src unknown
WORKDIR /srv
FROM base
WORKDIR app
COPY src static/
COPY src /$DIR
`
	for mount, isNoted := range map[string]bool{
		"data:/srv/app/static":         true,
		"./src:/srv":                   true,
		"data:/srv/app/static/uploads": false,
		"data:/srv/app/stat":           false,
		"data:/tools":                  false,
		"data:/unknown":                false,
	} {
		files := shopWith("  web:\n    build: .\n    volumes: ['" + mount + "']\nvolumes: {data: {}}")
		set := mustLoadBuilds(t, new(load.Loader), files.with("shop/Dockerfile", dockerfile), load.Options{})
		var got string
		for _, note := range set.Notes {
			if strings.Contains(note.Message, "hides") {
				got += note.Text()
			}
		}
		isRight := strings.HasPrefix(got, "shop/compose.yaml:4:") &&
			strings.Contains(got, "hides what shop/Dockerfile:8 copies to /srv/app/static")
		if isNoted && !isRight || !isNoted && got != "" {
			t.Errorf("%s has the note %q", mount, got)
		}
	}
}

func TestP9LargeFileOfAnotherRepositoryIsRefused(t *testing.T) {
	const url = "https://example.com/shop.git"
	large := shopWith("").with("shop/src/cities.csv", strings.Repeat("x", limits.FileBytes+1))
	download := remote.NewDownload(blueCommit, blueCommit, remote.Pack(large.bytes()))
	l := load.Loader{Fetcher: remote.Memory{{Type: remote.Git, URL: url, Revision: blueCommit}: download}}
	submodule := layout{
		".gitmodules":          gitmodules("lib", url),
		"cluster/compose.yaml": "name: shop\nservices: {web: {build: ../lib/shop}}",
		"lib":                  blueCommit,
	}
	address := shopWith("  web: {build: '" + url + "#" + blueCommit + ":shop'}")
	for _, tree := range []load.Tree{submodule.commit(t), address.tree()} {
		const want = "src/cities.csv is in another repository, whose files may have at most 8 MiB"
		if got := loadtest.Describe(t, &l, tree); !strings.Contains(got, want) {
			t.Errorf("the result is %s", got)
		}
	}
}
