package kustomize

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Kustomize always gets placeholders instead of encrypted values. The checks in this file refuse builds whose result
// would then differ from a build of the decrypted files.

// usePlaceholders makes the build use the text with placeholders if one of its files is encrypted.
func (b *build) usePlaceholders(index int, parsed *parsedInput) {
	if parsed.encrypted == nil {
		return
	}
	b.addPlaceholders(parsed.encrypted.Placeholders)
	b.texts[b.files[index].file.Path] = parsed.text
	b.encrypted = append(b.encrypted, source.EncryptedFile{File: parsed.encrypted, Path: b.displayPaths[index]})
}

// IsEncrypted implements source.Renderer.
func (b *build) IsEncrypted(path string) bool {
	return slices.ContainsFunc(b.encrypted, func(f source.EncryptedFile) bool { return f.Path == path })
}

// checkRoles reports an encrypted file that the build uses in two ways, because each use needs different placeholders.
func (b *build) checkRoles() {
	for _, l := range b.layers {
		for _, use := range l.uses {
			input := b.inputs[use.file.Path]
			if input != nil && input.role != roleOf(use.Use) && input.parse().encrypted != nil {
				b.addProblem(object.CodeInvalidKustomization, l.file, l.positionOf(use.Field),
					"uses an encrypted file both as a whole and by its keys: use a copy of the file for one of them")
			}
		}
	}
}

// checkMergeKeys reports encrypted fields by which a patch would have to match list items.
func (b *build) checkMergeKeys(origins *origins) {
	if len(b.encrypted) == 0 {
		return
	}
	checked := map[*yamltree.Value]bool{}
	for _, from := range origins.list {
		for _, p := range origins.patchesOf(from) {
			if p.v.Type != yamltree.Object {
				continue
			}
			for _, v := range []variant{p.variant, from.variant} {
				if !checked[v.v] {
					checked[v.v] = true
					b.checkMergeKey(v)
				}
			}
		}
	}
}

func (b *build) checkMergeKey(in variant) {
	in.v = encryptedMergeKey(in.v)
	if in.v != nil {
		b.addProblemAt(in, "is encrypted, but patches match list items by this field: "+
			"encrypt only the values, as with `sops encrypt --encrypted-regex '^(data|stringData|value)$'`")
	}
}

// encryptedMergeKey returns the first encrypted value in v that identifies a list item, or nil.
func encryptedMergeKey(v *yamltree.Value) *yamltree.Value {
	for _, item := range v.Items {
		i := slices.IndexFunc(mergeKeys, func(key string) bool { return item.Get(key) != nil })
		if v.Type == yamltree.List && i >= 0 && encrypted.HasPlaceholder(item.Get(mergeKeys[i]).Text) {
			return item.Get(mergeKeys[i])
		}
		if found := encryptedMergeKey(item); found != nil {
			return found
		}
	}
	return nil
}

// checkDelimiters reports a replacement that would split an encrypted value. To detect this, it runs a second build in
// which each placeholder contains the delimiters. It returns the error of that build.
func (b *build) checkDelimiters(ctx context.Context) error {
	if len(b.encrypted) == 0 {
		return nil
	}
	first, delimiters := b.delimiters()
	if delimiters == "" {
		return nil
	}
	quoted, _ := json.Marshal(delimiters) // a string always has a JSON encoding
	texts := maps.Clone(b.texts)
	for _, use := range b.files {
		inText := string(quoted[1 : len(quoted)-1]) // placeholders in documents are in double quotes
		if use.As == library.Data {
			inText = delimiters
		}
		texts[use.file.Path] = []byte(b.placeholders.Probe(string(texts[use.file.Path]), inText))
	}
	objects, err := b.run(ctx, texts)
	for _, text := range objects {
		isSplit := func(v *yamltree.Value) bool { return encrypted.HasSplitProbe(v, delimiters) }
		if slices.ContainsFunc(yamltree.ParseJSON(text, new(yamltree.Problems)), isSplit) {
			const text = "a replacement with a delimiter may split an encrypted value, which is not supported: " +
				"encrypt the part on its own, and insert it with the last replacement"
			b.addProblem(object.CodeInvalidKustomization, first.file, first.positionOf("replacements"), text)
			break
		}
	}
	return err
}

// delimiters returns the concatenated delimiters of all replacements, and the first layer that has one.
func (b *build) delimiters() (first *layer, all string) {
	for _, l := range b.layers {
		for _, r := range b.replacements(l) {
			for _, delimiter := range library.Delimiters(r) {
				if !strings.Contains(all, delimiter) {
					all += delimiter
				}
			}
		}
		if first == nil && all != "" {
			first = l
		}
	}
	return first, all
}
