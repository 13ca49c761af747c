//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"
)

// tlsSecretAndMount has a Pod that mounts a file, so that a starting agent fetches Secrets before it knows the network.
const tlsSecretAndMount = `apiVersion: v1
kind: Secret
metadata: {name: tls}
type: kubernetes.io/tls
stringData: {tls.crt: %q, tls.key: %q}
---
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  volumes: [{name: tls, secret: {secretName: tls}}]
  containers: [{name: app, image: "hello:1.0", volumeMounts: [{name: tls, mountPath: /tls}]}]
`

func TestP17RouterOfReleaseHandsOverUnderLoad(t *testing.T) {
	const host = "web.example.com"
	certificate, key, err := cert.GenerateSelfSignedCertKey(host, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	site := map[string]string{
		"outside.yaml": strings.Replace(ingressFor("web", host), "tls: [{", "tls: [{secretName: tls, ", 1),
		"tls.yaml":     fmt.Sprintf(tlsSecretAndMount, certificate, key),
	}
	for _, release := range []string{"05c2283", "f03c61f7", "ce728bd3", "40beb5b7", lastRelease} {
		t.Run(release, func(t *testing.T) {
			c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
			current := c.bin
			c.bin = releaseBinary(t, release)
			c.up(t)
			c.converge(t, c.head(t))
			c.converge(t, c.commit(t, "publish", site))
			client := c.startLoad(t, host)
			c.stop(t)
			c.bin = current
			c.up(t)
			c.awaitSecondRouter(t)
			c.awaitResponses(t, client)
			client.check(t)
		})
	}
}
