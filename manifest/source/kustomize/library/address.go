package library

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"
)

// Address is where a remote reference leads: to a file at an HTTP address, or into a Git repository.
type Address struct {
	URL    string
	IsFile bool
	Path   string // in the repository
	Ref    string // a branch, a tag or a commit; "" for the default branch
}

var (
	// gitHost matches the part of an address before the repository's path: a URL's, or one in the manner of scp.
	gitHost = regexp.MustCompile(`(?i)^((ssh|https?)://[^/]+/|[a-z][a-z0-9-]*@[^/:]+[/:]|github\.com[/:])`)
	// gitPaths split the rest into the repository and the path in it. The first that matches counts.
	gitPaths = []*regexp.Regexp{
		regexp.MustCompile(`^(.*?_git/[^/]+)(.*)$`),
		regexp.MustCompile(`^(.+?)//(.*)$`),
		regexp.MustCompile(`^(.+?\.git)(/.*)?$`),
		regexp.MustCompile(`^([^/]+/[^/]+)(.*)$`),
	}
	httpAddress = regexp.MustCompile(`(?i)^https?://[^/]+/`)
	filePath    = regexp.MustCompile(`(?i)\.(ya?ml|json)(/raw)?$|/raw/|/download/|^[^/]*$`)
)

// parseAddress returns nil if the text is no address that kustomize supports. Kustomize tells a file from a repository
// by requesting both. Here the address alone decides, so that a locked repository needs no request.
func parseAddress(text string, as Role) *Address {
	if strings.HasPrefix(strings.ToLower(text), "git::") {
		text = text[len("git::"):]
	}
	location, query, _ := strings.Cut(text, "?")
	host := gitHost.FindString(location)
	rest := location[len(host):]
	isGit := strings.Contains(rest, "//") || strings.Contains(rest+"/", ".git/")
	needsFile := as == Config || as == Data
	switch {
	case host == "":
		return nil
	case httpAddress.MatchString(host) && (needsFile || as == Resource && !isGit && filePath.MatchString(rest)):
		return &Address{URL: text, IsFile: true}
	case needsFile:
		return nil
	case strings.HasPrefix(strings.ToLower(host), "github.com"):
		host = "https://github.com/"
	case !strings.Contains(host, "://"):
		host = host[:len(host)-1] + ":"
	}
	options, _ := url.ParseQuery(query) // kustomize ignores an invalid query, too
	for _, pattern := range gitPaths {
		if found := pattern.FindStringSubmatch(rest); found != nil {
			ref := cmp.Or(options.Get("ref"), options.Get("version"))
			return &Address{URL: host + found[1], Path: strings.Trim(found[2], "/"), Ref: ref}
		}
	}
	return nil
}
