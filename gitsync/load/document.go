package load

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// declaration is one object of a file, with what is needed to check it against other objects.
type declaration struct {
	Object object.Object // with TypeMeta, namespace and all defaults
	Kind   object.Kind
	// Declared is the object as the manifest declares it, in JSON with sorted keys, so equal content has equal bytes.
	// It has no defaults except for the namespace. Anchors and merge keys are resolved, and a Secret's stringData is in
	// data.
	Declared []byte
	// MadeOf lists the files from which kustomize built the object, relative to the repository's root. It is nil for a
	// plain manifest.
	MadeOf []string

	at    position
	file  *fileText // shared by all objects of the file
	id    identity
	rank  int // the index of its kind in object.Kinds
	facts facts

	admission admissionFacts

	valid     bool        // it has passed decoding and validation
	candidate *candidate  // set while the object's kind is unknown
	stored    *storedForm // set for a custom object
	rules     *rulesCheck // set for a CustomResourceDefinition
}

// manifest is one parsed file. All loads that meet the same content share it, so it must not be modified.
type manifest struct {
	declarations []declaration
	parts        []part           // set instead of declarations for a large file
	problems     []object.Problem // without a Path
	unread       unread
	size         int // bytes of text
}

// reader turns the documents of one file into declarations.
type reader struct {
	file     *fileText
	problems problems
	found    []declaration
	json     []byte // a buffer that is used again for each object
	madeOf   []string
}

// document reads one document, or the items of a list.
func (r *reader) document(v *value) {
	if v.form != formObject {
		r.problems.lose(v.position, "document is not an object with apiVersion and kind, but %s", v.form)
		return
	}
	if v.get("sops") != nil {
		const message = "is encrypted with SOPS: this version of Mainstay does not read encrypted files"
		r.problems.loseAll(v.position, message)
		return
	}
	if _, isList := listOf(v); isList {
		r.list(v)
		return
	}
	r.object(v)
}

// listOf reports whether v is a list of objects, as kubectl prints it or an API server returns it. kind is the kind of
// its objects, "" for a plain List, whose items have kinds of their own.
func listOf(v *value) (kind string, ok bool) {
	version, name := textOf(v.get("apiVersion")), textOf(v.get("kind"))
	if name == "List" {
		return "", version == "v1"
	}
	kind, ok = strings.CutSuffix(name, "List")
	if !ok || kind == "" {
		return "", false
	}
	items := v.get("items")
	_, known := object.ByGVK(schema.FromAPIVersionAndKind(version, kind))
	return kind, known || items != nil && items.form == formList
}

// itemsOf returns the objects of a list as if each were a document. Objects of a typed list may lack apiVersion and
// kind, so it adds them.
func itemsOf(v *value) []*value {
	kind, ok := listOf(v)
	list := v.get("items")
	if !ok || list == nil {
		return nil
	}
	if kind == "" {
		return list.items
	}
	items := slices.Clone(list.items)
	for i, item := range items {
		if item.form != formObject || item.get("kind") != nil {
			continue
		}
		items[i] = cloneOf(item)
		items[i].set("apiVersion", &value{form: formText, text: textOf(v.get("apiVersion")), position: item.position})
		items[i].set("kind", &value{form: formText, text: kind, position: item.position})
	}
	return items
}

// list reads the items of a list as if each were a document.
func (r *reader) list(v *value) {
	for i, k := range v.keys {
		switch k.name {
		case "apiVersion", "kind", "items":
		case "metadata":
			r.listMetadata(v.items[i])
		default:
			r.problems.at(k.position, "%s", unknownFieldText(k.name, object.Closest(k.name, []string{"items"}), false))
		}
	}
	items := v.get("items")
	switch {
	case items == nil || items.form == formNull:
		return
	case items.form != formList:
		r.problems.lose(items.position, "items must be a list, not %s", items.form)
		return
	}
	for _, item := range itemsOf(v) {
		_, isList := listOf(item)
		switch {
		case item.form != formObject:
			r.problems.lose(item.position, "item is not an object with apiVersion and kind, but %s", item.form)
		case isList:
			r.problems.lose(item.position, "a List inside of a List: put its items into the outer one")
		default:
			r.object(item)
		}
	}
}

// listMetadata only accepts the metadata that an API server adds to a list that it returns.
func (r *reader) listMetadata(v *value) {
	for _, k := range v.keys {
		if !slices.Contains([]string{"resourceVersion", "selfLink", "continue", "remainingItemCount"}, k.name) {
			r.problems.at(k.position, "a List has no metadata of its own: remove %s", named(k.name))
		}
	}
}

// object reads one object: it decodes, completes, defaults and validates it, and refuses what Mainstay does not
// support.
func (r *reader) object(v *value) {
	if r.custom(v) {
		return
	}
	known := len(r.problems.list) + r.problems.omitted
	v = upgradeAutoscaler(upgradeGatewayAPI(v))
	kind, ok := r.kind(v)
	if !ok {
		return
	}
	v = nameHook(kind, v)
	status := v.get("status")
	if status != nil { // the cluster writes it, so what the manifest says is ignored
		v = cloneOf(v)
		v.remove("status")
	}
	refused, idle := kube.Review(kind, v.raw().(map[string]any)) // idle fields have no effect, so they are dropped
	obj, wrong := r.decode(kind, v, idle)
	for _, err := range withoutFields(refused, wrong) {
		r.fieldProblem(kind, v, err)
		wrong = append(wrong, err.Field)
	}
	admission := admissionOf(obj, v)
	if len(idle) > 0 {
		v = v.without(idle, "")
	}
	complete(kind, obj, v)
	if obj.GetName() == "" && slices.Contains(wrong, "metadata.name") {
		r.problems.unread.add(kind.Kind, v.get("metadata").get("name").text)
		return
	}
	r.check(kind, obj, v, wrong)
	if _, has := fieldsOf(reflect.TypeOf(obj).Elem()).index["status"]; has && status.isEmptyObject() {
		// Some generators write an empty status, and older versions recorded it. Without it the object would count as
		// changed.
		v.set("status", status)
	}
	r.json = v.appendJSON(r.json[:0])
	r.checkSize(kind, v, len(r.json))
	r.found = append(r.found, declaration{
		Object:   obj,
		Kind:     kind,
		Declared: bytes.Clone(r.json),
		MadeOf:   r.madeOf,
		at:       v.position,
		file:     r.file,
		id:       identityOf(kind, obj),
		rank:     ranks()[kind.GroupVersionKind],
		facts:    factsOf(obj, v),

		admission: admission,
		rules:     rulesCheckFor(obj),
		valid:     len(r.problems.list)+r.problems.omitted == known,
	})
}

// decode returns the object that v describes, without the fields in idle. It reports invalid fields and returns their
// paths in wrong.
func (r *reader) decode(kind object.Kind, v *value, idle map[string]bool) (obj object.Object, wrong []string) {
	obj = kind.New()
	report := func(at position, field, shown, message string) {
		wrong = append(wrong, field)
		r.problems.add(object.Problem{
			Line:    at.line,
			Column:  at.col,
			Object:  title(kind, v),
			Field:   shown,
			Message: message,
		})
	}
	d := decoder{kind: kind.Kind, idle: idle, report: report}
	d.decode(v, reflect.ValueOf(obj).Elem())
	return obj, wrong
}

// checkSize reports an object whose JSON has too many bytes.
func (r *reader) checkSize(kind object.Kind, v *value, size int) {
	if size <= maxObjectBytes {
		return
	}
	const text = "is %d bytes large as JSON; an object may have %d at most, as in Kubernetes"
	r.problems.add(object.Problem{
		Line:    v.line,
		Column:  v.col,
		Object:  title(kind, v),
		Message: fmt.Sprintf(text, size, maxObjectBytes),
	})
}

// check sets defaults and reports what Kubernetes would refuse, except for errors that follow from fields in wrong.
func (r *reader) check(kind object.Kind, obj object.Object, v *value, wrong []string) {
	kube.Default(obj)
	for _, err := range withoutFields(kube.Validate(obj), wrong) {
		r.fieldProblem(kind, v, err)
	}
	settle(obj)
}

// settle makes obj safe for concurrent readers. A Quantity behind a pointer caches its string form on first use, so
// settle triggers that write now.
func settle(obj object.Object) {
	if sized, ok := obj.(interface{ Size() int }); ok {
		sized.Size()
	}
}

// fieldProblem reports a validation error at the place of its field. For a missing field, that is the object or list
// that lacks it.
func (r *reader) fieldProblem(kind object.Kind, v *value, err *field.Error) {
	if r.problems.full() {
		r.problems.omitted++
		return
	}
	if err.Field == "[]" { // how Kubernetes names the whole data of a ConfigMap
		err.Field = "data"
	}
	at, pos, complete := v.place(err.Field)
	bad, isText := err.BadValue.(string)
	switch {
	case err.Type == field.ErrorTypeForbidden || err.Type == field.ErrorTypeRequired:
	case isText && keyOrValue(at, bad) != at.position:
		pos = keyOrValue(at, bad)
	case complete:
		pos = at.position
	}
	r.problems.add(object.Problem{
		Line:    pos.line,
		Column:  pos.col,
		Object:  title(kind, v),
		Field:   shownField(kind.Kind, err.Field),
		Message: kube.Message(kind.Kind, err),
	})
}

// keyOrValue locates a bad key or value for errors that name only the enclosing map or list, such as labels. If it
// finds neither, it returns the position of v.
func keyOrValue(v *value, bad string) position {
	for i, item := range v.items {
		switch {
		case v.form == formObject && v.keys[i].name == bad:
			return v.keys[i].position
		case item.form == formText && item.text == bad:
			return item.position
		case v.form == formList && item.form == formObject:
			if at := keyOrValue(item, bad); at != item.position {
				return at
			}
		}
	}
	return v.position
}

// withoutFields drops errors about fields that were already reported, and about their ancestors and descendants. It
// also drops the error about a missing field if a reported sibling looks like a misspelling of that field.
func withoutFields(errs field.ErrorList, reported []string) field.ErrorList {
	if len(reported) == 0 {
		return errs
	}
	known := make(map[string]bool, len(reported))
	for _, f := range reported {
		known[f] = true
	}
	reported = reported[:min(len(reported), maxFileProblems)] // no more are shown
	var left field.ErrorList
	for _, err := range errs {
		follows := known[err.Field] || slices.ContainsFunc(reported, func(f string) bool {
			misspelt := err.Type == field.ErrorTypeRequired && misspells(f, err.Field)
			return misspelt || within(err.Field, f) || within(f, err.Field)
		})
		if !follows {
			left = append(left, err)
		}
	}
	return left
}

// within reports whether the path field equals the path above or is nested in it.
func within(field, above string) bool {
	rest, ok := strings.CutPrefix(field, above)
	return ok && (rest == "" || above == "" || rest[0] == '.' || rest[0] == '[')
}

// misspells reports whether two fields belong to the same object and have nearly the same name.
func misspells(field, wanted string) bool {
	i, j := strings.LastIndexByte(field, '.')+1, strings.LastIndexByte(wanted, '.')+1
	return field[:i] == wanted[:j] && object.Closest(field[i:], []string{wanted[j:]}) != ""
}

// complete sets a missing namespace, and moves a Secret's stringData to data. It does so in obj and in v, because v
// becomes Declared.
func complete(kind object.Kind, obj object.Object, v *value) {
	obj.GetObjectKind().SetGroupVersionKind(kind.GroupVersionKind)
	if kind.Namespaced && obj.GetNamespace() == "" {
		obj.SetNamespace(corev1.NamespaceDefault)
		if meta := v.get("metadata"); meta != nil && meta.form == formObject {
			meta = cloneOf(meta)
			meta.set("namespace", &value{form: formText, text: corev1.NamespaceDefault, position: meta.position})
			v.set("metadata", meta)
		}
	}
	if secret, ok := obj.(*corev1.Secret); ok {
		foldStringData(secret, v)
	}
}

// foldStringData moves a Secret's stringData to data, where it replaces existing keys, as in Kubernetes.
func foldStringData(secret *corev1.Secret, v *value) {
	if len(secret.StringData) == 0 {
		return
	}
	data := &value{form: formObject, position: v.get("stringData").position}
	if have := v.get("data"); have != nil && have.form == formObject {
		data = cloneOf(have)
	}
	if secret.Data == nil {
		secret.Data = make(map[string][]byte, len(secret.StringData))
	}
	index := make(map[string]int, len(data.keys))
	for i, k := range data.keys {
		index[k.name] = i
	}
	texts := v.get("stringData")
	for i, k := range texts.keys {
		secret.Data[k.name] = []byte(secret.StringData[k.name])
		encoded := base64.StdEncoding.EncodeToString([]byte(secret.StringData[k.name]))
		item := &value{form: formText, text: encoded, position: texts.items[i].position}
		if at, has := index[k.name]; has {
			data.items[at] = item
			continue
		}
		data.keys = append(data.keys, k)
		data.items = append(data.items, item)
	}
	secret.StringData = nil
	v.set("data", data)
	v.remove("stringData")
}

// without returns a copy of v that lacks the fields with these paths. at is the path of v itself.
func (v *value) without(fields map[string]bool, at string) *value {
	c := *v
	c.keys = nil
	c.items = nil
	for i, item := range v.items {
		if v.form == formList {
			c.items = append(c.items, item.without(fields, at+"["+strconv.Itoa(i)+"]"))
			continue
		}
		field := strings.TrimPrefix(at+"."+v.keys[i].name, ".")
		entry := at + "[" + v.keys[i].name + "]" // the same place, if v is a map
		if !fields[field] && !fields[entry] {
			c.keys = append(c.keys, v.keys[i])
			c.items = append(c.items, item.without(fields, field))
		}
	}
	return &c
}

func (v *value) isEmptyObject() bool { return v != nil && v.form == formObject && len(v.keys) == 0 }

// cloneOf returns a shallow copy of an object, so that its keys can be changed. Aliases may share the original.
func cloneOf(v *value) *value {
	c := *v
	c.keys = slices.Clone(v.keys)
	c.items = slices.Clone(v.items)
	return &c
}

func (v *value) remove(name string) {
	i := slices.IndexFunc(v.keys, func(k key) bool { return k.name == name })
	v.keys = slices.Delete(v.keys, i, i+1)
	v.items = slices.Delete(v.items, i, i+1)
}

// titleOf returns the display name of an object of any kind, from whatever kind and name its manifest has. It returns
// "" for a list.
func titleOf(v *value) string {
	name := textOf(v.get("kind"))
	if kind, known := object.ByGVK(schema.FromAPIVersionAndKind(textOf(v.get("apiVersion")), name)); known {
		return title(kind, v)
	}
	if _, isList := listOf(v); isList || !kindName.MatchString(name) {
		return ""
	}
	return foreignTitle(name, v)
}

// foreignTitle names an object whose kind Mainstay does not support.
func foreignTitle(kind string, v *value) string {
	meta := v.get("metadata")
	id := identity{namespace: textOf(meta.get("namespace")), name: textOf(meta.get("name"))}
	return strings.TrimSpace(kind + " " + id.shown())
}

// title returns the display name of an object of a supported kind, or just the kind if the object has no name.
func title(kind object.Kind, v *value) string {
	meta := v.get("metadata")
	if textOf(meta.get("name")) == "" {
		return kind.Kind
	}
	name, namespace := textOf(meta.get("name")), textOf(meta.get("namespace"))
	if kind.Namespaced && namespace == "" {
		namespace = corev1.NamespaceDefault
	}
	if kind.Namespaced {
		return kind.Kind + " " + object.Shorten(namespace) + "/" + object.Shorten(name)
	}
	return kind.Kind + " " + object.Shorten(name)
}
