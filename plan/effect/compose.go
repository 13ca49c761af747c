package effect

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/plan"
)

// IsCompose reports whether a plan has only Compose projects to report on. It then uses Compose's words in totals and
// headings.
func (r *Report) IsCompose() bool {
	switch {
	case slices.ContainsFunc(r.Pods.Workloads, func(w Workload) bool { return w.Compose == nil }),
		slices.ContainsFunc(r.Volumes, func(v plan.VolumeChange) bool { return v.ComposeName == "" }),
		slices.ContainsFunc(r.Transfers, func(t Transfer) bool { return t.ComposeName == "" }):
		return false
	case len(r.Pods.Workloads)+len(r.Volumes)+len(r.Transfers) > 0:
		return true
	}
	return len(r.Objects) > 0 && !slices.ContainsFunc(r.Objects, func(c plan.ObjectChange) bool {
		return c.Compose == nil
	})
}

// Words are the nouns for a report's Pods and claims.
type Words struct{ Pod, Pods, Claim string } // Pods begins with a capital, for headings

var (
	kubernetesWords = Words{Pod: "Pod", Pods: "Pods", Claim: "claim"}
	composeWords    = Words{Pod: "replica", Pods: "Replicas", Claim: "volume"}
)

// Words returns the nouns for totals and headings.
func (r *Report) Words() Words {
	if r.IsCompose() {
		return composeWords
	}
	return kubernetesWords
}

// Noun returns the word for one of the workload's Pods.
func (w *Workload) Noun() string {
	if w.Compose != nil {
		return composeWords.Pod
	}
	return kubernetesWords.Pod
}

// Outage is a Service, or a Compose service, that loses its last Pod.
type Outage struct {
	Namespace string
	Title     string // such as "Service shop/web"
	Noun      string // for its Pods
}

// Outages returns ServicesWithoutPods as people read them. A Compose service has several Services, and is listed once.
func (p *PodReport) Outages() (all []Outage) {
	for _, service := range p.ServicesWithoutPods {
		o := Outage{Title: "Service " + service, Noun: kubernetesWords.Pod}
		o.Namespace, _, _ = strings.Cut(service, "/")
		if part, ok := p.ComposeServices[service]; ok {
			o.Title, o.Noun = part.String(), composeWords.Pod
		}
		all = lists.AppendNew(all, o)
	}
	return all
}

// HostOutage says what the commit does to hosts, as in "takes shop.example.com down". It returns "" if none goes down.
func (p *PodReport) HostOutage() string {
	names := slices.Clone(p.DownHosts)
	for _, host := range p.DegradedHosts {
		names = append(names, "parts of "+host)
	}
	if len(names) == 0 {
		return ""
	}
	return "takes " + display.FirstFew(names) + " down"
}

// DeletedData names the claims of RequestedDeletions as people know them.
func (r *Report) DeletedData() (names []string) {
	for i := range r.Volumes {
		if v := &r.Volumes[i]; v.Deleted && !slices.Contains(names, v.Name()) {
			names = append(names, v.Name())
		}
	}
	return names
}

// LeftHostPaths are the host paths that stay behind when a Compose project moves to another node.
type LeftHostPaths struct {
	Project  string   `json:"project"`
	FromNode string   `json:"fromNode"`
	ToNode   string   `json:"toNode"`
	Paths    []string `json:"paths"`
}
