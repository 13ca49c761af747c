package helm

import (
	"context"
	"maps"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// layer is a set of values, with what is needed to locate them.
type layer struct {
	job.Layer
	fragment source.Fragment // its Value is nil for a file or a single value
	file     *input          // nil unless the values are a file in a repository
}

// findLayers sets u.layers. It reads no values file.
func (u *unit) findLayers(ctx context.Context) error {
	r := u.release
	atRelease := source.Fragment{Locate: source.Fixed(r.At).Locate}
	for _, name := range r.ValuesFiles {
		values := Values{Fragment: atRelease, File: name, Optional: r.IgnoreMissingFiles}
		if err := u.addFile(ctx, values, job.Layer{Defaults: true}); err != nil {
			return err
		}
	}
	for _, values := range r.Values {
		if values.Locate == nil {
			values.Locate = atRelease.Locate
		}
		switch {
		case values.File != "":
			if err := u.addFile(ctx, values, job.Layer{}); err != nil {
				return err
			}
		case values.Set != "":
			set := job.Layer{Set: values.Set, Text: values.Text, AsString: values.AsString, Literal: values.Literal}
			u.usePlaceholders(values.Placeholders, yamltree.NewString(values.Text, yamltree.Start()))
			u.layers = append(u.layers, layer{Layer: set, fragment: values.Fragment})
		case values.Value != nil:
			u.usePlaceholders(values.Placeholders, values.Value)
			text := values.Placeholders.Mark(values.Value).AppendYAML(nil, nil)
			u.layers = append(u.layers, layer{Layer: job.Layer{YAML: text}, fragment: values.Fragment})
		}
	}
	return nil
}

// usePlaceholders records placeholders if v contains any of them.
func (u *unit) usePlaceholders(placeholders encrypted.Placeholders, v *yamltree.Value) {
	if placeholders.SizeIn(v) > 0 {
		u.addPlaceholders(placeholders)
	}
}

func (u *unit) addPlaceholders(placeholders encrypted.Placeholders) {
	if u.placeholders == nil {
		u.placeholders = encrypted.Placeholders{}
	}
	maps.Copy(u.placeholders, placeholders)
}

func (u *unit) addFile(ctx context.Context, values Values, l job.Layer) error {
	repository, dir := values.Repository, ""
	if repository == nil && u.archive != nil {
		l.File, l.Optional = values.File, values.Optional
		u.layers = append(u.layers, layer{Layer: l, fragment: values.With(nil)})
		return nil
	}
	if repository == nil {
		repository, dir = u.release.Chart.Repository, u.release.Chart.Path
	}
	var file input
	name, err := source.Join(dir, values.File)
	if err == nil {
		file, err = findFile(ctx, repository, name)
	}
	if err == nil {
		u.layers = append(u.layers, layer{Layer: l, fragment: values.With(nil), file: &file})
	}
	if values.Optional && isMissing(err) {
		return nil
	}
	return asProblem(err, values.Locate(yamltree.Start()), "values file "+values.File)
}

// readLayer reads a values file. It returns the text in which the values can be located.
func (u *unit) readLayer(ctx context.Context, l *layer) ([]byte, error) {
	text, err := l.file.read(ctx)
	if err != nil {
		return nil, asProblem(err, l.fragment.Locate(yamltree.Start()), l.file.displayPath())
	}
	l.YAML = text
	var p yamltree.Problems
	text, file := encrypted.Read(l.file.entry.Path, text, encrypted.Documents, &p)
	if file != nil {
		u.encrypted = append(u.encrypted, source.EncryptedFile{File: file, Path: l.file.displayPath()})
		l.YAML = nil
		for _, v := range yamltree.ParseYAML(text, &p) {
			l.YAML = append(u.decrypted(file, v, &p).AppendYAML(append(l.YAML, "---\n"...), nil), '\n')
		}
	}
	if len(p.List) == 0 {
		return text, nil
	}
	for i := range p.List {
		p.List[i].Path = l.file.displayPath()
	}
	return nil, source.Problems(p.List)
}

// decrypted returns a document of a SOPS file with its real values if the tree is being decrypted.
func (u *unit) decrypted(file *encrypted.File, v *yamltree.Value, p *yamltree.Problems) *yamltree.Value {
	if u.scope.Decrypt != nil {
		return file.Placeholders.Fill(v, u.scope.Decrypt(file), p)
	}
	u.usePlaceholders(file.Placeholders, v)
	return file.Placeholders.Mark(v)
}

// IsAlteredBySet reports whether a chart would get another text than the one that `helm --set` is given.
func IsAlteredBySet(text string) bool {
	lower := strings.ToLower(text)
	if lower == "true" || lower == "false" {
		return text != lower
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return text[0] != '0' && text != strconv.FormatInt(n, 10) // with a leading zero, it stays a string
	}
	return lower == "null" || strings.HasPrefix(text, "{") || strings.ContainsAny(text, `,\`)
}
