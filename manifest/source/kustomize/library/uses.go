// Package library wraps the kustomize library. It finds the files that a kustomization uses, and builds it from files
// in memory. It never fetches or runs anything. The kustomize library would do both, so Read returns or rejects every
// field that could trigger a fetch or run a program, and Edit replaces those that it returns.
// Start at Read, then Build.
package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/kio"
	"sigs.k8s.io/kustomize/kyaml/resid"
	"sigs.k8s.io/yaml"
)

// Kustomization is the content of a kustomization file.
type Kustomization = types.Kustomization

// Image is a change of an image's name, tag or digest.
type Image = types.Image

// Target says which objects a patch changes.
type Target = types.Selector

// Use is a file or a directory that a kustomization refers to.
type Use struct {
	Field string // the referring field, such as resources[3]
	Path  string // the path as written in that field
	As    Role
	IsEnv bool // the file is Data, and has KEY=VALUE lines
	// Address is set if Path is remote. The reference must then be replaced with Edit.
	Address *Address
}

// Role is what a kustomization uses a file for.
type Role uint8

const (
	Resource  Role = iota // a file of objects, or a directory with a kustomization
	Component             // a directory with a component
	Config                // a YAML file that changes objects, such as a patch
	Plugin                // the configuration of a built-in generator, transformer or validator
	Data                  // a file whose text goes into a ConfigMap or a Secret
)

// Rejection is a field that would make kustomize fetch or run something.
type Rejection struct{ Field, Message string }

// uses collects the references of a kustomization.
type uses struct {
	list     []Use
	rejected []Rejection
}

// Read parses a kustomization file, and returns it with the paths that it uses and the fields that are rejected. An
// error means that kustomize could not parse the file.
func Read(text []byte) (*Kustomization, []Use, []Rejection, error) {
	var k Kustomization
	if err := k.Unmarshal(text); err != nil {
		return nil, nil, nil, err
	}
	var u uses
	u.pathsOrAddresses("resources", Resource, k.Resources)
	u.pathsOrAddresses("bases", Resource, k.Bases)
	u.pathsOrAddresses("components", Component, k.Components)
	u.paths("configurations", Config, k.Configurations)
	u.paths("crds", Config, k.Crds)
	for i, patch := range k.PatchesStrategicMerge {
		u.textOrPath(fmt.Sprintf("patchesStrategicMerge[%d]", i), string(patch))
	}
	u.patches("patches", k.Patches)
	u.patches("patchesJson6902", k.PatchesJson6902)
	for i, r := range k.Replacements {
		u.path(fmt.Sprintf("replacements[%d].path", i), Config, r.Path)
	}
	u.path("openapi.path", Config, k.OpenAPI["path"])
	u.generators(&k)
	u.plugins("generators", k.Generators)
	u.plugins("transformers", k.Transformers)
	u.plugins("validators", k.Validators)
	return &k, u.list, u.rejected, nil
}

func (u *uses) reject(field, message string) {
	u.rejected = append(u.rejected, Rejection{field, message})
}

// remote matches every address that kustomize would fetch; see its NewRepoSpecFromURL and IsRemoteFile. It also matches
// some other addresses that nobody would intend as a local path.
var remote = regexp.MustCompile(`(?i)^\s*(git::|[a-z][a-z0-9+.-]*://|https?:|[a-z][a-z0-9-]*@|github\.com[/:]|gh:)`)

func (u *uses) path(field string, as Role, name string) {
	switch {
	case name == "":
	case remote.MatchString(name):
		u.reject(field, "refers to something outside this repository, and is not fetched for this field: "+
			"copy it into the repository and use its path")
	default:
		u.list = append(u.list, Use{Field: field, Path: name, As: as})
	}
}

func (u *uses) paths(field string, as Role, names []string) {
	for i, name := range names {
		u.path(fmt.Sprintf("%s[%d]", field, i), as, name)
	}
}

func (u *uses) pathOrAddress(field string, as Role, name string) {
	if !remote.MatchString(name) {
		u.path(field, as, name)
	} else if address := parseAddress(name, as); address != nil {
		u.list = append(u.list, Use{Field: field, Path: name, As: as, Address: address})
	} else {
		u.reject(field, "is not an address that can be fetched: "+
			"write https://HOST/OWNER/REPOSITORY//PATH?ref=TAG, or the HTTP address of a file")
	}
}

func (u *uses) pathsOrAddresses(field string, as Role, names []string) {
	for i, name := range names {
		u.pathOrAddress(fmt.Sprintf("%s[%d]", field, i), as, name)
	}
}

// textOrPath handles a field that holds either an inline patch or the path of a patch file.
func (u *uses) textOrPath(field, text string) {
	if remote.MatchString(text) || !isObject(text) {
		u.path(field, Config, text)
	}
}

// isObject reports whether a text is a YAML object, and not a path.
func isObject(text string) bool {
	var object map[string]any
	return yaml.Unmarshal([]byte(text), &object) == nil && len(object) > 0
}

func (u *uses) patches(field string, patches []types.Patch) {
	for i, patch := range patches {
		u.path(fmt.Sprintf("%s[%d].path", field, i), Config, patch.Path)
	}
}

func (u *uses) generators(k *Kustomization) {
	for i, g := range k.ConfigMapGenerator {
		u.sources(fmt.Sprintf("configMapGenerator[%d].", i), g.KvPairSources)
	}
	for i, g := range k.SecretGenerator {
		u.sources(fmt.Sprintf("secretGenerator[%d].", i), g.KvPairSources)
	}
}

// sources adds the files from which a ConfigMap or a Secret is made. They may have the form KEY=FILE.
func (u *uses) sources(fieldPrefix string, s types.KvPairSources) {
	for i, file := range s.FileSources {
		if _, filePath, ok := strings.Cut(file, "="); ok {
			file = filePath
		}
		add := u.pathOrAddress
		if fieldPrefix == "" { // Edit does not reach the configuration of a plugin
			add = u.path
		}
		add(fmt.Sprintf("%sfiles[%d]", fieldPrefix, i), Data, file)
	}
	files := len(u.list)
	u.paths(fieldPrefix+"envs", Data, s.EnvSources)
	u.path(fieldPrefix+"env", Data, s.EnvSource)
	for i := files; i < len(u.list); i++ {
		u.list[i].IsEnv = true
	}
}

func (u *uses) plugins(field string, entries []string) {
	for i, entry := range entries {
		entryField := fmt.Sprintf("%s[%d]", field, i)
		if remote.MatchString(entry) || !isObject(entry) {
			u.path(entryField, Plugin, entry)
			continue
		}
		more, rejected := ReadPlugin([]byte(entry), entryField)
		u.list = append(u.list, more...)
		u.rejected = append(u.rejected, rejected...)
	}
}

// pluginFiles holds the fields in which kustomize's built-in plugins refer to files.
type pluginFiles struct {
	types.KvPairSources `json:",inline"`

	Path           string   `json:"path"`
	Paths          []string `json:"paths"`
	TargetFilePath string   `json:"targetFilePath"`
	Replacements   []struct {
		Path string `json:"path"`
	} `json:"replacements"`
}

// ReadPlugin returns the files that a plugin configuration refers to, and rejects plugins that are not built in. All
// results carry the given field. Paths are relative to the kustomization, not to the configuration file.
func ReadPlugin(text []byte, field string) (list []Use, rejected []Rejection) {
	const unreadable = "is not the configuration of a plugin"
	defer func() {
		if recover() != nil { // the library expects objects, and panics on other YAML
			list, rejected = nil, []Rejection{{field, unreadable}}
		}
	}()
	var u uses
	nodes, err := kio.FromBytes(text)
	if err != nil {
		return nil, []Rejection{{field, unreadable}}
	}
	for _, node := range nodes {
		if node.IsNilOrEmpty() {
			continue
		}
		kind := node.GetKind()
		if node.GetApiVersion() != "builtin" || strings.HasSuffix(kind, "List") || strings.HasPrefix(kind, "Helm") {
			u.reject(field, "would run an external plugin, which is not supported: "+
				"use only built-in plugins (apiVersion: builtin)")
			continue
		}
		var files pluginFiles
		written, err := node.String()
		if err == nil {
			err = yaml.Unmarshal([]byte(written), &files)
		}
		if err != nil {
			u.reject(field, "contains a plugin configuration with a field of the wrong type")
			continue
		}
		u.plugin(field, files)
	}
	return u.list, u.rejected
}

func (u *uses) plugin(field string, files pluginFiles) {
	var inner uses
	inner.path("", Config, files.Path)
	inner.path("", Config, files.TargetFilePath)
	for _, text := range files.Paths {
		inner.textOrPath("", text)
	}
	for _, r := range files.Replacements {
		inner.path("", Config, r.Path)
	}
	inner.sources("", files.KvPairSources)
	for _, use := range inner.list {
		use.Field = field
		u.list = append(u.list, use)
	}
	for _, r := range inner.rejected {
		u.reject(field, r.Message)
	}
}

// Selector returns a function that reports whether a patch with this target may apply to an object. It considers only
// the kind and the names; an object can have several names during a build.
func Selector(target *Target) func(kind string, names ...string) bool {
	wanted, err := types.NewSelectorRegex(target)
	if err != nil {
		return func(string, ...string) bool { return false }
	}
	return func(kind string, names ...string) bool {
		byKind := target.Kind == "" || wanted.MatchGvk(resid.Gvk{
			Group:   target.Group,
			Version: target.Version,
			Kind:    kind,
		})
		return byKind && slices.ContainsFunc(names, wanted.MatchName)
	}
}

// Replacement copies a field of one object into others.
type Replacement = types.Replacement

// ReadReplacements returns the replacements in a file: one, a list, or those of a ReplacementTransformer.
func ReadReplacements(text []byte) (all []Replacement) {
	if yaml.Unmarshal(text, &all) == nil {
		return all
	}
	var file struct {
		Replacement  `json:",inline"`
		Replacements []Replacement `json:"replacements"`
	}
	if yaml.Unmarshal(text, &file) != nil {
		return nil
	}
	return append(file.Replacements, file.Replacement)
}

// Delimiters returns the delimiters at which a replacement splits its source and its targets.
func Delimiters(r Replacement) (all []string) {
	if r.Source != nil && r.Source.Options != nil {
		all = append(all, r.Source.Options.Delimiter)
	}
	for _, target := range r.Targets {
		if target != nil && target.Options != nil {
			all = append(all, target.Options.Delimiter)
		}
	}
	return all
}
