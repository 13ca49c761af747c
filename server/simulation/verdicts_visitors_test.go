package simulation

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// siteURLs are what visitors request from each Pod of web, twice a second.
var siteURLs = []string{"home", "cart", "about", "post"}

// visitorPatience is how long a visitor waits for a response.
const visitorPatience = 10 * time.Second

// siteVisitors stand for the clients of web, and for the sockets of the router. What their requests mean is decided by
// the real package responselog. A scanner is always among them: its URLs are new, and get a status of 500.
type siteVisitors struct {
	*siteCluster
	watcher *responselog.Watcher

	areAway     atomic.Bool // nobody requests anything
	isOutage    atomic.Bool // something outside the cluster makes all requests fail
	isOldRouter atomic.Bool // it lists any failure as one of the release, as those of 0.5.0 may

	logsMu  sync.Mutex
	name    types.NamespacedName           // guarded by logsMu
	service *responselog.Service           // guarded by logsMu
	logs    map[types.UID]*responselog.Log // guarded by logsMu
	waiting []responselog.Attempt          // guarded by logsMu
	scans   uint64                         // guarded by logsMu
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

func (v *siteVisitors) report(context.Context) (report responses.Report, ok bool) {
	v.logsMu.Lock()
	defer v.logsMu.Unlock()
	v.service.AddTo(&report, v.name, time.Now())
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
	pods := slices.DeleteFunc(podsOfTier(s.Store.View(), "web"), func(pod *corev1.Pod) bool {
		return pod.Status.PodIP == "" || !podstatus.PodReady(pod)
	})
	v.logsMu.Lock()
	defer v.logsMu.Unlock()
	var logs []*responselog.Log
	for _, pod := range pods {
		if v.logs[pod.UID] == nil {
			v.logs[pod.UID] = responselog.NewLog(netip.MustParseAddr(pod.Status.PodIP))
			_ = v.watcher.Apply(ctx, nil, nodeproto.NetworkChange{Full: true}) // it never fails
		}
		v.name = types.NamespacedName{Namespace: pod.Namespace, Name: "web"}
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
			v.request(pod, responselog.Request{Key: uint64(i), IsPage: url != "post"}, v.statusOf(pod, url, now))
		}
		v.scans++
		v.request(pod, responselog.Request{Key: v.scans << 8, IsPage: true}, http.StatusInternalServerError)
	}
}

// request records a request that gets a status, or no response if that is 0. The caller holds logsMu.
func (v *siteVisitors) request(pod *corev1.Pod, request responselog.Request, status int) {
	request.MayHang = request.IsPage
	attempt := v.logs[pod.UID].Begin(request, time.Now())
	if status == 0 {
		v.waiting = append(v.waiting, attempt)
		return
	}
	attempt.End(responselog.Responded(status, false), time.Now())
	if status == http.StatusOK && request.IsPage {
		v.service.MarkBusy()
	}
}

// statusOf returns how a ready Pod responds. Its QUIRK is STATUS-from-START-to-END, in seconds since it became ready.
// It may end with -on-URL, or with -except-URL.
func (v *siteVisitors) statusOf(pod *corev1.Pod, url string, now time.Time) int {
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
