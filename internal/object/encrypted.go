package object

import (
	"crypto/sha256"
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// EncryptedField is a field of a declared object whose value is encrypted in Git.
// +k8s:deepcopy-gen=false
type EncryptedField struct {
	// Path leads to the value in the declared JSON, as map keys and decimal list indexes. A Secret's stringData is in
	// data.
	Path []string
	// Digest identifies the ciphertext. It reveals nothing about the value, and is the same with and without the key.
	// If two digests are equal, so are the values.
	Digest string
}

// RenderedDigest returns the Digest of a field that a chart computes from encrypted or generated values. public is the
// field's JSON value when the chart is rendered without a key.
func RenderedDigest(public any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%T %v", public, public))
	return fmt.Sprintf("rendered-%x", sum[:16])
}

// EncryptedAnnotation records the encrypted fields of a declaration.
const EncryptedAnnotation = "mainstay.dev/encrypted"

// EncryptedRecord holds these fields as nested objects, whose leaves are digests. Package plan writes it.
var EncryptedRecord = &record.Annotation[any]{Key: EncryptedAnnotation}

// sourceRequiredLevel returns the format level that a Source needs. An older server would not know which values are
// encrypted, and would show them in plans.
func sourceRequiredLevel(obj Object) int {
	if obj.(*Source).Spec.Keys != "" {
		return ComposeKeysLevel
	}
	if _, encrypted := obj.GetAnnotations()[EncryptedAnnotation]; encrypted {
		return SecretsLevel
	}
	if source := obj.(*Source); OrderRecord.Has(source) && source.Run() == "" {
		return ApplicationsLevel // an older server would take the workload for a Job
	}
	if len(obj.(*Source).Order().After) > 0 {
		return ApplicationsLevel // an older server would not make the Job wait
	}
	return 0
}
