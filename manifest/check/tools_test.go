package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// marked returns an object of a kind with one annotation or label. The kind "template" stands for a CronJob's Pods.
func marked(kind, field, mark string) string {
	metadata := "name: x, " + field + ": {" + mark + "}"
	switch kind {
	case "Pod":
		return loadtest.PodNamed(strings.TrimPrefix(metadata, "name: "), "")
	case "Service":
		return loadtest.ManifestOf("v1", kind, metadata, "spec: {type: LoadBalancer, ports: [{port: 81}]}")
	case "template":
		return loadtest.ManifestOf("batch/v1", "CronJob", "name: x",
			`spec: {schedule: "@daily", jobTemplate: {spec: {template: `+
				"{metadata: {"+metadata+"}, spec: {restartPolicy: Never, containers: [{name: c, image: c}]}}}}}")
	}
	return loadtest.ManifestOf("v1", kind, metadata, "")
}

// Each line has a kind, an annotation or label, and a part of its note. No note is expected if the feature is provided
// by Mainstay or by a read-only program, or if the value requests nothing.
const marksOfOtherTools = `
Pod | reloader.stakater.com/auto: "true" | only the Pods of Deployments
Pod | configmap.reloader.stakater.com/reload: app | only the Pods of Deployments
Pod | reloader.stakater.com/auto: "false" |
Service | cert-manager.io/cluster-issuer: le | spec.certificates
Secret | cert-manager.io/inject-ca-from: a-b | [cert-manager.io/inject-ca-from]
Service | external-dns.alpha.kubernetes.io/hostname: a.test |
Service | external-dns.alpha.kubernetes.io/ttl: "60" |
Service | external-dns.alpha.kubernetes.io/cloudflare-proxied: "true" | external-dns
Namespace | istio-injection: enabled | no service mesh
Namespace | istio-injection: disabled |
Namespace | istio.io/dataplane-mode: ambient | no service mesh
template | sidecar.istio.io/inject: "true" | spec.jobTemplate.spec.template.metadata
template | sidecar.istio.io/inject: "false" |
template | sidecar.istio.io/rewriteAppHTTPProbers: "true" |
template | linkerd.io/inject: enabled | no service mesh
template | consul.hashicorp.com/connect-inject: "true" | no service mesh
template | vault.hashicorp.com/agent-inject: "true" | secrets are not injected
template | dapr.io/enabled: "true" | no sidecar
template | instrumentation.opentelemetry.io/inject-java: "true" | no sidecar
template | backup.velero.io/backup-volumes: data | no backup
template | pre.hook.backup.velero.io/command: sync | no backup
template | post.hook.restore.velero.io/command: sync | no command runs after a restore
template | k8up.io/backupcommand: pg_dump | mainstay.dev/backup-dump
Pod | keel.sh/policy: minor | no image is updated
Pod | keel.sh/policy: never |
Pod | fluxcd.io/automated: "true" | no image is updated
Pod | argocd.argoproj.io/tracking-id: a |
ConfigMap | argocd.argoproj.io/sync-wave: "1" |
ConfigMap | helm.sh/resource-policy: keep |
ConfigMap | kustomize.toolkit.fluxcd.io/prune: disabled |
ConfigMap | kustomize.toolkit.fluxcd.io/reconcile: disabled | applied with every commit
ConfigMap | kustomize.toolkit.fluxcd.io/ssa: IfNotPresent | applied with every commit
ConfigMap | kustomize.toolkit.fluxcd.io/force: enabled | not recreated
Namespace | scheduler.alpha.kubernetes.io/node-selector: a | any node
Service | service.beta.kubernetes.io/aws-load-balancer-scheme: internal | spec.loadBalancerSourceRanges
Service | service.beta.kubernetes.io/azure-load-balancer-internal: "true" | spec.loadBalancerSourceRanges
Service | networking.gke.io/load-balancer-type: Internal | spec.loadBalancerSourceRanges
Service | oci-network-load-balancer.oraclecloud.com/internal: "true" | spec.loadBalancerSourceRanges
Service | load-balancer.hetzner.cloud/location: fsn1 | no cloud load balancer … not made internal
Service | metallb.universe.tf/loadBalancerIPs: 192.0.2.1 | spec.loadBalancerIP
Service | metallb.io/address-pool: a | spec.loadBalancerIP
Service | lbipam.cilium.io/ips: 192.0.2.1 | spec.loadBalancerIP
Service | service.kubernetes.io/topology-mode: Auto | spec.trafficDistribution
Service | tailscale.com/expose: "true" | tailnet
Service | prometheus.io/scrape: "true" |
template | k8s.v1.cni.cncf.io/networks: lan | one interface
template | kubernetes.io/egress-bandwidth: 1M | not limited
template | cluster-autoscaler.kubernetes.io/safe-to-evict: "false" |
template | kubectl.kubernetes.io/default-container: c |
ServiceAccount | eks.amazonaws.com/role-arn: a | no cloud credentials
ServiceAccount | iam.gke.io/gcp-service-account: a | no cloud credentials
ServiceAccount | kubernetes.io/enforce-mountable-secrets: "true" | any Secret
Secret | reflector.v1.k8s.emberstack.com/reflects: a | nothing is copied
Secret | replicator.v1.mittwald.de/replicate-to: a | nothing is copied
Secret | secret-generator.v1.mittwald.de/autogenerate: password | no secret value
`

func TestToolAnnotationsAreSupportedOrNoted(t *testing.T) {
	for line := range strings.Lines(strings.TrimSpace(marksOfOtherTools)) {
		parts := strings.Split(line, "|")
		kind, mark := strings.TrimSpace(parts[0]), strings.TrimSpace(parts[1])
		var want []string
		if part := strings.TrimSpace(parts[2]); part != "" {
			want = []string{part}
		}
		for _, field := range []string{"annotations", "labels"} {
			t.Run(mark, func(t *testing.T) { loadtest.OneFile([]string{marked(kind, field, mark)}, want...).Check(t) })
		}
	}
}

func TestToolAnnotationNotesDependOnContext(t *testing.T) {
	annotated := func(kind, mark string) string { return marked(kind, "annotations", mark) }
	const (
		proxied  = `external-dns.alpha.kubernetes.io/cloudflare-proxied: "true"`
		reloaded = `name: web
  annotations: {reloader.stakater.com/auto: "true", mainstay.dev/roll-on-config-change: "true"}`
	)
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"one cause": loadtest.OneFile([]string{
			annotated("Namespace", "linkerd.io/inject: enabled"),
			annotated("Pod", `linkerd.io/inject: enabled, sidecar.istio.io/inject: "true"`),
		}, "a.yaml:3:35: Namespace x: metadata.annotations[linkerd.io/inject]: has no effect … (and 1 more)"),
		"rolled anyway": loadtest.OneFile([]string{strings.Replace(loadtest.Deployment("web"),
			"name: web", reloaded, 1)}),
		"external-dns runs": loadtest.OneFile([]string{
			annotated("Service", proxied),
			strings.Replace(loadtest.Deployment("dns"), "nginx", "example.com/external-dns", 1),
		}),
		"Pod as a hook": loadtest.OneFile([]string{annotated("Pod", "helm.sh/hook: pre-install")}, "only a Job"),
		"Pod in a wave": loadtest.OneFile([]string{annotated("Pod", `argocd.argoproj.io/sync-wave: "2"`)}, "no Job"),
		"wave of a Job": loadtest.OneFile([]string{
			annotated("Pod", `argocd.argoproj.io/sync-wave: "2"`),
			hookJob(`argocd.argoproj.io/sync-wave: "1"`),
		}),
		"not pruned": loadtest.OneFile([]string{annotated("Pod", "argocd.argoproj.io/sync-options: Prune=false")}),
		"forced": loadtest.OneFile([]string{annotated("Pod",
			"argocd.argoproj.io/sync-options: Force=true")}, "recreated"),
		"AppArmor": loadtest.OneFile([]string{annotated("Pod",
			"container.apparmor.security.beta.kubernetes.io/c: localhost/a")},
			"appArmorProfile"),
	})
}
