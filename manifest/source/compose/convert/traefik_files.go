package convert

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// fileSuffix ends the name of a Middleware from Traefik's files. Labels may define another one with that name.
const fileSuffix = ".file"

// maxFileValues limits the values that are read from a file of Traefik's, which aliases may multiply.
const maxFileValues = 20_000

// traefikFile is a YAML or TOML file that Traefik mounts.
type traefikFile struct {
	key    project.Key // the mount
	path   string      // as problems show it; "" if the Compose file has the content
	target string      // in the container
	text   []byte
}

// filesOf returns the files that a service mounts from Git.
func (t *traefikSetup) filesOf(ctx context.Context, s *service) (files []traefikFile, _ error) {
	add := func(name string, mount traefikFile) error {
		found, err := t.readFiles(ctx, name, mount)
		files = append(files, found...)
		return err
	}
	for i, v := range s.Volumes {
		if v.Type != types.VolumeTypeBind {
			continue
		}
		if err := add(v.Source, traefikFile{key: s.key.Child("volumes", i), target: v.Target}); err != nil {
			return nil, err
		}
	}
	for i, ref := range s.Configs {
		config := t.project.Configs[ref.Source]
		mount := traefikFile{key: s.key.Child("configs", i), target: cmp.Or(ref.Target, ref.Source)}
		if err := add(config.File, mount); err != nil {
			return nil, err
		}
		if config.Content != "" {
			mount.target, mount.text = path.Join("/", mount.target), []byte(config.Content)
			files = append(files, mount)
		}
	}
	return t.withOwnFiles(ctx, s, files)
}

// withOwnFiles adds Traefik's settings and its file provider's files, as far as ownFiles finds them.
func (t *traefikSetup) withOwnFiles(ctx context.Context, s *service, files []traefikFile) ([]traefikFile, error) {
	const usual = "/etc/traefik/traefik"
	static, err := t.ownFiles(ctx, s, usual+".yml", usual+".yaml", usual+".toml")
	if err != nil {
		return nil, err
	}
	files = append(files, static...)
	settings := settingsOf(s, files)
	directory, filename := settings["providers.file.directory"], settings["providers.file.filename"]
	dynamic, err := t.ownFiles(ctx, s, directory.value, filename.value)
	return append(files, dynamic...), err
}

// ownFiles returns the files at targets in the container, if they come from a mount of the project's directory by its
// path on the host. It reads no others, because a file that a project has read is not deployed as a manifest.
func (t *traefikSetup) ownFiles(ctx context.Context, s *service, targets ...string) (files []traefikFile, _ error) {
	for i, v := range s.Volumes {
		for _, target := range targets {
			rest, isBelow := strings.CutPrefix(target, path.Clean(v.Target)+"/")
			name, isInCheckout := t.project.InCheckout(path.Join(v.Source, rest))
			if !isBelow || !isInCheckout || name != path.Join(t.project.Dir, rest) {
				continue
			}
			found, err := t.readFiles(ctx, name, traefikFile{key: s.key.Child("volumes", i), target: target})
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
		}
	}
	return files, nil
}

// readFiles returns a mounted file, or the files of a mounted directory.
func (t *traefikSetup) readFiles(ctx context.Context, name string, mount traefikFile) (files []traefikFile, _ error) {
	inGit, isInCheckout := t.project.InCheckout(name)
	if isInCheckout {
		name = inGit
	}
	if name == "" || path.IsAbs(name) {
		return nil, nil
	}
	root, err := t.project.Find(ctx, name)
	entries := []filetree.Entry{root}
	if err == nil && root.Mode == filetree.ModeDir {
		entries, err = t.project.Repository.Walk(ctx, root, func(filetree.Entry) bool { return false })
	}
	for _, e := range entries {
		f := traefikFile{key: mount.key, path: t.project.Repository.DisplayPath(e.Path)}
		f.target = path.Join("/", mount.target, strings.TrimPrefix(e.Path, root.Path))
		if err == nil && (isTraefikFormat(e.Path) || isTraefikFormat(f.target)) {
			f.text, err = t.project.Repository.Read(ctx, e)
			files = append(files, f)
		}
	}
	if isInCheckout && len(files) > 0 {
		t.note(object.CodeSubstituted, mount.key, "is a path of the host, so Traefik's files at that place in the "+
			"repository are read instead: check that they are the same, and write a relative path")
	}
	if _, isMissing := errors.AsType[*source.PathError](err); isMissing {
		return files, nil // as for a file of the node, the note says what to check
	}
	return files, err
}

func isTraefikFormat(name string) bool {
	return slices.Contains([]string{".yml", ".yaml", ".toml"}, path.Ext(name))
}

// readFileProvider records the middlewares of Traefik's file provider, and says that its routers are not served.
func (t *traefikSetup) readFileProvider(s *service, settings traefikSettings, files []traefikFile) {
	provider := settings["providers.file.directory"]
	if provider.value == "" {
		provider = settings["providers.file.filename"]
	}
	isKnown := provider.value != ""
	if isKnown {
		files = slices.DeleteFunc(slices.Clone(files), func(f traefikFile) bool {
			return !strings.HasPrefix(f.target+"/", path.Join("/", provider.value)+"/")
		})
	}
	if isKnown && len(files) == 0 {
		t.note(object.CodeNoEffect, provider.key, "Traefik's file provider reads files that Git does not have, so "+
			"their routes are not served: %s", fileRouteRemedy)
		t.setNoteSubject(source.SubjectRoute, "Traefik's files")
	}
	for _, f := range files {
		document := f.parse()
		t.noteFileRouters(f, document)
		if isKnown && f.path != "" { // the Compose file's own content may have secret variables
			t.addFileMiddlewares(s, f, document.Get("http").Get("middlewares"))
		}
	}
}

// parse returns the YAML document of a file. It returns nil for TOML, templates and encrypted files.
func (f traefikFile) parse() *yamltree.Value {
	var problems yamltree.Problems
	text, ok := yamltree.CheckText(f.text, &problems)
	if !ok || path.Ext(f.target) == ".toml" || encrypted.IsEncrypted(text) {
		return nil
	}
	documents := yamltree.ParseCompose(text, &problems)
	if len(problems.List) > 0 || len(documents) != 1 {
		return nil
	}
	values := 0
	for range documents[0].All {
		values++
		if values > maxFileValues {
			return nil
		}
	}
	return documents[0]
}

const fileRouteRemedy = "write each as Traefik's labels on its service, or as an IngressRoute"

// noteFileRouters names the routers of a file. document is nil if the file must be read line by line.
func (t *traefikSetup) noteFileRouters(f traefikFile, document *yamltree.Value) {
	note := func(name string, pos yamltree.Position) {
		key, name := f.key, display.Printable(display.Shorten(name))
		if f.path != "" {
			key = t.project.KeyInFile("routers."+name, source.Place{Path: f.path, Position: pos})
		}
		t.note(object.CodeNoEffect, key, "the router %s is not served, because routers of Traefik's file provider are "+
			"not read: %s", name, fileRouteRemedy)
		t.setNoteSubject(source.SubjectRoute, name)
	}
	protocols := []string{"http", "tcp", "udp"}
	for _, protocol := range protocols {
		if routers := document.Get(protocol).Get("routers"); routers != nil {
			for _, key := range routers.Keys {
				note(key.Name, key.Position)
			}
		}
	}
	if document != nil {
		return
	}
	settings, names := traefikSettings{}, map[string]bool{}
	settings.addFile(string(f.text), f.key)
	for setting := range settings {
		steps := strings.Split(setting, ".")
		if len(steps) > 2 && slices.Contains(protocols, steps[0]) && steps[1] == "routers" {
			names[steps[2]] = true
		}
	}
	for _, name := range sortedKeys(names) {
		note(name, yamltree.Start())
	}
}

// addFileMiddlewares records middlewares as if they were labels. One that is defined twice does not count.
func (t *traefikSetup) addFileMiddlewares(s *service, f traefikFile, middlewares *yamltree.Value) {
	if middlewares == nil {
		return
	}
	for i, key := range middlewares.Keys {
		name := objectName(strings.ToLower(key.Name))
		if _, isDefined := t.fileMiddlewares[name]; isDefined {
			t.fileMiddlewares[name] = nil
			continue
		}
		m := fileMiddleware{owner: s, path: f.path, key: key, value: middlewares.Items[i]}
		t.fileMiddlewares = withEntry(t.fileMiddlewares, name, &m)
	}
}

// fileMiddleware is a middleware in a file of Traefik's.
type fileMiddleware struct {
	owner *service
	path  string
	key   yamltree.Key
	value *yamltree.Value
}

// shareFileMiddlewares exports the middlewares of Traefik's files, and adds those that a project uses.
func (r *routeBuilder) shareFileMiddlewares() {
	for _, name := range sortedKeys(r.traefik.fileMiddlewares) {
		m := r.traefik.fileMiddlewares[name]
		if m == nil {
			continue
		}
		r.exports.fileMiddlewares = append(r.exports.fileMiddlewares, name)
		if slices.Contains(r.imports.Provided, name) {
			t := &traefikSection{name: name, owner: m.owner, isFile: true, options: map[string]traefikLabel{}}
			t.key = r.fileKey(m, nil, m.key.Position)
			r.addFileOptions(t, m, nil, m.value)
			r.addMiddleware(t)
		}
	}
}

func (r *routeBuilder) fileKey(m *fileMiddleware, steps []string, pos yamltree.Position) project.Key {
	name := strings.Join(slices.Concat([]string{"http.middlewares", m.key.Name}, steps), ".")
	return r.project.KeyInFile(name, source.Place{Path: m.path, Position: pos})
}

// addFileOptions adds an option to a section for each value at or below v.
func (r *routeBuilder) addFileOptions(t *traefikSection, m *fileMiddleware, steps []string, v *yamltree.Value) {
	for i, key := range v.Keys {
		r.addFileOptions(t, m, append(slices.Clip(steps), key.Name), v.Items[i])
	}
	if len(v.Keys) > 0 || len(steps) == 0 {
		return
	}
	l, option := traefikLabel{key: r.fileKey(m, steps, v.Position), value: v.Text}, strings.Join(steps, ".")
	option = strings.ToLower(option)
	for _, item := range v.Items {
		if option == "chain.middlewares" && !strings.Contains(item.Text, "@") {
			l.items = append(l.items, item.Text+"@file")
		} else {
			l.items = append(l.items, item.Text)
		}
	}
	switch {
	case v.Type == yamltree.List:
		l.value = strings.Join(l.items, ",")
	case v.Type == yamltree.Object || len(steps) == 1 && v.Text == "": // as in compress: {}
		l.value = "true"
	}
	isRequestHeader := strings.HasPrefix(option, "headers.customrequestheaders.")
	switch {
	case strings.Contains(l.value, "{{"):
		r.refuse(object.CodeUnsupportedValue, l.key, "is a template, which is not evaluated: write the value itself")
	case isRequestHeader && l.value != "" && redact.IsCredentialHeader(option):
		r.refuse(object.CodeUnsupportedValue, l.key, "seems to be secret, but routes are readable: remove the header")
	default:
		t.options[option] = l
	}
}
