package externalsecrets

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// namedReads returns the references of an ExternalSecret that name a secret, each with its field.
func namedReads(e *esapi.ExternalSecret) (fields []string, refs []esapi.RemoteRef) {
	for i, entry := range e.Spec.Data {
		fields = append(fields, fmt.Sprintf("spec.data[%d].remoteRef", i))
		refs = append(refs, entry.RemoteRef)
	}
	for i, from := range e.Spec.DataFrom {
		if from.Extract != nil {
			fields = append(fields, fmt.Sprintf("spec.dataFrom[%d].extract", i))
			refs = append(refs, *from.Extract)
		}
	}
	return fields, refs
}

// unsupportedRead returns the first field of an ExternalSecret that the provider does not support, and why.
func unsupportedRead(e *esapi.ExternalSecret, provider *esapi.SecretProvider) (field, why string) {
	vault, _ := provider.KV()
	fields, refs := namedReads(e)
	for i, ref := range refs {
		switch at := fields[i] + ".version"; {
		case ref.Version == "":
		case vault != nil && vault.Version == "v1":
			return at, "uses KV version 1, which has no versions: remove this field"
		case provider.OnePassword != nil, provider.Kubernetes != nil:
			return at, "has the provider " + provider.Name() + ", which has no versions: remove this field"
		}
	}
	for i, from := range e.Spec.DataFrom {
		switch at := fmt.Sprintf("spec.dataFrom[%d].find", i); {
		case from.Find == nil:
		case provider.Webhook != nil:
			return at, "is a webhook, which cannot list secrets: use extract"
		case provider.Kubernetes != nil && from.Find.Path != "":
			return at + ".path", "reads Secrets, which have no paths: remove this field"
		case vault == nil:
		case vault.Path == "":
			return at, "has no path: set it to the mount path of the secrets engine"
		case vault.Version == "v1" && len(from.Find.Tags) > 0:
			return at + ".tags", "uses KV version 1, which has no tags: find by name"
		}
	}
	return "", ""
}

// noteDeletionPolicy adds a note if a provider cannot confirm that a secret is gone.
func (x *checker) noteDeletionPolicy(d decode.Located, e *esapi.ExternalSecret, provider *esapi.SecretProvider) {
	neverDeletes := provider.OnePassword != nil || provider.Kubernetes != nil
	if neverDeletes && e.Spec.Target.DeletionPolicy != esapi.DeletionRetain {
		const text = "has no effect with the provider %s: a missing value is a failure, and the Secret keeps its values"
		x.report.Notes.Add("deletionPolicy "+provider.Name(), func() object.Problem {
			return d.FieldProblem(object.CodeNoEffect, "spec.target.deletionPolicy", text, provider.Name())
		})
	}
}

// noteShortHost adds a note if the host of Connect may be a Service in the namespace of External Secrets Operator.
func (x *checker) noteShortHost(d decode.Located, provider *esapi.SecretProvider) {
	if provider.OnePassword == nil {
		return
	}
	u, err := url.Parse(provider.OnePassword.ConnectHost)
	if err == nil && u.Host != "" && !strings.ContainsAny(u.Hostname(), ".:") {
		const text = "is resolved by the servers, which are in no namespace: for a Service, write NAME.NAMESPACE.svc"
		x.report.Notes.Add(text, func() object.Problem {
			return d.FieldProblem(object.CodeSuspiciousValue, "spec.provider.onepassword.connectHost", text)
		})
	}
}

// Notes returns a note for each ExternalSecret that copies a Secret which nothing declares or creates. That does not
// reject the tree, because the cluster may still issue a certificate of that name.
func Notes(c *manifest.Compilation) (notes []object.Problem) {
	for d, e := range manifest.OfType[*esapi.ExternalSecret](c.All) {
		found, declared := c.ByID[storeOf(e)]
		if !declared || !c.IsFetched(targetOf(e)) {
			continue
		}
		cluster := esapi.AsSecretStore(found.Object).Spec.Provider.Kubernetes
		if cluster == nil {
			continue
		}
		fields, refs := namedReads(e)
		for i, ref := range refs {
			if id := manifest.SecretID(cluster.RemoteNamespace, ref.Key); c.IsMissing(id) && !c.IsCreated(id) {
				const text = "names no Secret that the repository declares or creates in the remoteNamespace of %s"
				at := fields[i] + ".key"
				notes = append(notes, d.FieldProblem(object.CodeUndeclaredReference, at, text, found.Name()))
				break
			}
		}
	}
	return notes
}
