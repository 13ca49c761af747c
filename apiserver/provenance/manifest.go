package provenance

import (
	"encoding/json"
	"errors"
	"fmt"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// autoscalerV1Manifest returns the active manifest for an autoscaler, as far as autoscaling/v1 can express it. A v1
// patch is therefore dry-run as a commit that rewrites the manifest as autoscaling/v1, and such a commit drops all
// metrics except CPU.
func autoscalerV1Manifest(view *state.Snapshot, key state.Key) ([]byte, bool) {
	declared, ok := ActiveManifest(view, catalog.StoredAs(catalog.AutoscalerV1Kind), key)
	stored := &autoscalingv2.HorizontalPodAutoscaler{}
	if !ok || json.Unmarshal(declared, stored) != nil {
		return nil, false
	}
	declared, err := json.Marshal(catalog.ToAutoscalerV1(stored))
	return declared, err == nil
}

// ActiveManifest returns the active manifest for an object, without the values that are encrypted in Git.
func ActiveManifest(view *state.Snapshot, kind object.Kind, key state.Key) ([]byte, bool) {
	if catalog.IsAutoscalerV1(kind) {
		return autoscalerV1Manifest(view, key)
	}
	source := tables.Source(view, kind, key)
	if source == nil {
		return nil, false
	}
	return plan.HideInManifest(ManifestOf(source), plan.EncryptedFields(source)), true
}

// EncryptedFields returns the fields of an object that the active revision has encrypted.
func EncryptedFields(view *state.Snapshot, kind object.Kind, key state.Key) []object.EncryptedField {
	return plan.EncryptedFields(tables.Source(view, kind, key))
}

// ManifestOf returns the manifest that a Source records. A custom object's manifest includes its schema's defaults.
func ManifestOf(source *object.Source) []byte {
	if source.Spec.Kind != object.KindFor[*object.CustomObject]().Kind {
		return source.Spec.Declared
	}
	var stored object.CustomObject
	err := json.Unmarshal(source.Spec.Declared, &stored)
	manifest, encodeErr := json.Marshal(stored.Unwrap())
	if err = errors.Join(err, encodeErr); err != nil {
		panic(fmt.Sprintf("apiserver: Source %s is not JSON: %v", source.Name, err)) // the loader has encoded it
	}
	return manifest
}
