package controllers_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/cert"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// withObjects returns the arguments of editSite that add manifests.
func withObjects(manifests ...string) []string {
	return []string{siteWeb, inDefault(siteWeb) + "\n---\n" + strings.Join(manifests, "\n---\n")}
}

func inDefault(manifests string) string {
	return strings.ReplaceAll(manifests, "metadata: {name:", "metadata: {namespace: default, name:")
}

func TestP15CommitThatCutsOffAnotherNamespaceIsRolledBack(t *testing.T) {
	const namespace = `{apiVersion: v1, kind: Namespace, metadata: {"name": other}}`
	client := withObjects(namespace, `{apiVersion: apps/v1, kind: Deployment,
  metadata: {namespace: other, name: report},
  spec: {selector: {matchLabels: {app: report}}, template: {
    metadata: {labels: {app: report}, annotations: {mainstay.dev/uses: db.default}},
    spec: {containers: [{name: app, image: "report:1"}]}}}}`)
	r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.editSite(client...)
	r.mustHavePhase(object.RevisionConverged)
	r.editSite(append(client, "ingress: [{", "ingress: [{from: [{podSelector: {}}], ")...)
	r.mustHavePhase(object.RevisionFailed, "Deployment other/report cannot reach Service default/db → NetworkPolicy")
	r.mustHaveReturnedTo("r2")
}

func TestP15RenamedServiceMustTakeItsClientsAlong(t *testing.T) {
	rename := []string{"Service, metadata: {name: db}", "Service, metadata: {namespace: default, name: pg}"}
	r := newSite(t, object.ClusterSpec{})
	r.editSite(usesDB...)
	r.editSite(append(rename, usesDB...)...)
	r.mustHavePhase(object.RevisionFailed, "no Service has that name any more", "changed at 2.yaml:1 (deleted)")
	r.editSite(append(rename, "//db:", "//pg:")...)
	r.mustHavePhase(object.RevisionConverged)
}

func TestP15LoadBalancerMustKeepItsPort(t *testing.T) {
	balancer := func(name string, port int) string {
		return fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {namespace: default, name: %s},
  spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: %d, targetPort: 8080}]}}`, name, port)
	}
	r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.editSite(withObjects(balancer("a", 81), balancer("b", 82))...)
	r.editSite(withObjects(balancer("a", 82), balancer("b", 81), balancer("never-exposed", 81))...)
	r.mustHavePhase(object.RevisionConverged)
	r.editSite(withObjects(balancer("a", 82), balancer("b", 82))...)
	r.mustHavePhase(object.RevisionFailed, "port 82/TCP on the nodes is already allocated to Service default/a")
	r.mustHaveReturnedTo("r3")
}

func TestP15HostMustKeepItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withCertificateFor := func(host string) []string {
			const century = 100 * 365 * 24 * time.Hour
			options := cert.SelfSignedCertKeyOptions{Host: host, MaxAge: century}
			chain, key, err := cert.GenerateSelfSignedCertKeyWithOptions(options)
			if err != nil {
				t.Fatal(err)
			}
			encode := base64.StdEncoding.EncodeToString
			secret := fmt.Sprintf(`{apiVersion: v1, kind: Secret, metadata: {namespace: default, name: tls},
  type: kubernetes.io/tls, data: {tls.crt: %s, tls.key: %s}}`, encode(chain), encode(key))
			const withTLS = "{tls: [{hosts: [shop.example.com], secretName: tls}], rules:"
			return append(withObjects(secret), "{rules:", withTLS)
		}
		r := newSite(t, object.ClusterSpec{RollbackOnFailure: new(true)})
		r.editSite(withCertificateFor("shop.example.com")...)
		r.mustHavePhase(object.RevisionConverged)
		r.editSite(withCertificateFor("blog.example.com")...)
		r.mustHavePhase(object.RevisionFailed, "the certificate of shop.example.com is invalid", "changed at 3.yaml:1")
		r.mustHaveReturnedTo("r2")
	})
}

func TestP15HostMustKeepItsRouters(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite(withObjects(`{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {"name": c},
  spec: {router: {nodeSelector: {role: egde}}}}`)...)
	r.mustHavePhase(object.RevisionFailed, "shop.example.com is down → no node runs a router", "changed at 2.yaml:1")
}

func TestP15ChangedClaimMustKeepItsVolume(t *testing.T) {
	const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: default, name: data},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	r := newSite(t, object.ClusterSpec{})
	r.editSite(withObjects(claim)...)
	r.mustHavePhase(object.RevisionConverged)
	labeled := strings.Replace(claim, "name: data", "name: data, labels: {team: shop}", 1)
	r.editSite(append(withObjects(labeled), "postgres:5432", "postgres:slow")...)
	statetest.Update(t, r.store, func(tx *state.Txn) {
		lost, _ := state.Get[*corev1.PersistentVolumeClaim](tx, state.Key{Namespace: "default", Name: "data"})
		lost = lost.DeepCopy()
		lost.Status.Phase = corev1.ClaimLost
		tx.SetStatus(lost)
	})
	r.listen("postgres:slow", "0.0.0.0:5432")
	r.mustHavePhase(object.RevisionFailed, "default/data has lost its volume")
}

func TestFailedJobNamesItsLine(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	r.editSite(withObjects(strings.Replace(jobManifest("migrate", "migrate:1", "", ""), "{name:", `{"name":`, 1))...)
	r.changePod("migrate:1", func(s *corev1.PodStatus) { s.Phase = corev1.PodFailed })
	r.advanceClock(time.Second)
	r.mustHavePhase(object.RevisionFailed, "migrate", "changed at 2.yaml:1")
}

func TestP15LargeCommitSaysWhatWasNotChecked(t *testing.T) {
	services := make([]string, object.MaxBaseline+5)
	for i := range services {
		services[i] = fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {namespace: default, name: alias%d},
  spec: {selector: {app: db}, ports: [{port: 5432}]}}`, i)
	}
	r := newSite(t, object.ClusterSpec{})
	r.editSite(withObjects(services...)...)
	r.editSite(append(withObjects(services...), "postgres:", "pg:")...)
	r.mustHavePhase(object.RevisionConverged, "7 of the affected Services, hosts and connections were not checked")

	// A Service with a route is among those that are checked, whatever its name.
	r.editSite(append(withObjects(services...), "targetPort: 8080", "targetPort: 80")...)
	r.advanceClock(time.Minute)
	r.mustHavePhase(object.RevisionFailed, "shop.example.com is down")
}

func TestP11VerdictHidesEncryptedValues(t *testing.T) {
	r := newSite(t, object.ClusterSpec{})
	var desired []plan.Desired
	for manifest := range strings.SplitSeq(inDefault(site), "---") {
		d := plantest.Desired(t, "site.yaml", strings.Replace(manifest, "targetPort: 8080", "targetPort: swordfish", 1))
		if d.Kind.Kind == "Service" && d.Object.GetName() == "web" {
			d.Encrypted = []object.EncryptedField{{Path: []string{"spec", "ports", "0", "targetPort"}, Digest: "1"}}
		}
		desired = append(desired, d)
	}
	r.commitDesired(desired)
	r.mustHavePhase(object.RevisionFailed, "Service default/web sends to port")
	rev, _ := state.Get[*object.Revision](r.store.View(), state.Key{Name: "r2"})
	if strings.Contains(rev.Status.Message, "swordfish") {
		t.Errorf("the message shows an encrypted value: %s", rev.Status.Message)
	}
}
