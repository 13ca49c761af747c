//go:build integration

package e2e

import (
	"errors"
	"net/http"
	"testing"
)

func TestIngressWithoutServersIsReadyWhileItsBackendsRespond(t *testing.T) {
	t.Parallel()
	site := func(image string) string { return deployment("web", image, 1) + ingressFor("web", "web.test") }
	f := newFleet(t, 2, map[string]string{
		"mainstay.yaml": aCluster,
		"n1.yaml":       "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}",
		"web.yaml":      site("hello:1.0"),
	})
	m := f.nodes[0]
	client := clientOf(m.host.IP.String()+":80", false)
	isReady := func() error { return requestOnce(client, http.MethodGet, "http://any/.well-known/mainstay/ready") }
	serves := func() error { return requestOnce(client, http.MethodGet, "http://web.test/") }
	eventually(t, "the site is served", serves)

	f.drop(t, "ip saddr "+m.host.IP.String())
	f.awaitNode(t, m.name, "NotReady,SchedulingDisabled")
	if err := errors.Join(isReady(), serves(), isReady()); err != nil {
		t.Errorf("while the backend responds: %v", err)
	}
	f.converge(t, f.commit(t, "release 2", map[string]string{"web.yaml": site("hello:2.0")}))
	out := f.mainstay(t, "wait", "--commit", f.head(t))
	if err := findLine(out, "not seen by the routers of unreachable nodes: n1"); err != nil {
		t.Error(err)
	}
	eventually(t, "the router is not ready", func() error {
		if isReady() == nil {
			return errors.New("it is ready")
		}
		return nil
	})
	f.stopDropping(t)
	eventually(t, "the router has the new routes", func() error { return errors.Join(isReady(), serves()) })
}
