package argo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type helmSpec struct {
	ReleaseName  string          `json:"releaseName"`
	Namespace    string          `json:"namespace"`
	ValueFiles   []string        `json:"valueFiles"`
	Values       string          `json:"values"`
	ValuesObject *yamltree.Value `json:"valuesObject"`
	Parameters   []struct {
		Name        string `json:"name"`
		Value       string `json:"value"`
		ForceString bool   `json:"forceString"`
	} `json:"parameters"`
	FileParameters []struct {
		Name string `json:"name"`
		Path string `json:"path"`
	} `json:"fileParameters"`
	IgnoreMissingValueFiles bool     `json:"ignoreMissingValueFiles"`
	PassCredentials         bool     `json:"passCredentials"`
	SkipCRDs                bool     `json:"skipCrds"`
	SkipSchemaValidation    bool     `json:"skipSchemaValidation"`
	SkipTests               bool     `json:"skipTests"` // tests are always skipped
	KubeVersion             string   `json:"kubeVersion"`
	APIVersions             []string `json:"apiVersions"`
	Version                 string   `json:"version"` // of Helm itself
}

// remoteChart returns the unit of a chart in a Helm repository or a registry.
func (b *builder) remoteChart(ctx context.Context, src sourceSpec) ([]source.Unit, error) {
	ref := remote.Ref{Type: remote.Chart, URL: src.RepoURL, Name: src.Chart, Version: src.revision()}
	if !strings.Contains(ref.URL, "://") { // Argo CD omits the scheme of a registry
		ref.URL = "oci://" + ref.URL
	}
	b.report.Unsupported("a chart is rendered by Helm alone", src.field+".plugin", src.field+".kustomize")
	request := withCredentials(b.scope, b.object, ref)
	request.PassCredentials = src.Helm != nil && src.Helm.PassCredentials
	archive, err := b.scope.Fetch(ctx, request, b.object.Place(src.field+".chart"))
	if err != nil {
		return nil, err
	}
	return b.release(ctx, src, helm.Chart{Archive: archive})
}

const parsedSecret = "the chart would get another value than the encrypted one, because parameters are parsed: " +
	"move it to valuesObject"

// release returns the unit of a chart. Values take precedence in the order of Argo CD's manual.
func (b *builder) release(ctx context.Context, src sourceSpec, chart helm.Chart) ([]source.Unit, error) {
	spec := cmp.Or(src.Helm, &helmSpec{})
	field := src.field + ".helm"
	release := helm.Release{
		Name:        cmp.Or(spec.ReleaseName, b.object.Name),
		Namespace:   cmp.Or(spec.Namespace, b.spec.Destination.Namespace, "default"),
		At:          b.object.Place(src.field),
		MadeOf:      b.object.MadeOf,
		Chart:       chart,
		Triggers:    b.triggers,
		SkipCRDs:    spec.SkipCRDs,
		SkipSchema:  spec.SkipSchemaValidation,
		KubeVersion: spec.KubeVersion,
		APIVersions: spec.APIVersions,
		Request:     func(ref remote.Ref) remote.Request { return withCredentials(b.scope, b.object, ref) },
	}
	var err error
	if release.Values, err = b.valueFiles(ctx, src, chart); err != nil {
		return nil, err
	}
	b.addInlineValues(&release, spec, field)
	for i, p := range spec.Parameters {
		at := fmt.Sprintf("%s.parameters[%d].value", field, i)
		text := b.substitute(src, at, p.Value)
		isAltered := text != p.Value || helm.IsAlteredBySet(strings.ReplaceAll(text, ",", "_")) // commas are escaped
		if isAltered && b.object.IsEncrypted(at) {
			b.alteredSecrets = append(b.alteredSecrets, b.object.AlteredSecret(at, parsedSecret))
		}
		release.Values = append(release.Values,
			helm.Values{Fragment: b.fragmentAt(at), Set: p.Name, Text: escapeCommas(text), AsString: p.ForceString})
	}
	for i, p := range spec.FileParameters {
		at := fmt.Sprintf("%s.fileParameters[%d].path", field, i)
		text, err := b.readFile(ctx, chart, p.Path)
		if err != nil {
			return nil, b.object.AtField(at, err)
		}
		release.Values = append(release.Values,
			helm.Values{Fragment: b.fragmentAt(at), Set: p.Name, Text: text, Literal: true})
	}
	if err := b.report.Err(); err != nil {
		return nil, err
	}
	unit, err := b.Helm.Unit(ctx, b.scope, release)
	return []source.Unit{unit}, err
}

// addInlineValues adds valuesObject or, without it, values.
func (b *builder) addInlineValues(release *helm.Release, spec *helmSpec, field string) {
	if spec.ValuesObject != nil {
		release.Values = append(release.Values, helm.Values{Fragment: b.object.With(spec.ValuesObject)})
		return
	}
	if _, isHidden := b.object.Placeholders[spec.Values]; isHidden {
		release.Hidden = encrypted.Digest(spec.Values)
		return
	}
	start := b.object.Place(field + ".values")
	values := b.object.With(nil)
	values.Locate = func(pos yamltree.Position) source.Place { // the text is usually a block below its key
		return source.Place{Path: start.Path, Position: yamltree.Position{Line: start.Line + pos.Line, Column: 1}}
	}
	var problems yamltree.Problems
	documents := yamltree.ParseYAML([]byte(spec.Values), &problems)
	for _, p := range problems.Finish() {
		at := values.Locate(yamltree.Position{Line: p.Line})
		b.report.Problems = append(b.report.Problems, at.Problem(p.Code, "%s", p.Message))
	}
	if len(documents) > 0 {
		release.Values = append(release.Values, helm.Values{Fragment: values.With(documents[0])})
	}
}

// fragmentAt returns a Fragment without a value, in which every position is that of a field.
func (b *builder) fragmentAt(field string) source.Fragment {
	fragment, at := b.object.With(nil), b.object.Place(field)
	fragment.Locate = source.Fixed(at).Locate
	return fragment
}

// secretsScheme marks a file for the plugin helm-secrets. SOPS files are decrypted in any case.
const secretsScheme = "secrets://"

// locateFile resolves the name of a values file. The repository is nil for a file in the chart's archive.
func (b *builder) locateFile(
	ctx context.Context, chart helm.Chart, name string,
) (repository *source.Repository, path string, err error) {
	name = strings.TrimPrefix(name, secretsScheme)
	first, rest, _ := strings.Cut(name, "/")
	switch {
	case strings.Contains(name, "://"):
		return nil, "", &source.PathError{Message: "is an address, which is not supported: commit the file"}
	case strings.HasPrefix(first, "$"):
		i := slices.IndexFunc(b.sources, func(s sourceSpec) bool { return s.Ref == first[1:] && s.Chart == "" })
		if i < 0 {
			return nil, "", &source.PathError{Message: "no Git source has ref: " + display.Shorten(first[1:])}
		}
		if repository, err = b.repositoryOf(ctx, b.sources[i]); err != nil {
			return nil, "", err
		}
		path, err = source.Join("", rest)
	case first == "": // from the root of the repository
		repository = chart.Repository
		path, err = source.Join("", rest)
	default:
		repository = chart.Repository
		path, err = source.Join(chart.Path, name)
	}
	return repository, path, err
}

func (b *builder) readFile(ctx context.Context, chart helm.Chart, name string) (string, error) {
	repository, path, err := b.locateFile(ctx, chart, name)
	if err != nil {
		return "", err
	}
	if repository == nil {
		return "", &source.PathError{Message: "is in the chart's archive, which is not supported: use a parameter"}
	}
	text, err := readPlain(ctx, repository, path)
	return string(text), err
}

// escapeCommas keeps Helm from splitting a parameter, unless it is a list in braces.
func escapeCommas(text string) string {
	if strings.HasPrefix(text, "{") && strings.HasSuffix(text, "}") {
		return text
	}
	return strings.NewReplacer(`\,`, `\,`, ",", `\,`).Replace(text)
}
