package tables

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// ExternalSecretsByTarget finds ExternalSecrets by the namespace/name of their Secret.
var ExternalSecretsByTarget = state.NewIndex("target", func(e *esapi.ExternalSecret) []string {
	return []string{e.Namespace + "/" + e.TargetName()}
})

// ExternalSecretOf returns the ExternalSecret that creates a Secret. It returns nil if there is none, or if the
// repository declares the Secret itself.
func ExternalSecretOf(r state.Reader, secret state.Key) *esapi.ExternalSecret {
	for e := range state.ListBy(r, ExternalSecretsByTarget, secret.String()) {
		if Source(r, object.KindFor[*corev1.Secret](), secret) == nil {
			return e
		}
	}
	return nil
}

// ReasonNoUsableStore says that an ExternalSecret's store is missing or has an unsupported provider. That passes the
// checks only in a repository that declares the kind's CustomResourceDefinition. Nothing waits for such a Secret.
const ReasonNoUsableStore = "NoUsableStore"

// SecretPending returns why containers must wait for an ExternalSecret or a Certificate, or "". They wait until the
// Secret exists, and after a change of the ExternalSecret until the leader has tried to fetch once.
func SecretPending(r state.Reader, secret state.Key) string {
	e := ExternalSecretOf(r, secret)
	if e == nil {
		return certificatePending(r, secret)
	}
	ready, waiting := e.Ready(), "waiting for ExternalSecret "+state.KeyOf(e).String()+": "
	_, exists := state.Get[*corev1.Secret](r, secret)
	switch {
	case ready.ObservedGeneration != e.Generation, !exists && ready.Reason == esapi.ReasonSecretDeclared:
		return waiting + "its values are being fetched"
	case exists, ready.Reason == esapi.ReasonSecretDeleted, ready.Reason == ReasonNoUsableStore:
		return ""
	}
	return waiting + ready.Message
}
