package worktree

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// gitIgnore decides which untracked files `git add` skips. go-git's matcher is not used, because it differs from Git
// when a "!" pattern names a directory. It also lacks support for the user's global ignore file and for linked
// worktrees.
type gitIgnore struct {
	root        string
	foldCase    bool
	globalRules []ignoreRule            // rules from the global ignore file and info/exclude
	byDir       map[string][]ignoreRule // all rules for the entries of a directory; later rules win
	dirs        map[string]bool         // whether a directory is ignored
}

// ignoreRule is one line of an ignore file.
type ignoreRule struct {
	dir      string   // the directory of the ignore file, with a trailing slash; "" for the root
	segments []string // a pattern for each path segment below dir
	negated  bool
	dirsOnly bool
}

func newGitIgnore(c *clone, settings map[string]string) *gitIgnore {
	g := &gitIgnore{
		root:     c.root,
		foldCase: settings["ignorecase"] == "true",
		byDir:    map[string][]ignoreRule{},
		dirs:     map[string]bool{},
	}
	global := userGitFile("ignore")
	if file, set := settings["excludesfile"]; set {
		global = configuredPath(file, c.root)
	}
	g.globalRules = append(g.readRules(global, ""), g.readRules(filepath.Join(c.commonDir, "info", "exclude"), "")...)
	return g
}

// ignores reports whether Git ignores a path. name is relative to the worktree's root. Everything below an ignored
// directory is also ignored.
func (g *gitIgnore) ignores(name string, isDir bool) bool {
	if ignored, known := g.dirs[name]; name == "" || known && isDir {
		return ignored
	}
	ignored := g.ignores(parentOf(name), true)
	for _, rule := range slices.Backward(g.rules(parentOf(name))) {
		if ignored {
			break
		}
		if rule.matches(g.fold(name), isDir) {
			ignored = !rule.negated
			break
		}
	}
	if isDir {
		g.dirs[name] = ignored
	}
	return ignored
}

// parentOf returns the directory of a slash-separated path, "" for the root.
func parentOf(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

func (g *gitIgnore) fold(text string) string {
	if g.foldCase {
		return strings.ToLower(text)
	}
	return text
}

func (g *gitIgnore) rules(dir string) []ignoreRule {
	rules, known := g.byDir[dir]
	if known {
		return rules
	}
	rules = g.globalRules
	if dir != "" {
		rules = g.rules(parentOf(dir))
	}
	file := filepath.Join(g.root, filepath.FromSlash(dir), ".gitignore")
	if info, err := os.Lstat(file); err == nil && info.Mode().IsRegular() { // Git ignores a symlink here
		rules = slices.Concat(rules, g.readRules(file, strings.TrimPrefix(dir+"/", "/")))
	}
	g.byDir[dir] = rules
	return rules
}

// readRules returns the rules of an ignore file for the directory dir. Like Git, it skips a file that it cannot read.
func (g *gitIgnore) readRules(file, dir string) (rules []ignoreRule) {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		line = strings.TrimRight(line, "\r\n")
		pattern := strings.TrimRight(line, " ")
		if strings.HasSuffix(pattern, `\`) && pattern != line {
			pattern += " "
		}
		if pattern != "" && pattern[0] != '#' {
			rules = append(rules, parseIgnoreRule(g.fold(pattern), g.fold(dir)))
		}
	}
	return rules
}

func parseIgnoreRule(pattern, dir string) ignoreRule {
	rule := ignoreRule{dir: dir}
	pattern, rule.negated = strings.CutPrefix(pattern, "!")
	pattern, rule.dirsOnly = strings.CutSuffix(pattern, "/")
	if !strings.Contains(pattern, "/") {
		pattern = "**/" + pattern
	}
	pattern = escapeOrSet.ReplaceAllStringFunc(strings.TrimPrefix(pattern, "/"), translateCharClass)
	rule.segments = strings.Split(pattern, "/")
	if rule.segments[len(rule.segments)-1] == "**" { // a trailing ** matches at least one segment
		rule.segments = append(rule.segments, "*")
	}
	return rule
}

var (
	// escapeOrSet matches an escaped character or a set such as [a-z]. The capture group holds the members of the set.
	escapeOrSet = regexp.MustCompile(`\\.|\[[!^]?(\]?(?:\[:\w+:\]|\\.|[^\]])*)\]`)
	// setMember matches a class, a range or a character in a set.
	setMember = regexp.MustCompile(`\[:\w+:\]|\\?(.)(?:-\\?(.))?`)
)

// translateCharClass translates a match of escapeOrSet for path.Match, which has no classes such as [:digit:] and
// rejects a plain "-" or "]" in a set.
func translateCharClass(text string) string {
	if text[0] != '[' {
		return text
	}
	set := "["
	if text[1] == '!' || text[1] == '^' {
		set = "[^"
	}
	for _, m := range setMember.FindAllStringSubmatch(escapeOrSet.FindStringSubmatch(text)[1], -1) {
		if m[1] != "" {
			set += `\` + m[1] + `-\` + cmp.Or(m[2], m[1])
			continue
		}
		class, err := regexp.Compile("[" + m[0] + "]")
		for c := rune(1); err == nil && c <= unicode.MaxASCII; c++ {
			if c != '/' && class.MatchString(string(c)) {
				set += `\` + string(c)
			}
		}
	}
	return set + "]"
}

func (r ignoreRule) matches(name string, isDir bool) bool {
	return (isDir || !r.dirsOnly) && matchSegments(r.segments, strings.Split(strings.TrimPrefix(name, r.dir), "/"))
}

// matchSegments reports whether a path's segments match a pattern's segments. ** matches any number of segments.
func matchSegments(patterns, parts []string) bool {
	for ; len(patterns) > 0 && len(parts) > 0; patterns, parts = patterns[1:], parts[1:] {
		if patterns[0] == "**" {
			return matchSegments(patterns[1:], parts) || matchSegments(patterns, parts[1:])
		}
		if matched, _ := path.Match(patterns[0], parts[0]); !matched { // a malformed pattern matches nothing
			return false
		}
	}
	return len(patterns) == 0 && len(parts) == 0
}
