package simulation

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
	"github.com/mainstay-cluster/mainstay/state"
)

// siteURLs are what visitors request from each Pod of web, twice a second.
var siteURLs = []string{"home", "cart", "about", "post"}

// visitorPatience is how long a visitor waits for a response.
const visitorPatience = 10 * time.Second

// siteVisitors stand for the clients of web, and for the sockets of the router. What their requests mean is decided by
// the real package responselog. A scanner is always among them: its URLs are new, and get a status of 500.
// web passes each request on to api, in a protocol that no node reads.
type siteVisitors struct {
	*siteCluster
	watcher *responselog.Watcher

	areAway     atomic.Bool // nobody requests anything
	isOutage    atomic.Bool // something outside the cluster makes all requests fail
	isDirect    atomic.Bool // other clients reach web by its name, and fail in the same way
	isOldRouter atomic.Bool // it lists any failure as one of the release, as those of 0.5.0 may

	logsMu  sync.Mutex
	name    types.NamespacedName           // guarded by logsMu
	service *responselog.Service           // guarded by logsMu
	logs    map[types.UID]*responselog.Log // guarded by logsMu
	waiting []responselog.Attempt          // guarded by logsMu
	scans   uint64                         // guarded by logsMu

	slices map[state.Key]string // the versions that the watcher knows
}

func newSiteVisitors(c *siteCluster) *siteVisitors {
	v := &siteVisitors{siteCluster: c}
	v.watcher = responselog.NewWatcher(v.report)
	v.restartRouter()
	return v
}

func (v *siteVisitors) restartRouter() {
	v.logsMu.Lock()
	defer v.logsMu.Unlock()
	v.service, v.logs = &responselog.Service{}, map[types.UID]*responselog.Log{}
}

func (v *siteVisitors) report(_ context.Context, switches []responselog.Switch) (report responses.Report, ok bool) {
	v.logsMu.Lock()
	defer v.logsMu.Unlock()
	v.service.SetSwitches(switches, time.Now())
	v.service.AddTo(&report, v.name, time.Now())
	if v.isDirect.Load() && len(report.Outages) > 0 {
		direct := report.Outages[0]
		direct.Service = responses.ServiceID("shop", "web")
		report.Outages = append(report.Outages, direct)
	}
	if v.isOldRouter.Load() && len(report.Outages) > 0 {
		report.Endpoints, report.Outages = report.Outages, nil
	}
	return report, true
}

// browse sends requests, and passes the reports to the agent.
func (v *siteVisitors) browse(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { _ = v.watcher.Run(ctx) }) // it never fails
	tasks.Go(func() {
		for backoff.Sleep(ctx, time.Second/2) {
			v.visit(ctx, time.Now())
		}
	})
	var report responses.Report
	var agent chan<- responses.Report // nil unless there is news
	for {
		select {
		case report = <-v.watcher.Reports():
			agent = v.nodes["n1"].router
		case agent <- report:
			agent = nil
		case <-ctx.Done():
			return nil
		}
	}
}

func (v *siteVisitors) visit(ctx context.Context, now time.Time) {
	s := v.server.Load()
	if s == nil { // it is restarting
		return
	}
	view := s.Store.View()
	v.followNetwork(ctx, view)
	pods, upstream := podsInService(view, "web"), podsInService(view, "api")
	v.logsMu.Lock()
	defer v.logsMu.Unlock()
	maps.DeleteFunc(v.logs, func(uid types.UID, _ *responselog.Log) bool {
		return !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == uid })
	})
	var logs []*responselog.Log
	for _, pod := range pods {
		if v.logs[pod.UID] == nil {
			v.logs[pod.UID] = responselog.NewLog(netip.MustParseAddr(pod.Status.PodIP))
		}
		v.name = routedService(view, pod)
		logs = append(logs, v.logs[pod.UID])
	}
	v.service.SetEndpoints(logs, now)
	for len(v.waiting) > 0 && now.Sub(v.waiting[0].Start) >= visitorPatience {
		v.waiting[0].End(v.waiting[0].Abandoned(now), now)
		v.waiting = v.waiting[1:]
	}
	if v.areAway.Load() {
		return
	}
	for _, pod := range pods {
		for i, url := range siteURLs {
			status := v.statusOf(pod, url, now)
			if status == http.StatusOK && len(upstream) > 0 {
				status = v.statusOf(upstream[0], url, now)
			}
			v.request(pod, responselog.Request{Key: uint64(i), IsPage: url != "post"}, status)
		}
		v.scans++
		v.request(pod, responselog.Request{Key: v.scans << 8, IsPage: true}, http.StatusInternalServerError)
	}
}

// followNetwork tells the watcher of changed endpoints.
func (v *siteVisitors) followNetwork(ctx context.Context, view state.Reader) {
	n, versions := nodeproto.NewNetwork(), map[state.Key]string{}
	for slice := range state.List[*discoveryv1.EndpointSlice](view, "") {
		n.PutSlice(slice)
		versions[state.KeyOf(slice)] = slice.ResourceVersion
	}
	if maps.Equal(versions, v.slices) {
		return
	}
	v.slices = versions
	for svc := range state.List[*corev1.Service](view, "") {
		n.Services[types.NamespacedName(state.KeyOf(svc))] = svc
	}
	_ = v.watcher.Apply(ctx, n, nodeproto.NetworkChange{Full: true}) // it never fails
}

// podsInService returns the ready Pods of a tier that do not stand by.
func podsInService(view state.Reader, tier string) []*corev1.Pod {
	isInService := map[types.UID]bool{}
	for slice := range state.List[*discoveryv1.EndpointSlice](view, "") {
		for _, e := range slice.Endpoints {
			if e.TargetRef != nil && *e.Conditions.Ready {
				isInService[e.TargetRef.UID] = true
			}
		}
	}
	return slices.DeleteFunc(podsOfTier(view, tier), func(pod *corev1.Pod) bool {
		return !isInService[pod.UID] || !podstatus.PodReady(pod)
	})
}

// routedService returns the Service by which visitors reach a Pod of web.
func routedService(view state.Reader, pod *corev1.Pod) types.NamespacedName {
	route := state.Key{Namespace: pod.Namespace, Name: "route-web"}
	if _, exists := state.Get[*corev1.Service](view, route); exists {
		return types.NamespacedName(route)
	}
	return types.NamespacedName{Namespace: pod.Namespace, Name: "web"}
}

// request records a request that gets a status, or no response if that is 0. The caller holds logsMu.
func (v *siteVisitors) request(pod *corev1.Pod, request responselog.Request, status int) {
	request.MayHang = request.IsPage
	for _, log := range []*responselog.Log{v.logs[pod.UID], v.service.Entrance()} {
		attempt := log.Begin(request, time.Now())
		if status == 0 {
			v.waiting = append(v.waiting, attempt)
		} else {
			attempt.End(responselog.Responded(status, false), time.Now())
		}
	}
	if status == http.StatusOK && request.IsPage {
		v.service.MarkBusy()
	}
}

// statusOf returns how a ready Pod responds. Its QUIRK is STATUS-from-START-to-END, in seconds since it became ready.
// It may end with -on-URL, or with -except-URL.
func (v *siteVisitors) statusOf(pod *corev1.Pod, url string, now time.Time) int {
	if hasQuirk(pod, breaksCache) {
		v.isOutage.Store(true)
	}
	if v.isOutage.Load() {
		return http.StatusInternalServerError
	}
	ready := podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time
	age := int(now.Sub(ready).Seconds())
	for _, variable := range pod.Spec.Containers[0].Env {
		var status, from, to int
		if _, err := fmt.Sscanf(variable.Value, "%d-from-%d-to-%d", &status, &from, &to); err != nil {
			continue
		}
		_, only, isLimited := strings.Cut(variable.Value, "-on-")
		isSpared := isLimited && url != only || strings.HasSuffix(variable.Value, "-except-"+url)
		if from <= age && age < to && !isSpared {
			return status
		}
	}
	return http.StatusOK
}
