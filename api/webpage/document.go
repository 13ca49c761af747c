package webpage

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"sync"
)

//go:embed static
var files embed.FS

// modules are the page's scripts. Each comes after those that it imports.
var modules = []string{"dom", "server", "parts", "plan", "commits", "workloads", "logs", "main"}

// policy lets the page run only its own script and style, and makes the browser refuse to parse strings as HTML.
const policy = "default-src 'none'; script-src %s; style-src %s; img-src data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// document is the whole page with its Content-Security-Policy.
type document struct {
	html   []byte
	policy string
}

// thePage joins all files into one document. Fetching them one by one would take a third of the time to the first view.
var thePage = sync.OnceValue(func() document {
	script, style := joinModules(), read("page.css")
	logo := read("icon.svg")
	icon := "data:image/svg+xml;base64," + base64.StdEncoding.EncodeToString([]byte(logo))
	parts := strings.NewReplacer("{script}", script, "{style}", style, "{logo}", logo, "{icon}", icon)
	html := parts.Replace(read("index.html"))
	return document{html: []byte(html), policy: fmt.Sprintf(policy, hashSource(script), hashSource(style))}
})

// joinModules returns the modules as one, without their imports and exports. So they all share one scope.
func joinModules() string {
	var script strings.Builder
	for _, name := range modules {
		script.WriteString(read(name + ".js"))
	}
	return regexp.MustCompile(`(?m)^import [^;]*;\n|^export `).ReplaceAllString(script.String(), "")
}

// read returns a file with LF line endings, because browsers normalize them before hashing.
func read(name string) string {
	content, err := files.ReadFile("static/" + name)
	if err != nil {
		panic("webpage: " + name + " is not embedded")
	}
	return strings.ReplaceAll(string(content), "\r\n", "\n")
}

// hashSource returns the expression by which a policy allows exactly this script or style.
func hashSource(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
