package load_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
)

// notesWith returns the notes that contain a text, one on each line.
func notesWith(set load.Set, text string) (found string) {
	for _, note := range set.Notes {
		if strings.Contains(note.Message, text) {
			found += note.Text() + "\n"
		}
	}
	return found
}

func TestImageThatCannotBeBuiltIsPulled(t *testing.T) {
	key := loadtest.NewKey(t)
	const web = "  web: {image: acme/web, build: %}\n"
	built := func(build string) string { return strings.Replace(web, "%", build, 1) }
	for reason, files := range map[string]sourceFiles{
		"shop/api.jar is not in Git": shopWith(built(".")).with("shop/Dockerfile", "FROM a\nCOPY api.jar ."),
		"shop/other is not in Git":   shopWith(built("other")),
		"is not supported":           shopWith(built("{ssh: [default]}")),
		"another one's image":        shopWith(built("{dockerfile_inline: FROM x}") + "  a: {image: x, build: .}"),
		"but other inputs":           shopWith(built("{target: app}") + "  a: {image: acme/web, build: .}"),
		"uses an encrypted value": shopWith(built("{args: [TOKEN]}")).
			with("shop/.env", loadtest.Encrypt(t, key, ".env", "", "TOKEN=hunter2\n")),
	} {
		t.Run(reason, func(t *testing.T) {
			l := &load.Loader{Server: &load.Server{Key: key}}
			set := mustLoadBuilds(t, l, files, load.Options{Decrypt: true})
			notes := notesWith(set, "is not built")
			if imagesOf(set)["web"] != "acme/web" || !strings.Contains(notes, reason) {
				t.Errorf("images = %v, notes = %s", imagesOf(set), notes)
			}
			if strings.Contains(notes, "ImageBuild") {
				t.Errorf("the notes name no service: %s", notes)
			}
			if set.Build(state.Key{Namespace: "shop", Name: "web"}) != nil {
				t.Error("the build is still declared")
			}
			delete(files, "shop/Dockerfile")
			planned := mustLoadBuilds(t, l, files, load.Options{Contexts: set.Contexts})
			if got := notesWith(planned, "is not built"); got != notes {
				t.Errorf("a plan has the notes %s (P8)", got)
			}
		})
	}
}

func TestP15MistakeDoesNotReplaceABuiltImage(t *testing.T) {
	good := mustLoadBuilds(t, new(load.Loader), shopWith("  web: {image: web, build: .}"), load.Options{})
	options := load.Options{ActiveBuilds: []*object.ImageBuild{good.Build(state.Key{Namespace: "shop", Name: "web"})}}
	for _, service := range []string{"web: {image: web", "renamed: {image: web", "web: {image: renamed"} {
		files := shopWith("  " + service + ", build: typo}")
		_, problems, err := new(load.Loader).LoadWith(t.Context(), files.tree(), options)
		if err != nil || len(problems) != 1 || !strings.Contains(problems[0].Message, "set pull_policy: always") {
			t.Errorf("%s: problems = %v, error = %v", service, problems, err)
		}
	}
}

func TestP9ImageOfAnotherBuildHasANote(t *testing.T) {
	const disabled = "  base: {build: ., image: acme/app, profiles: [build]}\n"
	withJobs := func(service string) sourceFiles {
		return shopWith("  web: {build: ., image: acme/app}").with("jobs/compose.yaml", "services:\n  a: "+service)
	}
	for name, tc := range map[string]struct {
		files       sourceFiles
		at, builder string
	}{
		"other project": {withJobs("{image: 'acme/app:latest'}"), "jobs/compose.yaml:2:", "shop/compose.yaml:2"},
		"published":     {files: withJobs("{image: acme/app, pull_policy: always}")},
		"own build":     {files: withJobs("{image: acme/app, build: ../shop}")},
		"other profile": {shopWith(disabled + "  a: {image: acme/app}"), "shop/compose.yaml:3:", "shop/base"},
		"default name": {
			shopWith("  base: {build: ., profiles: [b]}\n  a: {image: shop-base}"), "shop/compose.yaml:3:", "shop/base",
		},
		"base image": {
			shopWith(disabled+"  a: {build: a}").with("shop/a/Dockerfile", "\nFROM acme/app"),
			"shop/a/Dockerfile:2:", "shop/base",
		},
	} {
		notes := notesWith(mustLoadBuilds(t, new(load.Loader), tc.files, load.Options{}), "a push does not update it")
		isRight := strings.HasPrefix(notes, tc.at) && strings.Contains(notes, tc.builder)
		if !isRight || tc.at == "" && notes != "" {
			t.Errorf("%s: notes = %s", name, notes)
		}
	}
}
