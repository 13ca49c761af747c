package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// rendering is what a project's files yield. It refers to no tree, and is not modified once it is cached.
type rendering struct {
	*Origins
	file, dir string // in the repository
	choice    project.Choice
	id        string // see variant
	lookups   source.Lookups
	key       string // see source.Unit.CacheKey

	namespace string
	nameAt    source.Place
	madeOf    []string // see source.Document
	included  []string // see project.Project
	mounted   []string // the paths in the repository that services mount
	contexts  []string // the directories in the repository that services are built from
	isRead    bool     // the Compose files are valid, so mounted is known

	// See source.Application for these.
	keys           string
	disabledBuilds map[string]string
	variableFiles  []string
	mountedBy      map[string][]string

	documents []source.Document // without their values
	output    source.Output
	exports   convert.Exports
	resources []convert.Resource
}

// render reads and converts a project. An error means that the repository could not be read.
func render(ctx context.Context, scope *source.Scope, v variant) (r *rendering, err error) {
	files, file := v.choice.Visible(scope.Repository).Tracing(), v.choice.File
	r = &rendering{Origins: &Origins{root: files.DisplayPath(file)}, file: file, dir: path.Dir(file)}
	r.choice = v.choice
	r.id, r.nameAt = v.id(), r.at(noOrigin).place
	defer func() {
		if reason := recover(); reason != nil {
			r.output.Problems = []object.Problem{r.nameAt.Problem(object.CodeInternalError, source.BugMessage, reason)}
		}
		r.lookups = files.Lookups()
	}()
	p, err := project.ReadChosen(ctx, files, v.choice)
	r.describe(p)
	if problems, ok := errors.AsType[source.Problems](err); ok {
		r.output.Problems = problems
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.isRead, r.mounted = true, mountedPaths(p)
	r.contexts, r.disabledBuilds = p.BuildContexts(), disabledBuilds(p)
	r.variableFiles, r.mountedBy = p.VariableFiles, mountsByContainer(p)
	r.output.Problems = r.checkNamespace()
	if r.output.Problems != nil {
		return r, nil
	}
	err = r.convert(ctx, p, scope.Cluster, v.imports)
	r.refuseEncrypted(files)
	return r, err
}

// describe records what is known even about an invalid project.
func (r *rendering) describe(p *project.Project) {
	r.namespace = composeview.ObjectName(cmp.Or(p.Name, project.DefaultName))
	r.nameAt, r.included, r.madeOf = p.Place(project.Key{"name"}), p.Included, p.Files
}

func (r *rendering) checkNamespace() []object.Problem {
	const remedy = "give the project another `name:`"
	switch {
	case r.namespace == metav1.NamespaceSystem:
		const text = "the namespace %s is reserved: " + remedy
		return []object.Problem{r.nameAt.Problem(object.CodeInvalidValue, text, r.namespace)}
	case len(r.namespace) > validation.DNS1123LabelMaxLength:
		const text = "the project's name has more than %d characters: " + remedy
		return []object.Problem{r.nameAt.Problem(object.CodeInvalidValue, text, validation.DNS1123LabelMaxLength)}
	}
	return nil
}

func (r *rendering) convert(
	ctx context.Context, p *project.Project, cluster object.ClusterSpec, imports convert.Imports,
) error {
	result, err := convert.Convert(ctx, p, cluster, imports)
	if err != nil {
		return err
	}
	r.output = source.Output{Problems: result.Problems, Encrypted: p.Encrypted}
	r.output.Notes = slices.Concat(p.Notes, result.Notes)
	r.exports, r.resources = result.Exports, result.Resources
	r.addSettings(p)
	keys, _ := json.Marshal(result.Keys) // it has only texts
	r.keys = string(keys)
	for _, o := range result.Objects {
		document, err := r.add(p, o)
		if err != nil {
			return err
		}
		document.MadeOf, document.Placeholders = r.madeOf, p.Placeholders
		r.documents = append(r.documents, document)
		r.output.Size += len(document.File.Text)
		err = limits.Afford(ctx, int64(r.output.Size))
		if err != nil {
			return err
		}
	}
	return nil
}

func disabledBuilds(p *project.Project) map[string]string {
	images := map[string]string{}
	for name, service := range p.DisabledServices {
		if service.Image != "" {
			images[name] = service.Image
		}
	}
	return images
}

// mountedPaths returns the paths in the repository that a project mounts. It includes those that package convert does
// not read, such as the configuration of a service that is built in.
func mountedPaths(p *project.Project) (paths []string) {
	for _, service := range p.Services {
		paths = append(paths, mountsOf(p, service)...)
	}
	for _, secret := range p.Secrets {
		paths = append(paths, secret.File)
	}
	for _, config := range p.Configs {
		paths = append(paths, config.File)
	}
	return slices.DeleteFunc(paths, isOutsideRepository)
}

func mountsByContainer(p *project.Project) map[string][]string {
	all := map[string][]string{}
	for name, service := range p.Services {
		all[composeview.ObjectName(name)] = mountsOf(p, service)
	}
	return all
}

// mountsOf returns the paths in the repository that one service mounts.
func mountsOf(p *project.Project, service types.ServiceConfig) (paths []string) {
	for _, v := range service.Volumes {
		if v.Type == types.VolumeTypeBind {
			paths = append(paths, v.Source)
		}
	}
	for _, secret := range service.Secrets {
		paths = append(paths, p.Secrets[secret.Source].File)
	}
	for _, config := range service.Configs {
		paths = append(paths, p.Configs[config.Source].File)
	}
	return slices.DeleteFunc(paths, isOutsideRepository)
}

func isOutsideRepository(name string) bool { return name == "" || strings.HasPrefix(name, "/") }
