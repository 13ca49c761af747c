// Package externalsecrets checks ExternalSecrets against their stores, and tells the loader which Secrets they create.
// Package esapi has the kinds. Start at Imply.
package externalsecrets

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// checker checks ExternalSecrets and their stores.
type checker struct {
	*manifest.Objects
	report manifest.AddonReport
}

// Imply checks ExternalSecrets and the stores that they use, and records the Secrets that they create.
func Imply(c *manifest.Compilation) {
	x := &checker{Objects: &c.Objects}
	x.report.Lenient = c.Defined[object.KindFor[*esapi.ExternalSecret]().GroupKind()]
	var active []decode.Located
	for _, d := range c.All {
		if e, ok := d.Object.(*esapi.ExternalSecret); ok && x.claimTarget(d, e) {
			active = append(active, d)
		} else if store := esapi.AsSecretStore(d.Object); store != nil {
			x.checkStore(d, store)
		}
	}
	for d, e := range manifest.OfType[*esapi.ExternalSecret](active) {
		before := x.report.Count
		x.checkTemplates(d, templatesOf(e))
		x.checkUse(d, e)
		if x.report.Lenient && x.report.Count > before {
			delete(c.Created, targetOf(e)) // nothing rejects the ExternalSecret, so references to its Secret must fail
		}
	}
	x.report.CopyTo(&c.Report)
}

// Survey implements survey.Addon.
func Survey(s *survey.Surveyor) {
	works, isDeclared := map[decode.Identity]bool{}, map[decode.Identity]bool{}
	stores := map[decode.Identity]*esapi.SecretStore{}
	for _, d := range s.Objects {
		isDeclared[d.ID] = true
		if store := esapi.AsSecretStore(d.Object); store != nil {
			stores[d.ID] = store
			works[d.ID] = s.Exists[d.ID] && store.Spec.Provider.Unsupported == ""
		}
	}
	fetchedFrom := map[decode.Identity]decode.Identity{}
	for _, e := range manifest.OfType[*esapi.ExternalSecret](s.Objects) {
		s.Exists[targetOf(e)] = true
		if !isDeclared[targetOf(e)] {
			fetchedFrom[targetOf(e)] = storeOf(e)
		}
	}
	for d, e := range manifest.OfType[*esapi.ExternalSecret](s.Objects) {
		switch store := storeOf(e); {
		case store.Name == "" || isDeclared[targetOf(e)]:
		case !works[store]:
			s.Lacks(d, targetOf(e), " (store "+store.Name+")")
		default:
			for _, id := range credentialsOf(stores[store], e.Namespace) {
				if !s.Exists[id] || fetchedFrom[id] == store {
					s.Lacks(d, id, " (to log in to store "+store.Name+")")
				}
			}
		}
	}
}

// credentialsOf returns the Secrets with which a store logs in for an ExternalSecret of a namespace.
func credentialsOf(store *esapi.SecretStore, namespace string) (secrets []decode.Identity) {
	for _, ref := range store.References() {
		if ref.Kind == "Secret" && !strings.HasSuffix(ref.Field, ".caProvider") {
			secrets = append(secrets, manifest.SecretID(store.NamespaceOf(ref.Namespace, namespace), ref.Name))
		}
	}
	return secrets
}

func targetOf(e *esapi.ExternalSecret) decode.Identity {
	return manifest.SecretID(e.Namespace, e.TargetName())
}

func storeOf(e *esapi.ExternalSecret) decode.Identity {
	id := decode.Identity{Kind: e.Spec.SecretStoreRef.Kind, Name: e.Spec.SecretStoreRef.Name}
	if id.Kind == esapi.SecretStoreKind {
		id.Namespace = e.Namespace
	}
	return id
}

// claimTarget records the Secret of an ExternalSecret. It returns false if the ExternalSecret fetches nothing.
func (x *checker) claimTarget(d decode.Located, e *esapi.ExternalSecret) bool {
	id := targetOf(e)
	first, isTaken := x.Created[id].By, x.IsCreated(id)
	switch {
	case id.Name == "":
	case x.IsDeclared(id):
		const text = "fetches nothing, because the repository declares its Secret"
		x.report.Notes.Add(text, func() object.Problem { return d.ProblemAt(object.CodeNoEffect, d.Pos, "", text) })
	case !isTaken:
		x.Created[id] = createdSecret(d, e)
		return true
	case first.ID != d.ID: // otherwise it is a duplicate, which has been reported
		const text = "Secret %s is already the target of %s at %s"
		x.report.Add(d.FieldProblem(object.CodeConflict, "spec.target.name", text, id, first.Name(), first.Location()))
	}
	return false
}

func (x *checker) checkStore(d decode.Located, store *esapi.SecretStore) {
	if name := store.Spec.Provider.Unsupported; name != "" {
		const text = "has no effect: the provider %s is not supported, " +
			"only vault, openBao, onepassword, kubernetes and webhook are"
		x.report.Notes.Add(name, func() object.Problem {
			return d.FieldProblem(object.CodeNoEffect, "spec.provider", text, display.Shorten(name))
		})
	}
	x.noteShortHost(d, &store.Spec.Provider)
	webhook := store.Spec.Provider.Webhook
	if webhook == nil {
		return
	}
	const at = "spec.provider.webhook."
	templates := map[string]string{
		at + "url":             webhook.URL,
		at + "body":            webhook.Body,
		at + "result.jsonPath": webhook.Result.JSONPath,
	}
	for name, text := range webhook.Headers {
		templates[at+"headers["+name+"]"] = text
	}
	x.checkTemplates(d, templates)
}

// templatesOf returns the templates of an ExternalSecret, by field.
func templatesOf(e *esapi.ExternalSecret) map[string]string {
	templates := map[string]string{}
	if template := e.Spec.Target.Template; template != nil {
		for key, text := range template.Data {
			templates["spec.target.template.data["+key+"]"] = text
		}
	}
	for i, from := range e.Spec.DataFrom {
		for j, rewrite := range from.Rewrite {
			if transform := rewrite.Transform; transform != nil {
				templates[fmt.Sprintf("spec.dataFrom[%d].rewrite[%d].transform.template", i, j)] = transform.Template
			}
		}
	}
	return templates
}

// checkTemplates reports the first invalid template of an object.
func (x *checker) checkTemplates(d decode.Located, templates map[string]string) {
	for _, field := range slices.Sorted(maps.Keys(templates)) {
		if err := gotemplate.Check(templates[field]); err != nil {
			x.report.Add(d.FieldProblem(object.CodeInvalidValue, field, "%s", err))
			return
		}
	}
}

// checkUse checks that an ExternalSecret can use its store.
func (x *checker) checkUse(d decode.Located, e *esapi.ExternalSecret) {
	const field = "spec.secretStoreRef.name"
	id := storeOf(e)
	found, declared := x.ByID[id]
	if !declared {
		if !x.Unparsed.MayDeclare(id.Kind, id.Name) {
			const text = "%s %s is not declared in the repository: add it, or create the Secret with %s"
			x.report.Add(manifest.Undeclared(id, d.FieldProblem(object.CodeUndeclaredReference, field, text,
				id.Kind, id, replacementCommand(e))))
		}
		return
	}
	store := esapi.AsSecretStore(found.Object)
	if name := store.Spec.Provider.Unsupported; name != "" {
		if !x.Unparsed.MayDeclare("Secret", e.TargetName()) {
			const text = "%s (%s) has the provider %s, which is not supported: create the Secret with %s"
			x.report.Add(d.FieldProblem(object.CodeUnsupportedValue, field, text,
				found.Name(), found.Location(), display.Shorten(name), replacementCommand(e)))
		}
		return
	}
	namespace := x.ByID[decode.Identity{Kind: "Namespace", Name: e.Namespace}]
	var labels map[string]string
	if namespace.Declaration != nil {
		labels = namespace.Object.GetLabels()
	}
	isKnown := namespace.Declaration != nil || !x.Unparsed.MayDeclare("Namespace", e.Namespace)
	if isKnown && !store.Admits(e.Namespace, labels) {
		const text = "%s (%s) does not allow namespace %s: add it to the store's spec.conditions"
		x.report.Add(d.FieldProblem(object.CodeInvalidReference, field, text, found.Name(), found.Location(),
			e.Namespace))
	}
	if field, why := unsupportedRead(e, &store.Spec.Provider); why != "" {
		x.report.Add(d.FieldProblem(object.CodeInvalidReference, field, "%s (%s) %s", found.Name(), found.Location(),
			why))
	}
	x.noteDeletionPolicy(d, e, &store.Spec.Provider)
	for _, ref := range store.References() {
		x.checkStoreReference(found, ref, store.NamespaceOf(ref.Namespace, e.Namespace))
	}
}

// checkStoreReference checks an object that a store reads in a namespace.
func (x *checker) checkStoreReference(store decode.Located, ref esapi.StoreReference, namespace string) {
	id := decode.Identity{Kind: ref.Kind, Namespace: namespace, Name: ref.Name}
	key := decode.Reference{Kind: ref.Kind, Name: ref.Name, Key: ref.Key, Mounted: true}
	target, declared := x.ByID[id]
	creator, isFetched := x.Created[id].By, x.IsFetched(id)
	invalid := func(format string, args ...any) {
		x.report.Add(store.FieldProblem(object.CodeInvalidReference, ref.Field, format, args...))
	}
	switch {
	case isFetched && storeOf(creator.Object.(*esapi.ExternalSecret)) == store.ID:
		invalid("Secret %s comes from this store (%s), so it can never be fetched: declare it", id, creator.Location())
	case isFetched, key.IsRootCA(), ref.Kind == decode.AccountKind && ref.Name == podspec.DefaultAccount:
	case !declared && x.Unparsed.MayDeclare(ref.Kind, ref.Name):
	case !declared && ref.Kind == "Secret":
		x.report.Add(manifest.MissingSecret(store, ref.Field+".name", id, manifest.LiteralFlags(ref.Key)))
	case !declared:
		x.report.Add(manifest.Undeclared(id, store.FieldProblem(object.CodeUndeclaredReference, ref.Field+".name",
			"%s %s is not declared in the repository: add it", ref.Kind, id)))
	case ref.Labeled && target.Object.GetLabels()[esapi.WebhookSecretLabel] != "webhook":
		invalid("Secret %s (%s) needs the label %s: webhook", id, target.Location(), esapi.WebhookSecretLabel)
	case ref.Key != "" && !manifest.HasKey(target.Object, key):
		invalid("%s %s (%s) has no such key in its data", ref.Kind, id, target.Location())
	}
}
