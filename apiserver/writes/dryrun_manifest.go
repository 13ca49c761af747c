package writes

import (
	"bytes"
	"encoding/json"
	"errors"
	"mime"
	"net/http"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxPatchOperations limits the operations of a JSON patch.
const maxPatchOperations = 1000

// serverSetFields are the fields of metadata that a client sends back from a live object. No manifest has them.
var serverSetFields = []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"}

// malformedBodyError is the error for a malformed body. It does not quote the body, which may hold a Secret.
func malformedBodyError() error {
	return apierrors.NewBadRequest("cannot decode the request body")
}

func (d *dryRun) patchType() types.PatchType {
	if d.r.Method != http.MethodPatch {
		return ""
	}
	media, _, _ := mime.ParseMediaType(d.r.Header.Get("Content-Type")) // "" if it is malformed
	return types.PatchType(media)
}

// isApply reports whether the request is a server-side apply, whose patch is the whole manifest.
func (d *dryRun) isApply() bool { return d.patchType() == types.ApplyYAMLPatchType }

// deleteOptions returns the options in the body. If they are unreadable, the request counts as a real deletion, which
// is rejected.
func (d *dryRun) deleteOptions() (opts metav1.DeleteOptions) {
	if bytes.HasPrefix(d.body, []byte(protobufMagic)) {
		_ = decodeProtobuf(d.body, &opts)
	} else {
		_ = json.Unmarshal(d.body, &opts)
	}
	return opts
}

// decodeBody returns the object or the merge patch in the body, and nil for other requests. For a create, it also takes
// the object's name from the body.
func (d *dryRun) decodeBody() (payload jsonMap, err error) {
	if d.r.Method == http.MethodDelete || d.patchType() == types.JSONPatchType {
		return nil, nil
	}
	text, err := d.bodyAsJSON()
	if apierrors.IsBadRequest(err) {
		return nil, err
	}
	if err != nil || utiljson.Unmarshal(text, &payload) != nil || payload == nil {
		return nil, malformedBodyError()
	}
	if d.r.Method == http.MethodPost {
		d.key.Name, _ = metadataIn(payload)["name"].(string)
	}
	if d.key.Name == "" || len(content.IsPathSegmentName(d.key.Name)) > 0 {
		return nil, apierrors.NewBadRequest("a manifest needs a valid metadata.name; generateName is not supported")
	}
	return payload, nil
}

func (d *dryRun) bodyAsJSON() ([]byte, error) {
	if json.Valid(d.body) {
		return d.body, nil
	}
	if !bytes.HasPrefix(d.body, []byte(protobufMagic)) {
		return yaml.YAMLToJSONStrict(d.body)
	}
	obj := d.requestKind.New()
	if err := decodeProtobuf(d.body, obj); err != nil {
		return nil, err
	}
	obj.GetObjectKind().SetGroupVersionKind(d.requestKind.GroupVersionKind)
	return json.Marshal(obj)
}

// metadataIn returns the metadata of a document, or nil.
func metadataIn(document jsonMap) jsonMap {
	metadata, _ := document["metadata"].(jsonMap)
	return metadata
}

// manifest returns the manifest that a commit would have in place of the write, or nil for a deletion.
func (d *dryRun) manifest(payload jsonMap) ([]byte, error) {
	if d.r.Method == http.MethodDelete {
		return nil, nil
	}
	manifest := payload
	if d.r.Method == http.MethodPatch && !d.isApply() {
		text, err := d.patched(payload)
		if err != nil {
			return nil, err
		}
		manifest = nil
		if utiljson.Unmarshal(text, &manifest) != nil {
			return nil, malformedBodyError()
		}
	}
	if err := d.checkKind(manifest); err != nil {
		return nil, err
	}
	if metadata := metadataIn(manifest); metadata != nil {
		for _, field := range serverSetFields {
			delete(metadata, field)
		}
		if metadata["namespace"] == nil && d.kind.Namespaced {
			metadata["namespace"] = d.key.Namespace
		}
		annotations, _ := metadata["annotations"].(jsonMap)
		if delete(annotations, corev1.LastAppliedConfigAnnotation); annotations != nil && len(annotations) == 0 {
			delete(metadata, "annotations")
		}
	}
	return json.Marshal(manifest)
}

// checkKind rejects a manifest unless it is one object of the URL's kind. The caller's permissions were checked only
// for that kind, so nothing else may reach the loader: a list could bring its own definitions and CEL rules.
func (d *dryRun) checkKind(manifest jsonMap) error {
	version, _ := manifest["apiVersion"].(string)
	kind, _ := manifest["kind"].(string)
	_, hasItems := manifest["items"].([]any)
	isList := hasItems && strings.HasSuffix(kind, "List") && kind != "List" // a custom kind may have such a name
	if isList || schema.FromAPIVersionAndKind(version, kind).GroupKind() != d.requestKind.GroupKind() {
		const why = "the manifest must be one object whose API group and kind match the URL"
		return apierrors.NewBadRequest(why)
	}
	return nil
}

// patched returns the object's declaration with the request's patch applied.
func (d *dryRun) patched(payload jsonMap) ([]byte, error) {
	annotations, _ := metadataIn(payload)["annotations"].(jsonMap)
	if applied, ok := annotations[corev1.LastAppliedConfigAnnotation].(string); ok && applied != "" {
		return []byte(applied), nil // `kubectl apply` sends the whole manifest along
	}
	text, err := d.patchBase(payload)
	if err != nil {
		return nil, err
	}
	switch d.patchType() {
	case types.StrategicMergePatchType:
		if d.kind.Custom { // as in Kubernetes
			const why = "custom resources do not support strategic merge patch: use --type=merge or json"
			return nil, unsupportedPatchError(why)
		}
		text, err = strategicpatch.StrategicMergePatch(text, d.body, d.requestKind.New())
	case types.MergePatchType:
		text, err = jsonpatch.MergePatch(text, d.body)
	case types.JSONPatchType:
		text, err = applyJSONPatch(text, d.body)
	default:
		const why = "a patch must be a JSON patch, a merge patch, a strategic merge patch, or an apply patch in YAML"
		return nil, unsupportedPatchError(why)
	}
	switch {
	case err != nil && d.kind.Redact != nil:
		return nil, malformedBodyError()
	case err != nil:
		return nil, apierrors.NewBadRequest("the patch does not apply to the object's manifest: " + err.Error())
	}
	return text, nil
}

func unsupportedPatchError(why string) error {
	return respond.Error(http.StatusUnsupportedMediaType, metav1.StatusReasonUnsupportedMediaType, why)
}

// patchBase returns what a patch is applied to. For a Secret this is the redacted object, because a patch's test
// operation could reveal values.
func (d *dryRun) patchBase(payload jsonMap) ([]byte, error) {
	if live, ok := state.GetKind(d.view, d.kind, d.key); ok && d.kind.Redact != nil {
		base := d.kind.Redact(live)
		if secret, ok := base.(*corev1.Secret); ok && payload["sops"] != nil {
			secret.Data = nil // the patch of a SOPS file has every value, and the file must have no plain ones
		}
		return json.Marshal(base)
	}
	if declared, ok := provenance.ActiveManifest(d.view, d.requestKind, d.key); ok && d.kind.Redact == nil {
		return declared, nil
	}
	apiVersion, kind := d.kind.ToAPIVersionAndKind()
	return json.Marshal(jsonMap{"apiVersion": apiVersion, "kind": kind, "metadata": jsonMap{"name": d.key.Name}})
}

// applyJSONPatch applies a JSON patch. It rejects the copy operation, with which a small patch could grow a document
// exponentially.
func applyJSONPatch(document, patch []byte) ([]byte, error) {
	operations, err := jsonpatch.DecodePatch(patch)
	if err != nil {
		return nil, err
	}
	if len(operations) > maxPatchOperations {
		return nil, errors.New("it has too many operations")
	}
	for _, op := range operations {
		if op.Kind() == "copy" {
			return nil, errors.New("the copy operation is not supported: use add")
		}
	}
	return operations.Apply(document)
}
