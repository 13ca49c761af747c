package project

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// resolve returns the path in the repository of a name that is relative to dir. It leaves the paths of a host alone.
func resolve(dir, name string) string {
	if isHostPath(name) {
		return name
	}
	return path.Join(dir, ".", name)
}

func isHostPath(name string) bool { return path.IsAbs(name) || strings.HasPrefix(name, "~") }

// Find returns the file or directory that a path of the project leads to. It follows symbolic links. The error may be a
// *source.PathError.
func (p *Project) Find(ctx context.Context, name string) (filetree.Entry, error) {
	if name == "." {
		name = ""
	}
	target, err := p.Repository.RealPath(ctx, name)
	if err != nil {
		return filetree.Entry{}, err
	}
	if target != name {
		p.links[name] = cmp.Or(target, ".")
	}
	return p.Repository.Find(ctx, target)
}

// RealPath returns a path without its symbolic links. Find must have been called with it.
func (p *Project) RealPath(name string) string { return cmp.Or(p.links[name], name) }

// IsWrittenAsDirectory reports whether the project's files end a path with a slash anywhere.
func (p *Project) IsWrittenAsDirectory(name string) bool { return p.slashed[name] }

// displayPath returns the path that problems show for a file that has been looked up.
func (p *Project) displayPath(name string) string { return p.Repository.DisplayPath(p.RealPath(name)) }

// shellDirectory matches $PWD or $HOME at the start of a path.
var shellDirectory = regexp.MustCompile(`^\$(?:(PWD|HOME)|\{(PWD|HOME)\})([/:]|$)`)

// withoutShellDirectory replaces a $PWD that is not set with a dot, and such a $HOME with ~, where that means the same.
func (r *reader) withoutShellDirectory(template string, key Key, s scope) string {
	if !strings.HasPrefix(template, "$") || !isRelativeToProject(key) {
		return template
	}
	match := shellDirectory.FindStringSubmatch(template)
	if match == nil {
		return template
	}
	name, rest := match[1]+match[2], match[3]+template[len(match[0]):]
	switch _, isSet := s.variables[name]; {
	case !isSet && name == "HOME":
		return "~" + rest
	case !isSet && s.dir == r.Dir:
		return "." + rest
	}
	return template
}

func (r *reader) setHome() {
	home := r.variables["HOME"]
	if path.IsAbs(home.value) && len(home.unset) == 0 && !encrypted.HasPlaceholder(home.value) {
		r.Home = home.value
	}
}

// isRelativeToProject reports whether a value begins with a path that may be relative to the project's directory.
func isRelativeToProject(key Key) bool {
	for _, pattern := range []string{
		"services.*.volumes.*", "services.*.volumes.*.source", "services.*.env_file", "services.*.env_file.*",
		"services.*.env_file.*.path", "secrets.*.file", "configs.*.file",
	} {
		if key.matches(pattern) {
			return true
		}
	}
	return false
}

// InCheckout returns the path in the repository of a host's file that is in a checkout of it. x-mainstay.directory says
// where the checkout is. Otherwise the path must name the project's directory, or one that holds it.
func (p *Project) InCheckout(hostPath string) (name string, ok bool) {
	if !isHostPath(hostPath) {
		return "", false
	}
	hostPath = path.Clean(hostPath)
	if onHost := p.root.get(ExtensionKey, "directory").text(); path.IsAbs(onHost) {
		onHost = path.Clean(onHost)
		for dir := path.Clean(p.Dir); ; dir, onHost = path.Dir(dir), path.Dir(onHost) {
			if rest, isBelow := strings.CutPrefix(hostPath, onHost+"/"); isBelow {
				return path.Join(dir, rest), true
			}
			if dir == "." || path.Base(dir) != path.Base(onHost) {
				return "", false
			}
		}
	}
	for dir := path.Clean(p.Dir); dir != "."; dir = path.Dir(dir) {
		if i := strings.LastIndex(hostPath, "/"+dir+"/"); i >= 0 {
			return hostPath[i+1:], true
		}
	}
	return "", false
}

// readServiceEnvFile reads an entry of a service's env_file.
func (r *reader) readServiceEnvFile(ctx context.Context, f envFile, key Key, item *node) {
	isRequired := item.get("required").text() != "false"
	if name, ok := r.InCheckout(f.name); ok {
		f.name, item.get("path").scalar = name, name
		isRequired = true // the host may have it
		text := "is a file of the host, so the repository's file at that place is read instead"
		if len(item.allVariables()) == 0 {
			text = fmt.Sprintf("is a file of the host, so %s is read instead", display.Printable(r.displayPath(name)))
		}
		r.note(object.CodeSubstituted, item.place, "env_file: "+text+": to silence this note, write a relative path")
	}
	f.name = r.replaceMissingDotEnv(ctx, r.replaceDotEnv(f.name))
	if isRequired { // an optional one is the developers' own, and the service expects to run without it
		f.name = r.replaceIgnored(ctx, f.name, item.get("path"))
	}
	err := r.readEnvFile(ctx, f)
	if isRequired || !isNotExist(err) {
		r.checkFile(err, key, item, f.name)
	}
}

func isNotExist(err error) bool {
	failure, ok := errors.AsType[*source.PathError](err)
	return ok && failure.NotExist
}
