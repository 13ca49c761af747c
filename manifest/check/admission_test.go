package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// oneLine returns a manifest in one line. body holds the fields after the metadata.
func oneLine(version, kind, name, body string) string {
	return fmt.Sprintf("--- {apiVersion: %s, kind: %s, metadata: {name: %s}, %s}\n", version, kind, name, body)
}

func priorityClass(name, body string) string {
	return oneLine("scheduling.k8s.io/v1", "PriorityClass", name, body)
}

func runtimeClass(name, body string) string {
	return oneLine("node.k8s.io/v1", "RuntimeClass", name, body)
}

func limitRange(items string) string {
	return oneLine("v1", "LimitRange", "l", "spec: {limits: ["+items+"]}")
}

func quotaOf(spec string) string { return oneLine("v1", "ResourceQuota", "q", "spec: {"+spec+"}") }

// using returns the containers of a Pod that has one container with the given resources.
func using(resources string) string {
	return "containers: [{name: c, image: i, resources: {" + resources + "}}]"
}

func podOf(spec string) string { return oneLine("v1", "Pod", "p", "spec: {"+spec+"}") }

func appOf(kind, name, spec, podSpec string) string {
	const text = "spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {%s}}, %s}"
	return oneLine("apps/v1", kind, name, fmt.Sprintf(text, podSpec, spec))
}

func jobSpec(spec, podSpec string) string {
	return "spec: {template: {spec: {restartPolicy: Never, " + podSpec + "}}, " + spec + "}"
}

func claimSpec(size, more string) string {
	return "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: " + size + "}}, " + more + "}"
}

func claimOf(name, size string) string {
	return oneLine("v1", "PersistentVolumeClaim", name, claimSpec(size, ""))
}

// admissionCase is a repository of one file, and the start of each of its problems, as "line field: message".
type admissionCase struct {
	text string
	want []string
}

func rejected(text string, want ...string) admissionCase { return admissionCase{text, want} }
func accepted(text string) admissionCase                 { return admissionCase{text: text} }

func checkAdmission(t *testing.T, cases map[string]admissionCase) {
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, problems, err := new(load.Loader).Load(t.Context(),
				load.Files(map[string][]byte{"a.yaml": []byte(tc.text)}, ""))
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for i, p := range problems {
				text := fmt.Sprintf("%d %s: %s", p.Line, p.Field, p.Message)
				if i < len(tc.want) && strings.HasPrefix(text, tc.want[i]) {
					text = tc.want[i]
				}
				got = append(got, text)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAdmissionChecksPodClasses(t *testing.T) {
	high := priorityClass("high", "value: 10")
	sandbox := runtimeClass("sandbox",
		"handler: runsc, overhead: {podFixed: {cpu: 1}}, scheduling: {nodeSelector: {pool: a}}")
	pod := func(fields string) string { return podOf(fields + ", " + using("")) }
	checkAdmission(t, map[string]admissionCase{
		"declared classes": accepted(high + sandbox + pod("priorityClassName: high, runtimeClassName: sandbox")),
		"a built-in class": accepted(pod("priorityClassName: system-node-critical, priority: 2000001000")),
		"empty fields":     accepted(pod(`priorityClassName: "", runtimeClassName: "", overhead: {}, priority: 0`)),
		"an undeclared PriorityClass": rejected(appOf("Deployment", "d", "", "priorityClassName: x, "+using("")),
			"1 spec.template.spec.priorityClassName: PriorityClass x is not declared in the repository"),
		"an undeclared RuntimeClass": rejected(pod("runtimeClassName: x"),
			"1 spec.runtimeClassName: RuntimeClass x is not declared in the repository"),
		"two defaults": rejected(
			priorityClass("a", "value: 1, globalDefault: true")+priorityClass("b", "value: 2, globalDefault: true"),
			"2 globalDefault: PriorityClass a (a.yaml:1) is already the default"),
		"a priority without a class": rejected(pod("priority: 5"), "1 spec.priority: can only be set by"),
		"another priority": rejected(high+pod("priorityClassName: high, priority: 0"),
			"2 spec.priority: differs from 10, the value set by PriorityClass high (a.yaml:1)"),
		"another policy": rejected(high+pod("priorityClassName: high, preemptionPolicy: Never"),
			"2 spec.preemptionPolicy: differs from PreemptLowerPriority"),
		"Never, with nothing to preempt": accepted(high + pod("preemptionPolicy: Never")),
		"Never, with something to preempt": rejected(priorityClass("low", "value: -1")+pod("preemptionPolicy: Never"),
			"2 spec.preemptionPolicy: a Pod without a PriorityClass may preempt the Pods of PriorityClass low"),
		"the same overhead":        accepted(sandbox + pod("runtimeClassName: sandbox, overhead: {cpu: 1000m}")),
		"overhead without a class": rejected(pod("overhead: {cpu: 1}"), "1 spec.overhead: must match"),
		"other nodes": rejected(sandbox+pod("runtimeClassName: sandbox, nodeSelector: {pool: b}"),
			`2 spec.nodeSelector[pool]: RuntimeClass sandbox (a.yaml:1) selects nodes on which this label is "a"`),
	})
}

func TestClassInBrokenDocumentIsNotReportedMissing(t *testing.T) {
	_, problems := loadtest.Load(t, map[string]string{
		"class.yaml": "kind: PriorityClass\nmetadata: {name: high\n",
		"pod.yaml":   podOf("priorityClassName: high, " + using("")),
	})
	if len(problems) != 1 || !strings.HasPrefix(problems[0], "class.yaml") {
		t.Errorf("problems = %q, want only the syntax error", problems)
	}
}

func TestLimitRangesBoundContainersPodsAndClaims(t *testing.T) {
	const at = "2 spec.containers[0].resources."
	bounds := limitRange("{type: Container, min: {cpu: 100m}, max: {cpu: 2}}")
	ratio := limitRange("{type: Container, maxLimitRequestRatio: {cpu: 1100m}}")
	perPod := limitRange("{type: Pod, max: {cpu: 3}}, {type: Container, default: {cpu: 2}}")
	sizes := limitRange("{type: PersistentVolumeClaim, min: {storage: 1Gi}, max: {storage: 2Gi}}")
	ephemeral := "volumes: [{name: v, ephemeral: {volumeClaimTemplate: {" + claimSpec("3Gi", "") + "}}}], "
	template := "volumeClaimTemplates: [{metadata: {name: v}, " + claimSpec("3Gi", "") + "}]"
	checkAdmission(t, map[string]admissionCase{
		"defaults":      accepted(bounds + podOf(using(""))),
		"at the bounds": accepted(bounds + podOf(using("requests: {cpu: 100m}, limits: {cpu: 2}"))),
		"too little": rejected(bounds+podOf(using("requests: {cpu: 99m}")),
			at+"requests[cpu]: the cpu request is 99m, but LimitRange l (a.yaml:1) requires at least 100m"),
		"too much": rejected(bounds+podOf(using("requests: {cpu: 1}, limits: {cpu: 3}")),
			at+"limits[cpu]: the cpu limit is 3, but LimitRange l (a.yaml:1) allows at most 2 per Container"),
		"an init container": rejected(
			bounds+podOf(using("")+", initContainers: [{name: i, image: i, resources: {limits: {cpu: 3}}}]"),
			"2 spec.initContainers[0].resources.limits[cpu]: the cpu limit is 3"),
		"a request above the default limit": rejected(perPod+podOf(using("requests: {cpu: 2500m}")),
			at+"requests[cpu]: 2500m is more than the default limit of 2 from LimitRange l (a.yaml:1)"),
		"a template requests its own limit": accepted(limitRange(
			"{type: Container, defaultRequest: {cpu: 1m}, maxLimitRequestRatio: {cpu: 2}}") +
			appOf("Deployment", "d", "", using("limits: {cpu: 1}"))),
		"at the ratio": accepted(ratio + podOf(using("requests: {cpu: 100m}, limits: {cpu: 110m}"))),
		"above the ratio": rejected(ratio+podOf(using("requests: {cpu: 100m}, limits: {cpu: 111m}")),
			at+"limits[cpu]: the cpu limit is 111m with a request of 100m, but"),
		"a ratio without a limit": rejected(ratio+podOf(using("requests: {cpu: 1}")),
			at+"limits[cpu]: there is no cpu limit"),
		"the sum of a Pod": rejected(perPod+podOf("containers: [{name: a, image: i}, {name: b, image: i}]"),
			"2 spec.containers: the cpu limit is 4, but LimitRange l (a.yaml:1) allows at most 3 per Pod"),
		"claims": rejected(sizes+claimOf("small", "1Mi")+claimOf("fine", "2Gi"),
			"2 spec.resources.requests[storage]: the storage request is 1Mi, but"),
		"a claim template": rejected(sizes+appOf("StatefulSet", "s", template, using("")),
			"2 spec.volumeClaimTemplates[0].spec.resources.requests[storage]: the storage request is 3Gi"),
		"an ephemeral volume": rejected(sizes+podOf(ephemeral+using("")),
			"2 spec.volumes[0].ephemeral.volumeClaimTemplate.spec.resources.requests[storage]"),
		"a default for claims": rejected(
			limitRange("{type: PersistentVolumeClaim, max: {storage: 2Gi}, default: {storage: 1Gi}}"),
			"1 spec.limits[0].default[storage]: has no effect on claims"),
		"another type": rejected(limitRange("{type: openshift.io/Image}"), "1 spec.limits[0].type: "),
		"a default memory limit that is too small": rejected(limitRange("{type: Container, default: {memory: 512}}"),
			"1 spec.limits[0].default[memory]: "),
	})
}

func TestQuotaNamesLargestUsers(t *testing.T) {
	oneCore := using("requests: {cpu: 1}")
	autoscaler := oneLine("autoscaling/v2", "HorizontalPodAutoscaler", "h",
		"spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}")
	rest := podOf(oneCore) +
		appOf("StatefulSet", "db", "replicas: 2", oneCore) +
		appOf("Deployment", "web", "", oneCore) + autoscaler +
		oneLine("batch/v1", "Job", "j", jobSpec("parallelism: 9, completions: 3", oneCore)) +
		appOf("DaemonSet", "agent", "", oneCore)
	checkAdmission(t, map[string]admissionCase{
		"just enough": accepted(quotaOf("hard: {cpu: 11}") + rest),
		"too little": rejected(quotaOf("hard: {cpu: 10}")+rest,
			"1 spec.hard[cpu]: is 10, but the namespace needs 11: "+
				"5 for Deployment web (a.yaml:4; 5 Pods, its autoscaler's maxReplicas), "+
				"3 for Job j (a.yaml:6; 3 Pods), 2 for StatefulSet db (a.yaml:3; 2 Pods), and 1 more; "+
				"raise the quota, or reduce usage"),
	})
}

func TestQuotasCountEveryResource(t *testing.T) {
	service := func(name, spec string) string {
		return oneLine("v1", "Service", name, "spec: {ports: [{name: a, port: 1}, {name: b, port: 2}], "+spec+"}")
	}
	services := service("a", "type: NodePort") + service("b", "type: LoadBalancer") + service("c", "") +
		service("d", "type: LoadBalancer, allocateLoadBalancerNodePorts: false")
	apps := appOf("Deployment", "d", "replicas: 2", using("requests: {memory: 1Gi}, "+
		"limits: {cpu: 1, memory: 2Gi, ephemeral-storage: 3Gi}"))
	cron := func(spec string) string {
		return oneLine("batch/v1", "CronJob", "c", "spec: {schedule: '@daily', "+spec+"jobTemplate: {"+
			jobSpec("parallelism: 2", using(""))+"}}")
	}
	claims := claimOf("v-s-0", "5Gi") + appOf("StatefulSet", "s",
		"replicas: 3, volumeClaimTemplates: [{metadata: {name: v}, "+claimSpec("1Gi", "")+"}]",
		"volumes: [{name: e, ephemeral: {volumeClaimTemplate: {"+claimSpec("1Gi", `storageClassName: ""`)+"}}}], "+
			using(""))
	sandboxed := runtimeClass("r", "handler: h, overhead: {podFixed: {cpu: 1}}") +
		limitRange("{type: Container, default: {cpu: 2}}") + podOf("runtimeClassName: r, "+using(""))
	cases := map[string]admissionCase{
		"a suspended CronJob": accepted(quotaOf("hard: {pods: 0}") + cron("suspend: true, ")),
	}
	for _, row := range []struct{ resource, objects, needs string }{
		{"requests.cpu", apps, "2"},
		{"limits.cpu", sandboxed, "3"},
		{"memory", apps, "2Gi"},
		{"limits.memory", apps, "4Gi"},
		{"ephemeral-storage", apps, "6Gi"},
		{"requests.nvidia.com/gpu", limitRange("{type: Container, default: {nvidia.com/gpu: 2}}") + apps, "4"},
		{"hugepages-2Mi", limitRange("{type: Container, default: {hugepages-2Mi: 4Mi}}") + apps, "8Mi"},
		{"pods", apps + cron(""), "4"},
		{"count/pods", apps, "2"},
		{"count/deployments.apps", apps, "1"},
		{"count/replicasets.apps", apps, "1"},
		{"count/jobs.batch", cron(""), "1"},
		{"configmaps", oneLine("v1", "ConfigMap", "c", ""), "1"},
		{"count/secrets", oneLine("v1", "Secret", "s", ""), "1"},
		{"resourcequotas", "", "1"},
		{"services", services, "4"},
		{"services.nodeports", services, "4"},
		{"services.loadbalancers", services, "2"},
		{"persistentvolumeclaims", claims, "6"},
		{"requests.storage", claims, "10Gi"},
		{"local.storageclass.storage.k8s.io/requests.storage", claims, "7Gi"},
		{"local.storageclass.storage.k8s.io/persistentvolumeclaims", claims, "3"},
	} {
		cases[row.resource] = rejected(quotaOf("hard: {"+row.resource+": 0}")+row.objects,
			fmt.Sprintf("1 spec.hard[%s]: is 0, but the namespace needs %s: ", row.resource, row.needs))
	}
	checkAdmission(t, cases)
}

func TestQuotasCountOnlyThePodsInTheirScopes(t *testing.T) {
	const apart = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: " +
		"[{topologyKey: zone, namespaces: [other], labelSelector: {}}]}}, "
	pods := priorityClass("high", "value: 1") + // each workload has a bit of its own in the sums
		appOf("Deployment", "plain", "replicas: 1", using("")) +
		appOf("Deployment", "sized", "replicas: 2", using("requests: {cpu: 1}")) +
		appOf("Deployment", "high", "replicas: 4", "priorityClassName: high, "+using("")) +
		appOf("Deployment", "apart", "replicas: 8", apart+using("")) +
		oneLine("batch/v1", "Job", "j", jobSpec("parallelism: 16", "activeDeadlineSeconds: 5, "+using("")))
	class := func(test string) string {
		return "scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: " + test + "}]}"
	}
	cases := map[string]admissionCase{}
	for scopes, count := range map[string]int{
		"scopes: [Terminating]":                16,
		"scopes: [NotTerminating]":             15,
		"scopes: [BestEffort]":                 29,
		"scopes: [NotBestEffort]":              2,
		"scopes: [BestEffort, NotTerminating]": 13,
		"scopes: [CrossNamespacePodAffinity]":  8,
		"scopes: [PriorityClass]":              4,
		class("In, values: [high]"):            4,
		class("NotIn, values: [high]"):         27,
		class("DoesNotExist"):                  27,
	} {
		cases[scopes] = rejected(quotaOf("hard: {pods: 0}, "+scopes)+pods,
			fmt.Sprintf("1 spec.hard[pods]: is 0, but the namespace needs %d: ", count))
	}
	checkAdmission(t, cases)
}

func TestQuotaRequiresCPUAndMemoryOfContainers(t *testing.T) {
	quota := quotaOf("hard: {cpu: 9, limits.memory: 9Gi, ephemeral-storage: 9Gi}")
	defaults := limitRange("{type: Container, max: {cpu: 1, memory: 1Gi}}")
	checkAdmission(t, map[string]admissionCase{
		"missing": rejected(quota+appOf("DaemonSet", "d", "", using("")),
			"2 spec.template.spec.containers[0].resources: "+
				"ResourceQuota q (a.yaml:1) requires requests.cpu, limits.memory: set these on the container"),
		"no replicas":   accepted(quota + appOf("ReplicaSet", "d", "replicas: 0", using(""))),
		"suspended":     accepted(quota + oneLine("batch/v1", "Job", "j", jobSpec("suspend: true", using("")))),
		"from limits":   accepted(quota + appOf("DaemonSet", "d", "", using("limits: {cpu: 1, memory: 1Gi}"))),
		"from defaults": accepted(quota + defaults + podOf(using(""))),
		"out of scope":  accepted(quotaOf("hard: {cpu: 9}, scopes: [Terminating]") + podOf(using(""))),
	})
}

func TestQuotaThatCountsNothingIsRejected(t *testing.T) {
	cases := map[string]admissionCase{
		"other objects in a scope": rejected(quotaOf("hard: {count/secrets: 1}, scopes: [BestEffort]"),
			"1 spec.hard[count/secrets]: a quota with scopes counts only Pods"),
		"an unsupported scope": rejected(quotaOf("scopes: [VolumeAttributesClass]"), "1 spec.scopes[0]: "),
	}
	for resource, advice := range map[string]string{
		"nvidia.com/gpu":                          "write requests.nvidia.com/gpu",
		"limits.nvidia.com/gpu":                   "write requests.nvidia.com/gpu",
		"count/deployments":                       "write count/deployments.apps",
		"count/widgets.example.com":               "remove it",
		"count/nodes":                             "remove it",
		"gpu.deviceclass.resource.k8s.io/devices": "remove it",
	} {
		cases[resource] = rejected(quotaOf("hard: {"+resource+": 1}"),
			"1 spec.hard["+resource+"]: is not a resource that Mainstay counts: "+advice)
	}
	var many strings.Builder
	for i := range 102 {
		many.WriteString(oneLine("v1", "ResourceQuota", fmt.Sprint("q", i), ""))
	}
	cases["too many"] = rejected(many.String(), "101 : a namespace may have at most 100 objects of this kind")
	checkAdmission(t, cases)
}
