package decode

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Comparison finds the secret fields of a unit's real output. They are those that differ from its public output, which
// was rendered with placeholders and without the cluster key.
type Comparison struct {
	public map[source.ID]*Declaration
	output *source.Output // the public one
	derive func(purpose string, destination ...string) []byte
}

// checksumPurpose separates checksums from other uses of the cluster key. Another text would restart Pods.
const checksumPurpose = "checksum"

// Compare returns a Comparison with a unit's public output. derive is source.Scope.Derive, and may be nil.
func Compare(public *Manifest, derive func(purpose string, destination ...string) []byte) Comparison {
	c := Comparison{public: map[source.ID]*Declaration{}, output: &public.Output, derive: derive}
	for _, d := range public.deployable() {
		c.public[d.SourceID()] = d
	}
	return c
}

// deployable returns the objects of a rendered manifest, and the skipped hooks that are deployed if others need them.
func (m *Manifest) deployable() (all []*Declaration) {
	for _, d := range m.Hooks {
		if d.Hook.Usable != nil {
			all = append(all, d.Hook.Usable)
		}
	}
	for i := range m.Declarations {
		all = append(all, &m.Declarations[i])
	}
	return all
}

// checksum matches the digests that charts put into annotations, so that Pods restart when a Secret changes.
var checksum = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[0-9a-f]{32,128}$`)
})

// checksumKey matches the names of these annotations.
var checksumKey = regexp.MustCompile(`(?i)checksum|hash|sha\d`)

// HideChecksums returns a real document without its real checksums, which would let readers test guesses of a password.
func (c Comparison) HideChecksums(doc source.Document) *yamltree.Value {
	v := withNamespace(doc.Value, doc.Namespace)
	kind, meta := source.KindOf(v), v.Get("metadata")
	id := source.ID{Group: kind.Group, Kind: kind.Kind, Name: yamltree.StringOf(meta.Get("name"))}
	id.Namespace = cmp.Or(yamltree.StringOf(meta.Get("namespace")), "default")
	var public any
	if d := c.public[id]; d != nil {
		public = parseDeclared(d.Declared)
	}
	return c.hideChecksums(id, v, public, false)
}

// substitute returns a text that changes whenever a real checksum does.
func (c Comparison) substitute(id source.ID, real, public string) string {
	isHidden := c.output.Hidden != ""
	switch {
	case !isHidden && !checksum().MatchString(public):
		return real // it is an encrypted value itself, and Mark hides it
	case !isHidden && !c.output.NeedsPlaintext:
		return public // only generated values differ, and they change together with their stand-ins
	case c.derive != nil:
		return hex.EncodeToString(c.derive(checksumPurpose, id.String(), real))
	case isHidden: // Any input may matter, so this changes too often.
		return encrypted.Digest(c.output.Hidden + c.output.Checksum + public)
	}
	return public
}

func (c Comparison) hideChecksums(id source.ID, v *yamltree.Value, public any, inAnnotations bool) *yamltree.Value {
	if text, _ := public.(string); inAnnotations && checksum().MatchString(v.Text) && v.Text != text {
		v = yamltree.CloneOf(v)
		v.Text = c.substitute(id, v.Text, text)
		return v
	}
	if v.Type != yamltree.Object {
		return v
	}
	fields, _ := public.(map[string]any)
	v = yamltree.CloneOf(v)
	for i, key := range v.Keys {
		text, _ := fields[key.Name].(string)
		if inAnnotations && !checksum().MatchString(text) && !checksumKey.MatchString(key.Name) {
			continue // a hidden value, such as the ID of an account, may look like a checksum
		}
		v.Items[i] = c.hideChecksums(id, v.Items[i], fields[key.Name], inAnnotations || key.Name == "annotations")
	}
	return v
}

// Mark sets the Encrypted fields of all objects in a real manifest. If an object is not in the public output although
// it must be, Mark returns its place and false.
func (c Comparison) Mark(real *Manifest) (source.Place, bool) {
	for _, d := range real.deployable() {
		public := c.public[d.SourceID()]
		if public == nil && c.output.Hidden == "" {
			return Located{Declaration: d}.Place(), false
		}
		if public == nil {
			public = identityOnly(d)
		}
		m := marker{known: public.Encrypted}
		m.compare(nil, parseDeclared(d.Declared), parseDeclared(public.Declared))
		d.Encrypted = m.fields
		slices.SortFunc(d.Encrypted, func(a, b object.EncryptedField) int { return slices.Compare(a.Path, b.Path) })
		d.Notes, d.Facts.PlainValue = public.Notes, public.Facts.PlainValue
	}
	return source.Place{}, true
}

// identityOnly returns a declaration that has only the kind and name of d.
func identityOnly(d *Declaration) *Declaration {
	version, kind := d.Object.GetObjectKind().GroupVersionKind().ToAPIVersionAndKind()
	meta := map[string]string{"name": d.Object.GetName(), "namespace": d.Object.GetNamespace()}
	declared, _ := json.Marshal(map[string]any{"apiVersion": version, "kind": kind, "metadata": meta}) // cannot fail
	return &Declaration{Declared: declared}
}

func parseDeclared(declared []byte) (v any) {
	decoder := json.NewDecoder(strings.NewReader(string(declared)))
	decoder.UseNumber()
	_ = decoder.Decode(&v) // a declaration is valid JSON
	return v
}

// marker collects the fields in which two declarations differ.
type marker struct {
	known  []object.EncryptedField // the fields of the public declaration that have placeholders
	fields []object.EncryptedField
}

func (m *marker) compare(path []string, real, public any) {
	switch real := real.(type) {
	case map[string]any:
		others, _ := public.(map[string]any)
		for key, item := range real {
			m.compare(append(path, key), item, others[key])
		}
	case []any:
		others, _ := public.([]any)
		for i, item := range real {
			var other any
			if i < len(others) {
				other = others[i]
			}
			m.compare(append(path, strconv.Itoa(i)), item, other)
		}
	default:
		i := slices.IndexFunc(m.known, func(f object.EncryptedField) bool { return slices.Equal(f.Path, path) })
		if i >= 0 {
			m.fields = append(m.fields, m.known[i])
		} else if !reflect.DeepEqual(real, public) {
			digest := object.RenderedDigest(public)
			m.fields = append(m.fields, object.EncryptedField{Path: slices.Clone(path), Digest: digest})
		}
	}
}
