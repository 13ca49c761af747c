package alerts

import "github.com/prometheus/client_golang/prometheus"

func newAttemptCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mainstay_alert_deliveries_total",
		Help: "Total number of this server's attempts to send alerts or a heartbeat, by result: success or failure.",
	}, []string{"receiver", "result"})
}

var (
	firingAlerts = prometheus.NewDesc("mainstay_alerts_firing",
		"Number of a receiver's alerts that have fired and not resolved.", []string{"receiver"}, nil)
	queuedAlerts = prometheus.NewDesc("mainstay_alerts_queued",
		"Number of changes of alerts that a receiver has not accepted yet.", []string{"receiver"}, nil)
	failingReceiver = prometheus.NewDesc("mainstay_alert_receiver_failing",
		"1 while deliveries to a receiver, or heartbeats, keep failing.", []string{"receiver"}, nil)
)

// Describe implements prometheus.Collector.
func (s *Service) Describe(out chan<- *prometheus.Desc) {
	s.attempts.Describe(out)
	out <- firingAlerts
	out <- queuedAlerts
	out <- failingReceiver
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(out chan<- prometheus.Metric) {
	s.attempts.Collect(out)
	for _, r := range s.receivers(s.Store.View()) {
		failing := 0.0
		if r.Error != "" {
			failing = 1
		}
		out <- prometheus.MustNewConstMetric(firingAlerts, prometheus.GaugeValue, float64(r.Firing), r.Name)
		out <- prometheus.MustNewConstMetric(queuedAlerts, prometheus.GaugeValue, float64(r.Queued), r.Name)
		out <- prometheus.MustNewConstMetric(failingReceiver, prometheus.GaugeValue, failing, r.Name)
	}
}
