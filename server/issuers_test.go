package server

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const (
	certificateDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: certificates.cert-manager.io}
spec:
  group: cert-manager.io
  scope: Namespaced
  names: {kind: Certificate, plural: certificates}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`
	selfSignedCertificate = `{apiVersion: cert-manager.io/v1, kind: Issuer, metadata: {name: a}, spec: {selfSigned: {}}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: db}
spec:
  secretName: db
  commonName: db
  issuerRef: {name: a}
  privateKey: {algorithm: ECDSA}
`
	certificateUser = `apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers: [{name: app, image: "hello:1.0", volumeMounts: [{name: db, mountPath: /db}]}]
  volumes: [{name: db, secret: {secretName: db}}]
`
)

// Earlier versions stored every Certificate as a custom resource. An unsupported field has the same effect.
func TestCertificateReplacesItsCustomResourceAndReachesThePod(t *testing.T) {
	t.Parallel()
	unsupported := selfSignedCertificate + "  literalSubject: CN=db\n"
	s := newFixture(t, map[string]string{"crd.yaml": certificateDefinition, "db.yaml": unsupported})
	running, _ := s.startUp(t)
	until(t, running, "it is stored", func(r state.Reader) bool { return state.Len[*object.CustomObject](r) == 1 })

	s.commit(t, map[string]string{"db.yaml": selfSignedCertificate, "pod.yaml": certificateUser})
	until(t, running, "the Pod runs", servertest.Converged(1))
	view := running.store.View()
	pod, _ := state.Get[*corev1.Pod](view, state.Key{Namespace: "default", Name: "app"})
	if got := s.host.Files(pod.UID, "db")["tls.crt"]; !strings.Contains(got, "BEGIN CERTIFICATE") {
		t.Errorf("tls.crt is %q", got)
	}
	if state.Len[*object.CustomObject](view) > 0 {
		t.Error("the custom resource is still stored")
	}

	const declared = "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {tls.crt: mine}}"
	s.commit(t, map[string]string{"secret.yaml": declared})
	eventually(t, "Git overrides the Certificate", func() bool {
		return s.host.Files(pod.UID, "db")["tls.crt"] == "mine"
	})
}
