package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestReservationLeavesRoomForPresentPods(t *testing.T) {
	one := func(name corev1.ResourceName, amount string) corev1.ResourceList {
		return corev1.ResourceList{name: resource.MustParse(amount)}
	}
	info := runtime.Info{ReservedOverhead: resource.MustParse("1Gi"), Capacity: one("memory", "10Gi")}
	info.Capacity["cpu"] = resource.MustParse("2")
	for name, tc := range map[string]struct {
		configured      corev1.ResourceList
		requested, want string
	}{
		"default":          {nil, "1Gi", "2 9Gi"},
		"nearly full":      {nil, "9728Mi", "2 9728Mi"},
		"overfull":         {nil, "11Gi", "2 10Gi"},
		"cpu":              {one("cpu", "500m"), "1Gi", "1500m 9Gi"},
		"memory":           {one("memory", "2Gi"), "9Gi", "2 8Gi"},
		"no memory":        {one("memory", "0"), "1Gi", "2 10Gi"},
		"more than it has": {one("cpu", "3"), "1Gi", "0 9Gi"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := aPod("db")
			pod.Spec.Containers[0].Resources.Requests = one("memory", tc.requested)
			left := allocatable(info, reservedResources(tc.configured, info, []runtime.Pod{{Pod: pod}}))
			if got := left.Cpu().String() + " " + left.Memory().String(); got != tc.want {
				t.Errorf("allocatable = %s, want %s", got, tc.want)
			}
		})
	}
}

func TestKubeletVersionIsSemantic(t *testing.T) {
	for _, build := range []string{"", "(devel)", "05c2283+dirty", "v1.4.0", ".a..b."} {
		got := newNode(&Config{Version: build}, nil, nodeState{}, nil, time.Now()).Status.NodeInfo.KubeletVersion
		if _, err := version.ParseSemantic(got); err != nil {
			t.Errorf("build %q: %v", build, err)
		}
	}
}
