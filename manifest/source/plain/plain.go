// Package plain is the source for plain YAML and JSON manifests, which need no rendering. It keeps no state.
// Start at Parse.
package plain

import (
	"bytes"
	"path"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Parse calls emit for each document of a file, and reports parse errors to p. It returns nil unless the file is a
// SOPS file. The documents of such a file have placeholders.
func Parse(name string, data []byte, p *yamltree.Problems, emit func(source.Document)) *encrypted.File {
	text, ok := yamltree.CheckText(data, p)
	if !ok {
		return nil
	}
	text, sops := encrypted.Read(name, text, encrypted.Documents, p)
	file := &source.File{Text: text, Parse: yamltree.ParseYAML, SOPS: sops != nil}
	if source.Extension(name) == ".json" {
		file.Parse = yamltree.ParseJSON
	}
	documents := file.Parse(text, p)
	source.AttributeProblems(p, documents)
	var placeholders encrypted.Placeholders
	if sops != nil {
		placeholders = sops.Placeholders
	}
	for _, v := range documents {
		if message := otherToolMessage(name); message != "" && v.Get("metadata") == nil {
			p.FailFile(object.CodeInvalidManifest, v.Position, "%s", message)
			return nil
		}
		if !placeholders.AcceptIdentity(v, p) {
			return nil
		}
		emit(source.Document{Value: v, File: file, Placeholders: placeholders})
	}
	return sops
}

// LargeFile is the file size in bytes at or above which documents are cached individually. Without that, a change to
// one document would decode all the others again, and this would dominate the cost of the commit.
const LargeFile = 32 << 10

// SplitLarge splits a large YAML file into sections that can be parsed independently. ok is false if the file
// must be parsed as a whole.
func SplitLarge(name string, data []byte) (sections []yamltree.Section, ok bool) {
	if len(data) < LargeFile || source.Extension(name) == ".json" || encrypted.IsEncrypted(data) {
		return nil, false
	}
	var p yamltree.Problems
	text, ok := yamltree.CheckText(data, &p)
	if !ok || len(p.List) > 0 || bytes.Contains(text, yamltree.ByteOrderMark) {
		return nil, false
	}
	return yamltree.Split(text), true
}

// CacheKey returns a manifest's cache key: contentID plus the part of the file name that determines how the file is
// parsed. It returns "" if contentID is "".
func CacheKey(name, contentID string) string {
	if contentID == "" {
		return ""
	}
	if otherToolMessage(name) != "" {
		return contentID + "\x00" + path.Base(name)
	}
	return contentID + "\x00" + source.Extension(name)
}

// otherToolMessage returns an error message if the file name suggests a kustomize or Helm file, and "" otherwise.
func otherToolMessage(name string) string {
	switch base := path.Base(name); strings.TrimSuffix(base, path.Ext(base)) + source.Extension(base) {
	case "kustomization.yaml", "kustomization.yml":
		return "is not named like a kustomization: " +
			"kustomize reads kustomization.yaml, kustomization.yml and Kustomization"
	case "values.yaml", "values.yml":
		return "looks like a chart's values, but no release uses it: list it in .mainstayignore"
	}
	return ""
}
