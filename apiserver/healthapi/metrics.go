package healthapi

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxSeries limits the series about subjects, and those about root causes. An outage must not flood Prometheus.
const maxSeries = 1000

var (
	stateDesc = prometheus.NewDesc("mainstay_health_state",
		"1 for the state of the whole cluster, and 0 for the others: Healthy, Progressing, Degraded or Down.",
		[]string{"state"}, nil)
	findingsDesc = prometheus.NewDesc("mainstay_health_findings",
		"Number of findings in the whole cluster, by state: Suspended, Progressing, Degraded or Down.",
		[]string{"state"}, nil)
	rootCauseDesc = prometheus.NewDesc("mainstay_health_root_cause",
		"Number of subjects that a finding affects, by its root. Only the worst 1000 that the caller may list.",
		[]string{"kind", "namespace", "name", "host", "part", "state", "reason"}, nil)
	subjectDesc = prometheus.NewDesc("mainstay_health_subject",
		"1 for a subject that is not Healthy. Only the worst 1000 that the caller may list.",
		[]string{"kind", "namespace", "name", "host", "part", "state"}, nil)
	desiredDesc = prometheus.NewDesc("mainstay_workload_replicas_desired",
		"Pods that a workload should have. Only workloads that the caller may list.",
		[]string{"kind", "namespace", "name"}, nil)
	readyDesc = prometheus.NewDesc("mainstay_workload_replicas_ready",
		"Ready Pods of a workload. Only workloads that the caller may list.",
		[]string{"kind", "namespace", "name"}, nil)
)

// ServeMetrics responds with the metrics of a gatherer, and those of health, workloads and backups. The caller of r
// must have permission to get /metrics.
func (h *Handler) ServeMetrics(w http.ResponseWriter, r *http.Request, others prometheus.Gatherer) {
	own := prometheus.NewRegistry()
	if h.Replica.HasCaughtUp() { // until then, the store has the cluster's past
		own.MustRegister(&collector{
			reading: h.readLocally(),
			view:    h.Replica.Store.View(),
			scope:   scope{visible: auth.HealthFilter(r)},
		})
	}
	promhttp.HandlerFor(prometheus.Gatherers{others, own}, promhttp.HandlerOpts{}).ServeHTTP(w, r)
}

// readLocally is like read, but asks no other server: scrapes must not time out when the quorum is lost.
func (h *Handler) readLocally() reading {
	local := reading{checks: h.Monitor.Current()}
	if h.Replica.CheckReady() != nil {
		local.staleSince = time.Now()
	}
	return local
}

// collector computes the metrics of one scrape.
type collector struct {
	reading reading
	view    state.Reader
	scope   scope
}

// Describe implements prometheus.Collector.
func (*collector) Describe(out chan<- *prometheus.Desc) {
	out <- stateDesc
	out <- findingsDesc
	out <- rootCauseDesc
	out <- subjectDesc
	out <- desiredDesc
	out <- readyDesc
	describeBackups(out)
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	report := c.reading.report(scope{})
	collectTotals(out, report)
	if c.scope.visible != nil {
		report = c.reading.report(c.scope)
	}
	for _, f := range report.Findings[:min(len(report.Findings), maxSeries)] {
		labels := append(labelsOf(f.Root, f.State), f.Reason)
		out <- prometheus.MustNewConstMetric(rootCauseDesc, prometheus.GaugeValue, float64(len(f.Affected)), labels...)
	}
	c.collectSubjects(out)
	c.collectReplicas(out)
	c.collectBackups(out)
	c.collectTransfers(out)
}

// collectTotals reports numbers about the whole cluster. Like the store's counts of objects, they name nothing.
func collectTotals(out chan<- prometheus.Metric, report health.Report) {
	findings := map[health.State]float64{}
	for _, f := range report.Findings {
		findings[f.State]++
	}
	current := map[health.State]float64{report.State: 1}
	for _, s := range health.States() {
		if s != health.Suspended {
			out <- prometheus.MustNewConstMetric(stateDesc, prometheus.GaugeValue, current[s], string(s))
		}
		if s != health.Healthy {
			out <- prometheus.MustNewConstMetric(findingsDesc, prometheus.GaugeValue, findings[s], string(s))
		}
	}
}

func (c *collector) collectSubjects(out chan<- prometheus.Metric) {
	var checks []*health.Check
	for check := range c.reading.checks.All() {
		if c.scope.shows(check.Subject) {
			checks = append(checks, check)
		}
	}
	slices.SortFunc(checks, func(a, b *health.Check) int {
		return cmp.Or(b.State.Compare(a.State), a.Subject.Compare(b.Subject))
	})
	for _, check := range checks[:min(len(checks), maxSeries)] {
		labels := labelsOf(check.Subject, check.State)
		out <- prometheus.MustNewConstMetric(subjectDesc, prometheus.GaugeValue, 1, labels...)
	}
}

func labelsOf(ref health.Ref, s health.State) []string {
	return []string{ref.Kind, ref.Namespace, ref.Name, ref.Host, ref.Part, string(s)}
}

// collectReplicas reports the workloads that no other workload controls. Jobs and CronJobs have no replicas.
func (c *collector) collectReplicas(out chan<- prometheus.Metric) {
	for _, kind := range object.Workloads() {
		if kind.Group == batchv1.GroupName {
			continue
		}
		for obj := range state.ListKind(c.view, kind, "") {
			if metav1.GetControllerOfNoCopy(obj) != nil || !c.scope.shows(health.RefOf(obj)) {
				continue
			}
			r := kind.Workload.Rollout(obj)
			labels := []string{kind.Kind, obj.GetNamespace(), obj.GetName()}
			out <- prometheus.MustNewConstMetric(desiredDesc, prometheus.GaugeValue, float64(r.Desired), labels...)
			out <- prometheus.MustNewConstMetric(readyDesc, prometheus.GaugeValue, float64(r.Ready), labels...)
		}
	}
}
