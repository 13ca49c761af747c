package forge

import (
	"net/url"
	"strings"
)

// Pages holds the URLs of a repository's web pages, with the placeholders {commit}, {path} and {line}.
type Pages struct {
	Commit string `json:"commit"`
	Line   string `json:"line"`           // a line of a file in a commit
	Edit   string `json:"edit,omitempty"` // the editor for a file on the branch, or else the page that opens it
}

var (
	githubPages = Pages{
		Commit: "/commit/{commit}",
		Line:   "/blob/{commit}/{path}#L{line}",
		Edit:   "/edit/{branch}/{path}#L{line}",
	}
	giteaPages = Pages{
		Commit: "/commit/{commit}",
		Line:   "/src/commit/{commit}/{path}#L{line}",
		Edit:   "/_edit/{branch}/{path}",
	}
	gitlabPages = Pages{
		Commit: "/-/commit/{commit}",
		Line:   "/-/blob/{commit}/{path}#L{line}",
		Edit:   "/-/edit/{branch}/{path}",
	}
	azurePages = Pages{
		Commit: "/commit/{commit}",
		Line:   "?version=GC{commit}&path=/{path}&line={line}&lineEnd={line}&lineStartColumn=1&lineEndColumn=1",
		Edit:   "?version=GB{branch}&path=/{path}",
	}
	bitbucketPages = Pages{
		Commit: "/commits/{commit}",
		Line:   "/src/{commit}/{path}#lines-{line}",
		Edit:   "/src/{branch}/{path}?mode=edit&at={branch}",
	}
	bitbucketServerPages = Pages{
		Commit: "/commits/{commit}",
		Line:   "/browse/{path}?at={commit}#{line}",
		Edit:   "/browse/{path}?at={branch}#{line}",
	}
)

// Pages returns the web pages of the repository. They are http or https URLs without credentials. Edit is "" if branch
// is. ok is false if the forge is not known.
func (a Address) Pages(branch string) (pages Pages, ok bool) {
	kind, isKnown := kinds[a.Kind]
	host, parts, err := a.split()
	isWeb := strings.HasPrefix(host, "https://") || strings.HasPrefix(host, "http://")
	if !isKnown || err != nil || !isWeb {
		return Pages{}, false
	}
	api := &apiClient{access: &Access{}, webURL: host + joinEscaped(parts...)}
	if _, err := kind.newDriver(api, host, parts); err != nil { // it corrects webURL
		return Pages{}, false
	}
	pages = Pages{Commit: api.webURL + kind.pages.Commit, Line: api.webURL + kind.pages.Line}
	if branch != "" {
		pages.Edit = api.webURL + strings.ReplaceAll(kind.pages.Edit, "{branch}", escapePath(branch))
	}
	return pages, true
}

// escapePath escapes a path for any part of a URL, and keeps its slashes.
func escapePath(path string) string {
	return strings.NewReplacer("%2F", "/", "+", "%20").Replace(url.QueryEscape(path))
}
