// Package decode turns documents from any source into typed, defaulted and validated objects, one at a time.
// It also records the positions that package check needs, so that parsed documents need not stay in memory. Custom
// resources take a second step, once all definitions are known. Start at Decoder.Decode, then CustomResolver.
package decode

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/unmarshal"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Decoder turns the documents of one file or unit into declarations. The zero value is ready to use.
type Decoder struct {
	Addons   []Addon
	Problems yamltree.Problems

	file         *source.File
	unparsed     Unparsed
	declarations []Declaration
	hooks        []Declaration
	rejected     []Rejected
	notes        []Note // the notes on the object being decoded
	buffer       []byte // a buffer that is reused for each object
	madeOf       []string
	namespace    string // see source.Document

	placeholders   encrypted.Placeholders // those of the document being decoded
	encryptedBytes int                    // the total size of the encrypted values in all objects
	isDecrypting   bool                   // the placeholders have been replaced with the real values
	unverified     bool                   // Declaration.Unverified of the object being decoded
}

// Decode decodes and validates one document. It reports errors to Problems.
func (d *Decoder) Decode(doc source.Document) {
	d.file, d.madeOf = doc.File, doc.MadeOf
	d.placeholders, d.namespace = doc.Placeholders, doc.Namespace
	before, rejectedBefore := len(d.declarations), len(d.rejected)
	d.decodeDocument(doc.Value)
	for i := rejectedBefore; i < len(d.rejected); i++ {
		d.rejected[i].Release = doc.Release
	}
	for i := before; i < len(d.declarations); i++ {
		d.declarations[i].Release, d.declarations[i].Generated = doc.Release, doc.Generated
		d.declarations[i].Event, d.declarations[i].Kept = doc.Event, doc.Kept
		d.declarations[i].BuildProblems, d.declarations[i].MayBePulled = doc.BuildProblems, doc.MayBePulled
		if doc.PlainValue != nil {
			d.declarations[i].Facts.PlainValue = *doc.PlainValue
		}
		if doc.Release != "" && d.declarations[i].ID.Kind == "Secret" {
			d.declarations[i].Facts.PlainValue = plainValueOfChart(d.declarations[i].value, doc)
		}
	}
}

// FileManifest returns what was decoded from a plain file, whose content is data. file is nil unless it is a
// SOPS file.
func (d *Decoder) FileManifest(data []byte, file *encrypted.File) *Manifest {
	yamltree.AddPasteHints(bytes.TrimPrefix(data, yamltree.ByteOrderMark), d.Problems.List)
	m := d.manifest(source.Output{Size: len(data)})
	if file != nil {
		m.Encrypted = []source.EncryptedFile{{File: file}}
	}
	if !m.Unparsed.All {
		for _, text := range d.Problems.BrokenTexts(data) {
			m.Unparsed.addWords(text)
		}
	}
	return m
}

// RenderedManifest returns what was decoded from a unit.
func (d *Decoder) RenderedManifest(renderer source.Renderer, out source.Output) *Manifest {
	if len(out.Problems) > 0 {
		out.Size, out.Inputs, out.Notes = 0, nil, nil
		return &Manifest{Output: out, Unparsed: Unparsed{All: true}}
	}
	m := d.manifest(out)
	locateProblems(renderer, m.Problems)
	return m
}

// locateProblems maps the positions of problems in rendered documents to the files that a user edits.
func locateProblems(renderer source.Renderer, problems []object.Problem) {
	for i := range problems {
		p := &problems[i]
		rendered := yamltree.PositionOf(*p)
		at := renderer.Locate(rendered)
		*p = p.InTemplate(source.TemplateOf(renderer, rendered))
		p.Path, p.Line = at.Path, at.Line
	}
}

func (d *Decoder) manifest(out source.Output) *Manifest {
	out.Problems = d.Problems.Finish()
	d.unparsed.All = d.unparsed.All || d.Problems.Opaque
	return &Manifest{
		Declarations: d.declarations,
		Hooks:        d.hooks,
		Rejected:     d.rejected,
		Output:       out,
		Unparsed:     d.unparsed,
		AliasBytes:   d.Problems.AliasBytes,
	}
}

// decodeDocument reads one document, or the items of a list.
func (d *Decoder) decodeDocument(v *yamltree.Value) {
	if v.Type != yamltree.Object {
		d.Problems.FailDocument(object.CodeInvalidManifest, v.Position,
			"document is not an object with apiVersion and kind, but %s", v.Type)
		return
	}
	if _, isList := source.ListKind(v); isList {
		d.decodeList(v)
		return
	}
	d.decodeObject(v)
}

// decodeObject reads one object, unless it is an unused hook.
func (d *Decoder) decodeObject(v *yamltree.Value) {
	listed, omitted := len(d.Problems.List), d.Problems.Omitted
	v = withNamespace(v, d.namespace)
	if !d.skipHook(v) {
		d.declare(v)
	}
	if len(d.Problems.List) > listed || d.Problems.Omitted > omitted {
		d.recordRejected(v, listed)
	}
}

// declareObject decodes, completes, defaults and validates an object, and rejects what Mainstay does not support.
func (d *Decoder) declareObject(v *yamltree.Value) {
	d.notes = nil
	if kind, ok := object.AddonKind(source.KindOf(v)); ok {
		d.declareAddon(kind, v)
	} else if !d.decodeCustom(v) {
		d.declareBuiltIn(v)
	}
}

// declareBuiltIn is declare for an object that cannot be a custom resource.
func (d *Decoder) declareBuiltIn(v *yamltree.Value) {
	problemsBefore := len(d.Problems.List) + d.Problems.Omitted
	v = upgradeAutoscaler(upgradeGatewayAPI(v))
	kind, ok := d.resolveKind(v)
	if !ok {
		return
	}
	v = d.markPrivate(kind, nameHookJob(kind, v))
	v = d.keepOneReplica(kind, v)
	status := v.Get("status")
	if status != nil { // the cluster owns the status, so the manifest's is ignored
		v = v.WithoutKeys("status")
	}
	// ignored fields have no effect, so they are dropped
	rejected, ignored := kube.Review(kind, v.Raw().(map[string]any))
	known := withoutOtherFields(kind, v, rejected, ignored)
	obj, invalidFields := d.decodeFields(kind, known, ignored)
	for _, err := range dropConsequentErrors(rejected, invalidFields) {
		d.reportFieldError(kind, v, err)
		invalidFields = append(invalidFields, err.Field)
	}
	admission := admissionOf(obj, v)
	d.noteNamespace(kind, v)
	d.noteTemplateNamespace(v)
	if len(ignored) > 0 {
		v = v.Without(ignored, "")
	}
	normalize(kind, obj, v)
	if obj.GetName() == "" && slices.Contains(invalidFields, "metadata.name") {
		d.unparsed.Add(kind.Kind, v.Get("metadata").Get("name").Text)
		return
	}
	d.validate(kind, obj, v, invalidFields)
	if _, has := apifield.Of(reflect.TypeOf(obj).Elem()).Index["status"]; has && status.IsEmptyObject() {
		// Some generators write an empty status, and older versions of Mainstay recorded it. Dropping it now would make
		// the object count as changed.
		v.Set("status", status)
	}
	d.buffer = v.AppendJSON(d.buffer[:0])
	d.checkSize(kind, v, len(d.buffer))
	d.declarations = append(d.declarations, Declaration{
		Object:   obj,
		Kind:     kind,
		Declared: bytes.Clone(d.buffer),
		MadeOf:   d.madeOf,
		Pos:      v.Position,
		File:     d.file,
		ID:       identityOf(kind, obj),
		Rank:     kindRanks()[kind.GroupVersionKind],
		Facts:    factsOf(obj, v),

		Encrypted: d.encryptedFields(v),
		Notes:     d.notes,
		Admission: admission,
		value:     keptValue(kind.GroupVersionKind, v),
		rules:     compiledRulesFor(obj),
		valid:     len(d.Problems.List)+d.Problems.Omitted == problemsBefore,
	})
}

// noteNamespace adds a note if a ClusterRoleBinding has a namespace. The namespace looks like a restriction, but is
// ignored.
func (d *Decoder) noteNamespace(kind object.Kind, v *yamltree.Value) {
	key, namespace := v.Get("metadata").Find("namespace")
	if kind.Kind == "ClusterRoleBinding" && yamltree.StringOf(namespace) != "" {
		const text = "has no effect: the role is granted in all namespaces; for only one, use a RoleBinding"
		d.notes = append(d.notes, Note{Pos: key.Position, Field: "metadata.namespace", Message: text})
	}
}

// noteTemplateNamespace adds a note if a Pod template names another namespace than its workload.
func (d *Decoder) noteTemplateNamespace(v *yamltree.Value) {
	own := cmp.Or(yamltree.StringOf(v.Get("metadata").Get("namespace")), metav1.NamespaceDefault)
	key, namespace := v.Get("spec").Get("template").Get("metadata").Find("namespace")
	if name := yamltree.StringOf(namespace); name != "" && name != own {
		const field, text = "spec.template.metadata.namespace", "has no effect: Pods run in their owner's namespace"
		d.notes = append(d.notes, Note{Pos: key.Position, Field: field, Message: text})
	}
}

// decodeFields returns the object that v describes, without the fields in ignored. It reports invalid fields and
// returns their paths in invalidFields.
func (d *Decoder) decodeFields(
	kind object.Kind, v *yamltree.Value, ignored map[string]bool,
) (obj object.Object, invalidFields []string) {
	obj = kind.New()
	fields := unmarshal.Decoder{Kind: kind.Kind, Ignored: ignored}
	fields.Report = func(field string, p object.Problem) {
		invalidFields = append(invalidFields, field)
		p.Object = source.ObjectTitle(kind, v)
		d.Problems.Add(p)
	}
	fields.Note = func(p object.Problem) {
		d.notes = append(d.notes, Note{Pos: yamltree.PositionOf(p), Field: p.Field, Message: p.Message})
	}
	fields.Decode(v, obj)
	return obj, invalidFields
}
