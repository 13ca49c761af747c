package docker

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
)

// Two things exclude the containers of other clusters, and each must be sufficient alone: the filter of the request to
// the engine, and the check of its response.
func TestP12LabelsOfAnotherClusterAreNotOurs(t *testing.T) {
	ours := &engine.Client{Cluster: "ours"}
	theirs := &engine.Client{Cluster: "theirs"}
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p", UID: "u1"}}
	labels, err := theirs.ContainerLabels(p, "main", 0)
	check(t, err)
	if _, mine := theirs.Identify(labels); !mine {
		t.Error("a cluster does not recognize its own labels")
	}
	if id, mine := ours.Identify(labels); mine {
		t.Errorf("another cluster's container is taken for %+v", id)
	}
	filter := ours.LabelFilter("more=1")
	if asked := filter.Get("label"); len(asked) != 2 || !filter.ExactMatch("label", engine.LabelCluster+"=ours") {
		t.Errorf("the filter is for the labels %q, not for this cluster alone", asked)
	}
}

func TestHostPorts(t *testing.T) {
	p := pod("p")
	p.Spec.Containers[0].Ports = []corev1.ContainerPort{
		{ContainerPort: 80}, {
			ContainerPort: 53,
			HostPort:      5353,
			Protocol:      corev1.ProtocolUDP,
			HostIP:        "192.0.2.1",
		}, {ContainerPort: 81, HostPort: 8081},
	}
	want := []podnet.HostPort{
		{
			HostIP:   netip.MustParseAddr("192.0.2.1"),
			HostPort: 5353,
			Port:     53,
			Protocol: corev1.ProtocolUDP,
		}, {HostPort: 8081, Port: 81},
	}
	diff := cmp.Diff(want, engine.HostPorts(p), cmp.Comparer(func(a, b netip.Addr) bool { return a == b }))
	if diff != "" {
		t.Error(diff)
	}
	p.Spec.HostNetwork = true
	if got := engine.HostPorts(p); got != nil {
		t.Errorf("on the host's network: %v", got)
	}
}
