package policy_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func volume(rest string) string {
	return manifest("v1", "PersistentVolume", "name: v",
		"spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], "+rest+"}")
}

func class(rest string) string {
	return manifest("storage.k8s.io/v1", "StorageClass", "name: c", "provisioner: docker.mainstay.dev, "+rest)
}

func runtimeClass(handler string) string {
	return manifest("node.k8s.io/v1", "RuntimeClass", "name: r", "handler: "+handler)
}

func TestMinimumClosesTheWaysToANode(t *testing.T) {
	const data, share = "hostPath: {path: /data}", "parameters: {type: nfs, device: ':/export'}"
	const claimRef = "hostPath: {path: /}, claimRef: {name: c, namespace: "
	l := loaderWith(t, load.MinimumFlags{
		PodSecurity: "baseline",
		Exempt:      []string{"kube-system"},
		Policies:    directory(t, volume(data), class(share), runtimeClass("runsc")),
	})
	lowered := namespace("a", "pod-security.kubernetes.io/enforce: privileged")
	service := func(namespace string) string {
		return manifest("v1", "Service", "name: s, namespace: "+namespace,
			"spec: {ports: [{port: 22}], externalIPs: [192.0.2.1]}")
	}
	for manifests, want := range map[string]string{ // want is the field
		lowered + pod("name: x, namespace: a", "hostPID: true"):            "spec.hostPID",
		pod("name: x, namespace: kube-system", "hostPID: true"):            "",
		pod("name: x", "volumes: [{name: v, nfs: {server: s, path: /x}}]"): "spec.volumes[0].nfs",

		volume(data):                              "",
		volume("hostPath: {path: /}"):             "spec",
		volume(data + ", storageClassName: x"):    "spec",
		volume("nfs: {server: s, path: /}"):       "spec",
		volume(claimRef + "default}"):             "spec",
		volume(claimRef + "kube-system}"):         "",
		class(""):                                 "",
		class(share):                              "",
		class("parameters: {o: bind, device: /}"): "parameters",
		class(share + ", mountOptions: [bind]"):   "mountOptions",
		runtimeClass("runc"):                      "",
		runtimeClass("runsc"):                     "",
		runtimeClass("nvidia"):                    "handler",
		service("default"):                        "spec.externalIPs",
		service("kube-system"):                    "",
	} {
		var fields []string
		for _, line := range lint(t, l, manifests) {
			if !strings.HasPrefix(line, "note: ") {
				fields = append(fields, strings.Split(line, ": ")[1])
			}
		}
		if got := strings.Join(fields, " "); got != want {
			t.Errorf("problems with %q, want %q, in:\n%s", got, want, manifests)
		}
	}
}

func TestRepositoryCannotChangeAServerPolicy(t *testing.T) {
	const withParams = "paramKind: {apiVersion: v1, kind: ConfigMap}"
	const paramRef = "paramRef: {name: c, namespace: default, parameterNotFoundAction: Allow}"
	l := loaderWith(t, load.MinimumFlags{
		PodSecurity: "baseline",
		Exempt:      []string{"default"},
		Policies: directory(t,
			policyFor("pods", "params.data.allow == 'all'", withParams), binding("Deny", paramRef),
			configMap("name: c", "allow: none")),
	})
	got := lint(t, l, policyFor("pods", "true", withParams), binding("Audit", paramRef),
		configMap("name: c", "allow: all"), pod("name: x", ""))
	expect(t, got, "Pod default/x: fails server policy p: bad")
}

func TestInvalidMinimumIsRefused(t *testing.T) {
	bound := policyFor("pods", "true", "paramKind: {apiVersion: v1, kind: ConfigMap}")
	in := func(manifests ...string) load.MinimumFlags {
		return load.MinimumFlags{Policies: directory(t, manifests...)}
	}
	for want, flags := range map[string]load.MinimumFlags{
		"must be baseline or restricted": {PodSecurity: "privileged"},
		"requires --pod-security":        {Exempt: []string{"a"}},
		"not the name of a namespace":    {PodSecurity: "baseline", Exempt: []string{"*"}},
		"--policies: read manifests":     {Policies: "/nonexistent"},
		"has no manifests":               {Policies: t.TempDir()},
		"is not a valid expression":      in(policyFor("pods", "1 +", ""), binding("Deny", "")),
		"p.yaml:2:1: has no effect: add": in(bound),
		"p.yaml:2:1: binds a policy":     in(binding("Deny", "")),
		"p.yaml:6:1: has no effect here": in(bound, binding("Deny", ""), pod("name: x", "")),
		"takes no parameters from Git": in(bound,
			binding("Deny", "paramRef: {name: c, parameterNotFoundAction: Allow}")),
	} {
		if _, _, err := flags.Read(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", flags, err, want)
		}
	}
}
