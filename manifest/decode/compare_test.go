package decode_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// configMapWith returns the document of a ConfigMap with annotations and one value.
func configMapWith(annotations, value string) source.Document {
	text := []byte("{apiVersion: v1, kind: ConfigMap, metadata: {name: a, annotations: {" + annotations +
		"}}, data: {v: '" + value + "'}}")
	file := &source.File{Text: text, Parse: yamltree.ParseYAML}
	return source.Document{Value: yamltree.ParseYAML(text, new(yamltree.Problems))[0], File: file}
}

func manifestOf(doc source.Document) *decode.Manifest {
	var d decode.Decoder
	d.Decode(doc)
	return d.FileManifest(doc.File.Text, nil)
}

func TestOnlyChecksumsAreReplaced(t *testing.T) {
	public := manifestOf(configMapWith("", ""))
	public.Hidden = "digest"
	hex := strings.Repeat("ab", 16)
	v := decode.Compare(public, nil).HideChecksums(configMapWith("checksum/secret: "+hex+", zone: "+hex, ""))
	got := v.Get("metadata").Get("annotations")
	if got.Get("checksum/secret").Text == hex || got.Get("zone").Text != hex {
		t.Errorf("got %s", got.AppendJSON(nil))
	}
}

func TestP11GeneratedValuesOfSkippedHooksAreMarked(t *testing.T) {
	const hook = "helm.sh/hook: test"
	real := manifestOf(configMapWith(hook, "password"))
	if _, ok := decode.Compare(manifestOf(configMapWith(hook, "public")), nil).Mark(real); !ok {
		t.Fatal("the hook is not found")
	}
	if got := real.Hooks[0].Hook.Usable.Encrypted; len(got) != 1 {
		t.Errorf("got the encrypted fields %v, want data.v", got)
	}
}

func TestPlaceholderWithoutValueIsNotEmptied(t *testing.T) {
	placeholder := encrypted.PlaceholderFor(encrypted.Digest("ciphertext"))
	doc := configMapWith("", placeholder)
	doc.Placeholders = encrypted.Placeholders{placeholder: {Type: yamltree.String, Size: 8}}
	m := manifestOf(doc)
	if d := m.Decrypted(encrypted.Plaintexts{}).Declarations[0]; !d.HasPlaceholders() {
		t.Errorf("without the value, got %s", d.Declared)
	}
	if d := m.Decrypted(encrypted.Plaintexts{placeholder: ""}).Declarations[0]; d.HasPlaceholders() {
		t.Errorf("with the value, got %s", d.Declared)
	}
}
