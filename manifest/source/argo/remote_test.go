package argo_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// absent is a remote.Fetcher that has nothing. It counts the requests, and keeps the name of their last Secret.
type absent struct {
	requests atomic.Int64
	secret   atomic.Value
}

func (a *absent) Fetch(_ context.Context, request remote.Request) (remote.Download, error) {
	a.requests.Add(1)
	for _, secret := range request.Secrets {
		a.secret.Store(secret.Name)
	}
	return remote.Download{}, &remote.Error{Code: object.CodeUndeclaredReference, Message: "is absent"}
}

func problemsOf(t *testing.T, l *load.Loader, manifests string) string {
	t.Helper()
	_, problems, err := l.Load(t.Context(), load.Files(map[string][]byte{"a.yaml": []byte(manifests)}, ""))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(problems)
}

func setInProject(project, generator string) string {
	set := applicationSet("generators: ["+generator+"]", "{{path.basename}}")
	return strings.Replace(set, "    spec:\n", "    spec:\n      project: '"+project+"'\n", 1)
}

func TestGitGeneratorFetchesOnlyWhatItsProjectAllows(t *testing.T) {
	const git = "git: {repoURL: 'https://example.com/other', directories: [path: '*']}"
	for _, generator := range []string{git, "matrix: {generators: [clusters: {}, " + git + "]}"} {
		for allowed, want := range map[string]string{"other": "is absent", "infra": "not among the sourceRepos"} {
			fetcher := &absent{}
			project := projectWith("p", "argocd", "sourceRepos: ['https://example.com/"+allowed+"']")
			got := problemsOf(t, &load.Loader{Fetcher: fetcher}, setInProject("p", generator)+project)
			isFetched := fetcher.requests.Load() > 0
			isReported := strings.Contains(got, "a.yaml:5:") && strings.Contains(got, want)
			if !isReported || isFetched != (allowed == "other") {
				t.Errorf("%s, only %s allowed: fetched: %t, problems: %s", generator, allowed, isFetched, got)
			}
		}
	}
}

func TestOnlyTenantsNeedPermissionToGenerateFromThisRepository(t *testing.T) {
	const git = "git: {" + url + ", directories: [path: envs/eu]}"
	set := strings.Replace(setInProject("{{path.basename}}", git), url+", path: base",
		"repoURL: 'https://example.com/charts', chart: cert-manager, targetRevision: 1.0.0", 1)
	projects := projectWith("eu", "argocd", "sourceRepos: ['https://example.com/charts']") +
		projectWith("tenant", "argocd", allowAll)
	if got := loadPath(t, map[string]string{"a.yaml": set + projects}, nil); len(got) > 0 {
		t.Errorf("the cluster's own set: %q", got)
	}
	cluster := map[string]string{"a.yaml": inProject("tenant", "tenant") + projects}
	got := strings.Join(loadPath(t, cluster, map[string]string{"tenant/set.yaml": set}), "\n")
	if !strings.Contains(got, "set.yaml:5: is not among the sourceRepos of the project eu") {
		t.Errorf("a tenant's set: %s", got)
	}
}

func secret(name, labels, data string) string {
	const text = "---\n{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: argocd, labels: {%s}}, " +
		"stringData: {%s}}\n"
	return fmt.Sprintf(text, name, labels, data)
}

const remoteSource = "source: {repoURL: 'https://example.com/team/app', path: app}"

func TestMostSpecificCredentialsAreUsed(t *testing.T) {
	credentials := func(name, secretType, path string) string {
		return secret(name, "argocd.argoproj.io/secret-type: "+secretType, "url: 'https://example.com/"+path+"'")
	}
	manifests := application(remoteSource) + credentials("other", "repository", "team/other")
	for _, c := range []struct{ name, secretType, path string }{
		{"host", "repo-creds", ""},
		{"team", "repo-creds", "team"},
		{"app", "repository", "team/app.git"},
	} {
		fetcher := &absent{}
		manifests += credentials(c.name, c.secretType, c.path)
		if problemsOf(t, &load.Loader{Fetcher: fetcher}, manifests); fetcher.secret.Load() != c.name {
			t.Errorf("the Secret is %v, want %s", fetcher.secret.Load(), c.name)
		}
	}
}

func TestRemoteSourcesDoNotDecodeOtherSecrets(t *testing.T) {
	const applications, size = 100, 200_000
	manifests := secret("large", "", "a: "+strings.Repeat("x", size))
	for i := range applications {
		manifests += "---\n" + named(application(remoteSource), fmt.Sprint("a", i), "argocd")
	}
	l := &load.Loader{Fetcher: &absent{}}
	problemsOf(t, l, manifests) // fills the cache
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	problemsOf(t, l, manifests)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > applications*size {
		t.Errorf("%d bytes were allocated: a copy of the Secret for each application", allocated)
	}
}

func TestOtherBranchIsRemoteInput(t *testing.T) {
	const pinned, substituted = "names another revision", "the cluster follows another branch"
	for _, c := range []struct {
		revision, followed, local string
		isFetched                 bool
		note                      string
	}{
		{revision: "HEAD", followed: "production"},
		{revision: "main"},
		{revision: "main", followed: "main"},
		{revision: "main", followed: "production", note: substituted},
		{revision: "refs/heads/production", followed: "production"},
		{revision: "production", local: "production"},
		{revision: "production", followed: "main", isFetched: true, note: pinned},
		{revision: "v1.0.0", isFetched: true, note: pinned},
	} {
		fetcher := &absent{}
		l := &load.Loader{Fetcher: fetcher, OwnURLs: []string{"https://example.com/infra.git"}, LocalBranch: c.local}
		tree := load.Files(map[string][]byte{
			"app.yaml":    []byte(application("source: {" + url + ", path: base, targetRevision: " + c.revision + "}")),
			"base/a.yaml": []byte(configMap("a", "")),
		}, "")
		set, _, err := l.LoadWith(t.Context(), tree, load.Options{Branch: c.followed})
		if err != nil {
			t.Fatal(err)
		}
		notes := fmt.Sprint(set.Notes)
		hasNote := strings.Contains(notes, "targetRevision")
		if fetcher.requests.Load() > 0 != c.isFetched || hasNote != (c.note != "") || !strings.Contains(notes, c.note) {
			t.Errorf("%+v: %d requests, notes: %s", c, fetcher.requests.Load(), notes)
		}
	}
}
