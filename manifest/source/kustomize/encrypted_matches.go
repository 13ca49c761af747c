package kustomize

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Kustomize matches images, labels and annotations by value. A placeholder would silently fail to match.

// imagesField stands for all images in matchedFields. Labels are named "labels/KEY", and annotations likewise.
const imagesField = "images"

// encryptedField is an encrypted value that a layer might match.
type encryptedField struct {
	variant
	name string // as in matchedFields
}

// checkMatches reports encrypted values that a layer would have to compare with an image name or a selector.
func (b *build) checkMatches(origins *origins) {
	if len(b.encrypted) == 0 {
		return
	}
	matched := map[*layer]map[string]bool{}
	for _, l := range b.layers {
		matched[l] = b.matchedFields(l)
	}
	reported := map[*yamltree.Value]bool{}
	for _, from := range origins.list {
		fields := appendEncrypted(nil, from.variant, nil)
		for _, l := range from.changedBy {
			for _, p := range origins.patches(l) {
				if p.selects(from) {
					fields = p.appendEncrypted(fields)
				}
			}
			for _, f := range fields {
				if matched[l][f.name] && !reported[f.v] {
					reported[f.v] = true
					b.reportMatch(f, l)
				}
			}
		}
	}
}

func (b *build) reportMatch(f encryptedField, l *layer) {
	action := "selects objects by it"
	if f.name == imagesField {
		action = "changes images"
	}
	const text = "is encrypted, but %s %s: leave this field out of the file's encrypted_regex, and encrypt it again"
	b.addProblemAt(f.variant, text, b.displayPaths[b.index(l.file)], action)
}

// matchedFields returns the names of the fields whose values a layer may match, in any object.
func (b *build) matchedFields(l *layer) map[string]bool {
	names := map[string]bool{imagesField: len(l.imageEntries()) > 0}
	documents := []*yamltree.Value{l.value}
	for _, text := range l.Transformers { // an entry may be inline
		documents = append(documents, parseText(text)...)
	}
	for _, use := range l.uses {
		if use.As == library.Plugin || strings.HasPrefix(use.Field, "replacements[") {
			documents = append(documents, b.documents(use.file.Path)...)
		}
	}
	for _, v := range documents {
		addMatchedFields(names, v)
	}
	return names
}

// selectorWord matches the keys in a selector, and also its values.
var selectorWord = regexp.MustCompile(`[^\s,=!<>()]+`)

func addMatchedFields(names map[string]bool, v *yamltree.Value) {
	for i, key := range v.Keys {
		switch name := strings.ToLower(key.Name); name {
		case "imagetag": // of an ImageTagTransformer
			names[imagesField] = true
		case "labelselector", "annotationselector":
			for _, word := range selectorWord.FindAllString(v.Items[i].Text, -1) {
				names[strings.TrimSuffix(name, "selector")+"s/"+word] = true
			}
		}
	}
	for _, item := range v.Items {
		addMatchedFields(names, item)
	}
}

// appendEncrypted appends the encrypted fields that a patch sets.
func (p patch) appendEncrypted(fields []encryptedField) []encryptedField {
	if p.v.Type != yamltree.List {
		return appendEncrypted(fields, p.variant, nil)
	}
	for _, operation := range p.v.Items {
		path := strings.Split(yamltree.StringOf(operation.Get("path")), "/")[1:]
		for i, step := range path {
			path[i] = strings.ReplaceAll(step, "~1", "/")
		}
		if value := operation.Get("value"); value != nil {
			fields = appendEncrypted(fields, p.with(value), path)
		}
	}
	return fields
}

// appendEncrypted appends the encrypted images, labels and annotations in a value, which is at path in its object.
func appendEncrypted(fields []encryptedField, in variant, path []string) []encryptedField {
	for below, v := range in.v.All {
		if !encrypted.HasPlaceholder(v.Text) {
			continue
		}
		if name := matchedName(slices.Concat(path, below)); name != "" {
			fields = append(fields, encryptedField{in.with(v), name})
		}
	}
	return fields
}

// matchedName returns the name that matchedFields has for the field at a path, or "".
func matchedName(path []string) string {
	n := len(path)
	switch {
	case n < 3:
		return ""
	case n == 3 && path[0] == "metadata":
		return path[1] + "/" + path[2]
	case path[n-1] == "image" && (path[n-3] == "containers" || path[n-3] == "initContainers"),
		slices.Equal(path[n-2:], []string{"image", "reference"}):
		return imagesField
	}
	return ""
}
