package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestUIHostAndServiceAreReserved(t *testing.T) {
	const gatewayAPI, reserved = "gateway.networking.k8s.io/v1", "the servers reserve ops.example.com for the web UI"
	problems := func(uiHost, manifest string) string {
		tree := load.Files(map[string][]byte{"a.yaml": []byte(manifest)}, "")
		return loadtest.Describe(t, &load.Loader{Server: &load.Server{UIHost: uiHost}}, tree)
	}
	for _, tc := range [][3]string{
		{"networking.k8s.io/v1", "Ingress", "{rules: [{host: ops.example.com}]}"},
		{gatewayAPI, "HTTPRoute", "{parentRefs: [{name: a}], hostnames: [ops.example.com]}"},
		{gatewayAPI, "GRPCRoute", "{parentRefs: [{name: a}], hostnames: [ops.example.com]}"},
		{gatewayAPI, "Gateway", "{gatewayClassName: mainstay, " +
			"listeners: [{name: a, port: 80, protocol: HTTP, hostname: ops.example.com}]}"},
	} {
		manifest := "apiVersion: " + tc[0] + "\nkind: " + tc[1] + "\nmetadata: {name: a}\nspec: " + tc[2] + "\n"
		if got := problems("ops.example.com", manifest); !strings.Contains(got, reserved) {
			t.Errorf("%s: %s", tc[1], got)
		}
		if got := problems("ui.example.com", manifest); strings.Contains(got, "reserve") {
			t.Errorf("%s for another host: %s", tc[1], got)
		}
	}
	for _, manifest := range []string{
		"apiVersion: v1\nkind: Service\nmetadata: {name: mainstay-ui, namespace: kube-system}\n" +
			"spec: {ports: [{port: 1}]}",
		"apiVersion: v1\nkind: Endpoints\nmetadata: {name: mainstay-ui, namespace: kube-system}",
		"apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\nendpoints: []\n" +
			"metadata: {name: a, namespace: kube-system, labels: {kubernetes.io/service-name: mainstay-ui}}",
	} {
		if got := problems("", manifest); !strings.Contains(got, "kube-system/mainstay-ui is built in") {
			t.Errorf("%s\ngot %s", manifest, got)
		}
	}
}
