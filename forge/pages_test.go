package forge_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
)

func TestPagesAreWebURLsWithoutCredentials(t *testing.T) {
	for name, tc := range map[string]struct{ repo, kind, url, want string }{
		"GitHub": {
			repo: "github.com:ops/deploy.git",
			want: "https://github.com/ops/deploy/edit/env/a%23b/{path}#L{line}",
		},
		"GitLab": {
			repo: "ssh://gitlab.example.com:2222/a/b/c.git",
			want: "https://gitlab.example.com/a/b/c/-/edit/env/a%23b/{path}",
		},
		"Forgejo": {
			repo: "https://codeberg.org/ops/deploy",
			want: "https://codeberg.org/ops/deploy/_edit/env/a%23b/{path}",
		},
		"Bitbucket": {
			repo: "bitbucket.org:ops/deploy",
			want: "https://bitbucket.org/ops/deploy/src/env/a%23b/{path}?mode=edit&at=env/a%23b",
		},
		"Bitbucket Data Center": {
			repo: "https://bitbucket.example.com/scm/ops/deploy.git",
			want: "https://bitbucket.example.com/projects/ops/repos/deploy/browse/{path}?at=env/a%23b#{line}",
		},
		"credentials in the settings": {
			kind: "gitea",
			url:  "https://ada:hunter2@git.example.com/ops/deploy?token=hunter2",
			want: "https://git.example.com/ops/deploy/_edit/env/a%23b/{path}",
		},
		"unknown host": {repo: "https://git.example.com/ops/deploy"},
		"local":        {repo: "/srv/github/deploy.git", kind: "github"},
		"script":       {kind: "github", url: "javascript://github.com/ops/deploy"},
	} {
		got, ok := forge.ResolveAddress(tc.repo, tc.kind, tc.url).Pages("env/a#b")
		if got.Edit != tc.want || ok != (tc.want != "") {
			t.Errorf("%s: got %q, %v, want %q", name, got.Edit, ok, tc.want)
		}
	}
}
