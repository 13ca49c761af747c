package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// externalChecker checks ExternalSecrets and their stores.
type externalChecker struct {
	*checker
	unparsed *decode.Unparsed
	// lenient is set if the repository declares the kinds' CustomResourceDefinitions. Problems are then only notes.
	lenient  bool
	reported map[object.Problem]bool
	findings int
	notes    noteGroups
}

// checkExternal checks ExternalSecrets and the stores that they use, and records the Secrets that they create.
func (c *checker) checkExternal(all []decode.Located, unparsed *decode.Unparsed) []object.Problem {
	x := &externalChecker{checker: c, unparsed: unparsed, reported: map[object.Problem]bool{}}
	definition := "externalsecrets." + object.ExternalSecretsVersion.Group
	_, x.lenient = c.byIdentity[decode.Identity{Kind: "CustomResourceDefinition", Name: definition}]
	c.fetched = map[decode.Identity]decode.Located{}
	var active []decode.Located
	for _, d := range all {
		if e, ok := d.Object.(*object.ExternalSecret); ok && x.claimTarget(d, e) {
			active = append(active, d)
		} else if store := object.AsSecretStore(d.Object); store != nil {
			x.checkStore(d, store)
		}
	}
	for _, d := range active {
		before, e := x.findings, d.Object.(*object.ExternalSecret)
		x.checkTemplates(d, templatesOf(e))
		x.checkUse(d, e)
		if x.lenient && x.findings > before {
			delete(c.fetched, targetOf(e)) // nothing rejects the ExternalSecret, so references to its Secret must fail
		}
	}
	return x.notes.notes()
}

func (x *externalChecker) report(p object.Problem) {
	x.findings++
	switch {
	case x.reported[p]:
	case x.lenient:
		x.notes.add(p.Message, func() object.Problem { return p })
	default:
		x.add(p)
	}
	x.reported[p] = true
}

func (x *externalChecker) reportUndeclared(id decode.Identity, p object.Problem) {
	p.Subject = id.Kind + " " + id.String()
	x.report(p)
}

func targetOf(e *object.ExternalSecret) decode.Identity {
	return decode.Identity{Kind: "Secret", Namespace: e.Namespace, Name: e.TargetName()}
}

func storeOf(e *object.ExternalSecret) decode.Identity {
	id := decode.Identity{Kind: e.Spec.SecretStoreRef.Kind, Name: e.Spec.SecretStoreRef.Name}
	if id.Kind == object.SecretStoreKind {
		id.Namespace = e.Namespace
	}
	return id
}

// claimTarget records the Secret of an ExternalSecret. It returns false if the ExternalSecret fetches nothing.
func (x *externalChecker) claimTarget(d decode.Located, e *object.ExternalSecret) bool {
	id := targetOf(e)
	_, isDeclared := x.byIdentity[id]
	first, isTaken := x.fetched[id]
	switch {
	case id.Name == "":
	case isDeclared:
		const text = "fetches nothing, because the repository declares its Secret"
		x.notes.add(text, func() object.Problem { return d.ProblemAt(object.CodeNoEffect, d.Pos, "", text) })
	case !isTaken:
		x.fetched[id] = d
		return true
	case first.ID != d.ID: // otherwise checkDuplicate reports it
		const text = "Secret %s is already the target of %s at %s"
		x.report(d.FieldProblem(object.CodeConflict, "spec.target.name", text, id, first.Title(), first.Location()))
	}
	return false
}

func (x *externalChecker) checkStore(d decode.Located, store *object.SecretStore) {
	if name := store.Spec.Provider.Unsupported; name != "" {
		const text = "has no effect: the provider %s is not supported, only vault, openBao and webhook are"
		x.notes.add(name, func() object.Problem {
			return d.FieldProblem(object.CodeNoEffect, "spec.provider", text, object.Shorten(name))
		})
	}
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
func templatesOf(e *object.ExternalSecret) map[string]string {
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
func (x *externalChecker) checkTemplates(d decode.Located, templates map[string]string) {
	for _, field := range slices.Sorted(maps.Keys(templates)) {
		if err := gotemplate.Check(templates[field]); err != nil {
			x.report(d.FieldProblem(object.CodeInvalidValue, field, "%s", err))
			return
		}
	}
}

// checkUse checks that an ExternalSecret can use its store.
func (x *externalChecker) checkUse(d decode.Located, e *object.ExternalSecret) {
	const field = "spec.secretStoreRef.name"
	id := storeOf(e)
	found, declared := x.byIdentity[id]
	if !declared {
		if !x.unparsed.MayDeclare(id.Kind, id.Name) {
			const text = "%s %s is not declared in the repository: add it, or create the Secret with %s"
			x.reportUndeclared(id, d.FieldProblem(object.CodeUndeclaredReference, field, text,
				id.Kind, id, replacementCommand(e)))
		}
		return
	}
	store := object.AsSecretStore(found.Object)
	if name := store.Spec.Provider.Unsupported; name != "" {
		if !x.unparsed.MayDeclare("Secret", e.TargetName()) {
			const text = "%s (%s) has the provider %s, which is not supported: create the Secret with %s"
			x.report(d.FieldProblem(object.CodeUnsupportedValue, field, text,
				found.Title(), found.Location(), object.Shorten(name), replacementCommand(e)))
		}
		return
	}
	namespace := x.byIdentity[decode.Identity{Kind: "Namespace", Name: e.Namespace}]
	var labels map[string]string
	if namespace.Declaration != nil {
		labels = namespace.Object.GetLabels()
	}
	isKnown := namespace.Declaration != nil || !x.unparsed.MayDeclare("Namespace", e.Namespace)
	if isKnown && !store.Admits(e.Namespace, labels) {
		const text = "%s (%s) does not allow namespace %s: add it to the store's spec.conditions"
		x.report(d.FieldProblem(object.CodeInvalidReference, field, text, found.Title(), found.Location(), e.Namespace))
	}
	if field, why := unsupportedRead(e, &store.Spec.Provider); why != "" {
		x.report(d.FieldProblem(object.CodeInvalidReference, field, "%s (%s) %s", found.Title(), found.Location(), why))
	}
	for _, ref := range store.References() {
		x.checkStoreReference(found, ref, store.NamespaceOf(ref.Namespace, e.Namespace))
	}
}

// unsupportedRead returns the first field of an ExternalSecret that the provider does not support, and why.
func unsupportedRead(e *object.ExternalSecret, provider *object.SecretProvider) (field, why string) {
	const noVersions = "uses KV version 1, which has no versions: remove this field"
	vault, _ := provider.KV()
	isV1 := vault != nil && vault.Version == "v1"
	for i, entry := range e.Spec.Data {
		if isV1 && entry.RemoteRef.Version != "" {
			return fmt.Sprintf("spec.data[%d].remoteRef.version", i), noVersions
		}
	}
	for i, from := range e.Spec.DataFrom {
		at := fmt.Sprintf("spec.dataFrom[%d].", i)
		switch {
		case from.Extract != nil && isV1 && from.Extract.Version != "":
			return at + "extract.version", noVersions
		case from.Find == nil:
		case vault == nil:
			return at + "find", "is a webhook, which cannot list secrets: use extract"
		case vault.Path == "":
			return at + "find", "has no path: set it to the mount path of the secrets engine"
		case isV1 && len(from.Find.Tags) > 0:
			return at + "find.tags", "uses KV version 1, which has no tags: find by name"
		}
	}
	return "", ""
}

// checkStoreReference checks an object that a store reads in a namespace.
func (x *externalChecker) checkStoreReference(store decode.Located, ref object.StoreReference, namespace string) {
	id := decode.Identity{Kind: ref.Kind, Namespace: namespace, Name: ref.Name}
	key := decode.Reference{Kind: ref.Kind, Name: ref.Name, Key: ref.Key, Mounted: true}
	target, declared := x.byIdentity[id]
	creator, isFetched := x.fetched[id]
	invalid := func(format string, args ...any) {
		x.report(store.FieldProblem(object.CodeInvalidReference, ref.Field, format, args...))
	}
	switch {
	case isFetched && storeOf(creator.Object.(*object.ExternalSecret)) == store.ID:
		invalid("Secret %s comes from this store (%s), so it can never be fetched: declare it", id, creator.Location())
	case isFetched, key.IsRootCA(), ref.Kind == decode.AccountKind && ref.Name == object.DefaultAccount:
	case !declared && x.unparsed.MayDeclare(ref.Kind, ref.Name):
	case !declared:
		remedy := "add it"
		if ref.Kind == "Secret" {
			remedy = "create it with " + createCommand(id, literalFlags([]string{argument(ref.Key, "KEY")}))
		}
		x.reportUndeclared(id, store.FieldProblem(object.CodeUndeclaredReference, ref.Field+".name",
			"%s %s is not declared in the repository: %s", ref.Kind, id, remedy))
	case ref.Labeled && target.Object.GetLabels()[object.WebhookSecretLabel] != "webhook":
		invalid("Secret %s (%s) needs the label %s: webhook", id, target.Location(), object.WebhookSecretLabel)
	case ref.Key != "" && !hasKey(target.Object, key):
		invalid("%s %s (%s) has no such key in its data", ref.Kind, id, target.Location())
	}
}
