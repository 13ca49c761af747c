package responselog

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// setPodsBehind gives the service behind the story's Service some Pods. Each is a digit, and "-" before it puts it on
// standby.
func (s *story) setPodsBehind(pods string) {
	name := types.NamespacedName{Name: "app"}
	n := nodeproto.NewNetwork()
	names := map[string]string{dockeropts.NamesAnnotation: "{}"}
	n.Services[name] = &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: names}}
	slice := &discoveryv1.EndpointSlice{}
	slice.Labels = map[string]string{discoveryv1.LabelServiceName: name.Name}
	for _, pod := range strings.FieldsFunc(pods, func(r rune) bool { return r == '+' }) {
		number, isStandby := strings.CutPrefix(pod, "-")
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Addresses:  []string{"10.0.0." + number},
			Conditions: discoveryv1.EndpointConditions{Terminating: &isStandby},
			TargetRef:  &corev1.ObjectReference{UID: types.UID(number)},
		})
	}
	n.PutSlice(slice)
	s.switches.apply(n, nodeproto.NetworkChange{Full: true}, s.now)
}

func (s *story) summaryBehind() string {
	if len(s.last.Behind) == 0 {
		return "nothing"
	}
	e := s.last.Behind[0]
	if e.Failure == nil {
		return fmt.Sprint(e.Address.As4()[3], " works")
	}
	return fmt.Sprint(e.Address.As4()[3], " fails")
}

func TestP15PagesOfAnEntranceCountAgainstWhatIsReplacedBehindIt(t *testing.T) {
	const (
		before = "app:1 " + manyURLs + "5s "
		fail   = " 20*/=500,/a=500,/b=500 "
		work   = " 20*/=200,/a=200,/b=200 "
	)
	for name, tc := range map[string]struct{ steps, want string }{
		"it overlaps":                    {before + "app:1+-2 app:-1+2" + fail, "2 fails"},
		"it stops first":                 {before + "app:-1 9*/=502 5s app:2" + fail, "2 fails"},
		"the old Pod responds once more": {before + "app:-1+2 /=200 /a=200 /b=200" + fail, "2 fails"},
		"another node switches earlier":  {before + "/=500 /a=500 /b=500 app:-1+2" + fail, "2 fails"},
		"connections are held late":      {before + "app:-1" + work + "5s app:2" + fail, "2 fails"},
		"the entrance is new as well":    {before + "replace app:-1+2" + fail, "2 fails"},
		"a rollback mends nothing":       {before + "app:-1+2" + fail + "app:1+-2" + fail, "1 fails"},

		"it works":                  {before + "app:-1+2" + work, "2 works"},
		"a rollback mends it":       {before + "app:-1+2" + fail + "app:1+-2" + work, "1 works"},
		"nobody visits after a fix": {before + "app:-1+2" + fail + "app:3 1m", "nothing"},
		"an outage before it":       {before + fail + "app:-1+2" + fail, "nothing"},
		"an outage after it":        {before + "app:-1+2" + work + fail, "2 works"},
		"an outage between two":     {before + "app:-1+2" + work + fail + "app:3" + fail, "nothing"},
		"a scanner":                 {before + "app:-1+2 100*/N=500", "nothing"},
		"the same Pod comes back":   {before + "app:-1 5s app:1" + fail, "nothing"},
		"a second replica":          {before + "app:1+2" + fail, "nothing"},
	} {
		s := &story{now: time.Now(), keys: map[string]uint64{}}
		if s.play(tc.steps); s.summaryBehind() != tc.want {
			t.Errorf("%s: got %q, want %q", name, s.summaryBehind(), tc.want)
		}
	}
}

func TestOutageOfAProxyEndsWithTheReleaseBehindIt(t *testing.T) {
	const outage = "app:1 " + onePage + "100*/=500 "
	checkStories(t, map[string]struct{ steps, want string }{
		"nobody visits":   {outage + "app:2", "works"},
		"errors continue": {outage + "app:2 20*/=500", "outage"},
	})
}

func TestPodIsUntriedUntilItHasBeenInServiceForAWhile(t *testing.T) {
	for steps, want := range map[string]bool{
		"app:1 1m app:1+-2 1m":             true,
		"app:1 1m app:1+-2 1m app:-1+2 2s": true,
		"app:1 1m app:1+-2 1m app:2 3s":    false,
	} {
		s := &story{now: time.Now()}
		s.play(steps)
		_, untried := s.switches.list(s.now)
		if slices.Contains(untried, netip.MustParseAddr("10.0.0.2")) != want {
			t.Errorf("%s: got %v", steps, untried)
		}
	}
}
