package health

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
)

// setBoot sets the conditions Ready and Booted of n1.
func (s *shop) setBoot(ready, booted corev1.ConditionStatus) {
	change(s, "n1", func(n *corev1.Node) {
		n.Status.Conditions = []corev1.NodeCondition{
			{Type: corev1.NodeReady, Status: ready},
			{Type: nodestate.NodeBooted, Status: booted, LastTransitionTime: metav1.Now()},
		}
	})
}

func TestP15RebootIsOneCauseAndNoReasonToGiveUpData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		advisesAbandoning := func() bool { return strings.Contains(s.report().Cause, "mainstay node abandon n1") }
		time.Sleep(time.Minute)
		s.setBoot(corev1.ConditionUnknown, corev1.ConditionFalse)
		s.setPods(podIsNotReady, "db-0")
		s.report()
		time.Sleep(5 * time.Minute)
		if cause := s.report().Cause; !strings.HasSuffix(cause, "node n1 is restarting, or has been shut down") {
			t.Errorf("during the restart: %s", cause)
		}
		if advisesAbandoning() {
			t.Error("a restart brings the advice to give up data")
		}
		time.Sleep(restartGrace)
		if !advisesAbandoning() {
			t.Errorf("the node has not come back, but the cause is: %s", s.report().Cause)
		}

		s.setBoot(corev1.ConditionTrue, corev1.ConditionTrue)
		if cause := s.report().Cause; !strings.HasSuffix(cause, "is starting again → node n1 restarted") {
			t.Errorf("after the boot: %s", cause)
		}
		s.setPods(podIsReady, "db-0")
		s.report()
		time.Sleep(2 * time.Second)
		s.expect(Healthy)
	})
}
