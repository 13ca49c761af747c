package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
)

// statusOptions are the flags of `status`.
type statusOptions struct {
	connection
	output *Output
}

func statusCommand() *cobra.Command {
	o := &statusOptions{}
	cmd := &cobra.Command{
		Use:     "status",
		GroupID: GroupCluster,
		Short:   "Show what the branch says, what runs, and what lies between them",
		Long: `Shows in one screen what the branch says, what runs, and what lies between them: the branch's head and
the commit in force, the servers, the nodes, the Pods, what is not ready and why, and the latest warnings.

If too few servers answer for anything to be written, it says so, and shows what the one that it asked has.

Exits with 0 if the branch's head is in force and everything it declares runs, else with 1.

It leaves out what you may not see, and says so. If that includes commits, it exits with 0 when your
workloads are ready.`,
		Example: `  mainstay status
  mainstay status -o json | jq .converged
  watch mainstay status`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	const usage = "the namespace to show if you may not see all of them (default the kubeconfig's)"
	cmd.Flags().StringVarP(&o.namespace, "namespace", "n", "", usage)
	o.output = AddOutput(cmd)
	return cmd
}

// Status is the output of `status -o json`, which is stable.
type Status struct {
	Cluster    string         `json:"cluster"`
	Server     string         `json:"server"`
	Repository Repository     `json:"repository"`
	Revision   *Commit        `json:"revision,omitempty"`  // in force
	Rejected   *Commit        `json:"rejected,omitempty"`  // the branch's head, if it was rejected
	Held       *Commit        `json:"held,omitempty"`      // the branch's head, if it waits until a person confirms it
	TakenBack  *Commit        `json:"takenBack,omitempty"` // the branch's head, if it failed and was taken back
	Converged  bool           `json:"converged"`           // the head is in force and everything it declares runs
	Why        string         `json:"why,omitempty"`       // why the cluster has not converged
	Nodes      NodeSummary    `json:"nodes"`
	Pods       PodSummary     `json:"pods"`
	Volumes    *VolumeSummary `json:"volumes,omitempty"` // nil if there are none
	Services   []ServiceIssue `json:"services,omitempty"`
	Hosts      []ingress.Name `json:"hosts,omitempty"`
	NotReady   []Workload     `json:"notReady"`
	Warnings   []EventSummary `json:"warnings"`         // the latest, newest first
	Paused     []string       `json:"paused,omitempty"` // what the cluster does not do at the moment, and why
	Servers    []Server       `json:"servers,omitempty"`

	CustomResources []CustomResource `json:"customResources,omitempty"`

	// NoQuorum says why nothing can be written. If it is set, all other fields reflect Server's local state, which may
	// be out of date.
	NoQuorum string `json:"noQuorum,omitempty"`

	// Namespace is set if the user may not list all Pods. The status then covers only this namespace.
	Namespace string `json:"namespace,omitempty"`
	// Hidden names the resources that the user may not list. The fields that depend on them are empty.
	Hidden []string `json:"hidden,omitempty"`
}

// Repository is what the cluster knows about its repository.
type Repository struct {
	URL     string       `json:"url"`
	Branch  string       `json:"branch"`
	Path    string       `json:"path,omitempty"`
	Head    string       `json:"head"`
	Error   string       `json:"error,omitempty"` // why it cannot be read now
	ErrorAt *metav1.Time `json:"errorAt,omitempty"`
}

// NodeSummary counts the nodes, and how much of their resources Pods request.
type NodeSummary struct {
	Total    int         `json:"total"`
	Ready    int         `json:"ready"`
	NotReady []NodeIssue `json:"notReady,omitempty"`
	CPU      Use         `json:"cpu"`    // in thousandths of a core
	Memory   Use         `json:"memory"` // in bytes
	Pods     Use         `json:"pods"`
}

// NodeIssue is a node that does not work as usual, and why.
type NodeIssue struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Use is how much of a resource Pods request, and how much there is.
type Use struct {
	Requested   int64 `json:"requested"`
	Allocatable int64 `json:"allocatable"`
}

// PodSummary counts Pods. Those that are being deleted count only in Phases, as Terminating.
type PodSummary struct {
	Total  int            `json:"total"`
	Ready  int            `json:"ready"`
	Phases map[string]int `json:"phases"`
}

// Workload is a workload or bare Pod that is not fully ready.
type Workload struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Ready     int32  `json:"ready"`             // ready Pods of any template
	Updated   *int32 `json:"updated,omitempty"` // Pods of the newest template; nil if the kind does not count them
	Old       int32  `json:"old,omitempty"`     // Pods of older templates
	Desired   int32  `json:"desired"`
	Reason    string `json:"reason,omitempty"`
	Pod       string `json:"pod,omitempty"` // the Pod that Reason is about

	// LastWords are the last lines that the Pod's container logged before it ended unexpectedly.
	LastWords []string `json:"lastWords,omitempty"`

	ended string // the name of that container
}

// EventSummary is one warning.
type EventSummary struct {
	Time      metav1.Time `json:"time"`
	Count     int32       `json:"count"`
	Namespace string      `json:"namespace,omitempty"`
	Object    string      `json:"object"` // kind/name
	Reason    string      `json:"reason"`
	Message   string      `json:"message"`
}

func (o *statusOptions) run(cmd *cobra.Command) error {
	c, err := o.open()
	if err != nil {
		return err
	}
	servers, err := readServers(probing(cmd.Context()), c)
	serversHidden := isForbidden(err)
	if err != nil && !serversHidden {
		return err
	}
	var query url.Values
	if servers.whyNoQuorum() != "" {
		// Any version will do: without a quorum, the server cannot find out whether its own is the newest.
		query = url.Values{"resourceVersion": {"0"}}
	}
	facts, err := readFacts(cmd.Context(), c, query)
	if err != nil {
		return err
	}
	if hint := cmd.ErrOrStderr(); o.namespace != "" && facts.namespace == "" && widthOf(hint) > 0 {
		fmt.Fprintln(hint, "Note: you may see all namespaces, so this is the status of the whole cluster.")
	}
	if serversHidden {
		facts.hidden = append(facts.hidden, "servers")
	}
	if unusable := servers.unusableRepository(); unusable != nil && facts.cluster.Name == "" {
		facts.cluster.Status = *unusable
	}
	now := time.Now()
	s := facts.status(now)
	s.Server = c.server().Host
	s.limitTo(facts)
	s.addServers(servers)
	if s.CustomResources, err = readCustomResources(probing(cmd.Context()), c, query); err != nil {
		return err
	}
	if s.NoQuorum == "" { // logs cannot be read without a quorum
		addLastWords(probing(cmd.Context()), c, s.NotReady)
	}
	if o.output.isData() {
		err = o.output.write(cmd.OutOrStdout(), s)
	} else {
		err = printStatus(cmd.OutOrStdout(), s, now)
	}
	if err == nil && !s.isFine() {
		return errSaidNo
	}
	return err
}

// facts are the objects that a Status is computed from.
type facts struct {
	cluster   object.Cluster
	revisions []*object.Revision
	nodes     []*corev1.Node
	pods      []*corev1.Pod
	volumes   []*corev1.PersistentVolume
	services  []*corev1.Service
	workloads []object.Object
	events    []*corev1.Event
	hosts     []ingress.Name

	namespace string   // if not "", namespaced objects are from this namespace only
	hidden    []string // the resources that the user may not list
}

// clusterOf returns the cluster's Cluster object, or an empty one if there is none yet.
func clusterOf(ctx context.Context, c *client, query url.Values) (object.Cluster, error) {
	clusters, _, err := list[*object.Cluster](ctx, c, "", query)
	if err != nil || len(clusters) == 0 {
		return object.Cluster{}, err
	}
	return *clusters[0], nil
}

func (f *facts) status(now time.Time) Status {
	cl := f.cluster.Status
	s := Status{
		Cluster: f.cluster.Name,
		Repository: Repository{
			URL:     cl.Repo,
			Branch:  cl.Branch,
			Path:    cl.Path,
			Head:    cl.Head,
			Error:   cl.Error,
			ErrorAt: cl.ErrorAt,
		},
		Nodes:    nodeSummary(f.nodes, f.pods),
		Pods:     podSummary(f.pods),
		Volumes:  volumeSummary(f.volumes, f.nodes, f.pods),
		Services: serviceIssues(f.services),
		Hosts:    f.hosts,
		NotReady: f.notReady(),
		Warnings: f.latestWarnings(now),
		Paused:   paused(&f.cluster),
	}
	for _, r := range f.revisions {
		commit := commitOf(r, cl.Revision)
		if commit.InForce {
			s.Revision = &commit
		}
		if r.Spec.Commit == cl.Head && r.Status.Phase == object.RevisionRejected {
			s.Rejected = &commit
		}
		if r.Spec.Commit == cl.Head && r.Status.Phase == object.RevisionHeld {
			s.Held = &commit
		}
		if r.Spec.Commit == cl.Head && r.Status.TakenBack {
			s.TakenBack = &commit
		}
	}
	s.Why = why(s)
	if s.Revision != nil && s.Revision.Phase == object.RevisionActive && object.IsRecovering(&f.cluster) {
		s.Why = "the cluster is being rebuilt" // the reason for the pause says more
	}
	s.Converged = s.Why == ""
	return s
}

// paused returns what the cluster does not do at the moment, and why.
func paused(cluster *object.Cluster) (texts []string) {
	for _, c := range cluster.Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == object.EvictionsPaused || c.Type == object.Recovering) {
			texts = append(texts, c.Message)
		}
	}
	return texts
}

// why says why the cluster has not converged, "" if it has.
func why(s Status) string {
	switch {
	case s.Repository.Error != "" && s.Repository.Head == "":
		return oneLine(s.Repository.Error) // nothing else explains an empty cluster
	case s.Repository.Error != "":
		return "the repository cannot be read"
	case s.Rejected != nil:
		return "the branch's head " + short(s.Rejected.Commit) + " was rejected: " + plural(s.Rejected.Total, "problem")
	case s.Held != nil:
		return "the branch's head " + short(s.Held.Commit) + " is held: " + oneLine(s.Held.Message)
	case s.TakenBack != nil:
		return whyTakenBack(s)
	case s.Revision == nil && s.Repository.Head == "" && s.Nodes.Total == 0:
		// Servers do not read the repository before the first node has joined.
		return "waiting for the first node: " +
			"`mainstay token create --role agent` makes a token, with which `mainstay agent` joins"
	case s.Revision == nil && s.Repository.Head == "":
		return "no commit has been seen yet"
	case s.Revision == nil:
		return "no commit is in force yet"
	case s.Repository.Head != "" && s.Revision.Commit != s.Repository.Head:
		return "the branch's head " + short(s.Repository.Head) + " is being taken in"
	case s.Revision.Phase == object.RevisionConverged && len(s.NotReady) == 0:
		return ""
	case s.Revision.Phase == object.RevisionConverged:
		return plural(len(s.NotReady), "workload") + " not ready"
	case s.Revision.Message != "":
		return oneLine(s.Revision.Message + whyNotTakenBack(s.Revision))
	case s.Revision.Phase == object.RevisionFailed:
		return "it failed"
	}
	return "its workloads are starting"
}

const (
	maxWarnings = 5
	// Older warnings say little about the present state.
	warningAge = time.Hour
)

// latestWarnings returns the warnings that may still matter, newest first.
func (f *facts) latestWarnings(now time.Time) []EventSummary {
	recent := []EventSummary{}
	slices.SortFunc(f.events, func(a, b *corev1.Event) int { return byTime(b, a) })
	pods := podsByName(f.pods)
	for _, e := range f.events {
		if len(recent) == maxWarnings {
			break
		}
		if e.Type != corev1.EventTypeWarning || now.Sub(eventTime(e)) > warningAge || isOutdated(e, pods) {
			continue
		}
		recent = append(recent, EventSummary{
			Time:      metav1.NewTime(eventTime(e)),
			Count:     max(e.Count, 1),
			Namespace: e.Namespace,
			Object:    eventObject(e),
			Reason:    oneLine(e.Reason),
			Message:   oneLine(e.Message),
		})
	}
	return recent
}

func podsByName(pods []*corev1.Pod) map[types.NamespacedName]*corev1.Pod {
	byName := map[types.NamespacedName]*corev1.Pod{}
	for _, p := range pods {
		byName[types.NamespacedName{Namespace: p.Namespace, Name: p.Name}] = p
	}
	return byName
}

// isOutdated reports whether the event is about a deleted Pod, or about a failed probe of a Pod that is Ready now.
func isOutdated(e *corev1.Event, pods map[types.NamespacedName]*corev1.Pod) bool {
	if e.InvolvedObject.Kind != "Pod" {
		return false
	}
	pod, ok := pods[types.NamespacedName{Namespace: e.Namespace, Name: e.InvolvedObject.Name}]
	if !ok || e.InvolvedObject.UID != "" && e.InvolvedObject.UID != pod.UID {
		return true
	}
	return e.Reason == reasonUnhealthy && object.PodReady(pod)
}

// reasonUnhealthy is the reason of an agent's events about failed probes.
const reasonUnhealthy = "Unhealthy"

// probeMessage returns the message of the Pod's last failed probe, or "" if none has failed.
func (f *facts) probeMessage(pod *corev1.Pod) string {
	isAboutPod := func(e *corev1.Event) bool {
		about := e.InvolvedObject
		return about.Kind == "Pod" && about.Name == pod.Name && e.Namespace == pod.Namespace &&
			(about.UID == "" || about.UID == pod.UID)
	}
	var last *corev1.Event
	for _, e := range f.events {
		if e.Reason == reasonUnhealthy && isAboutPod(e) && (last == nil || byTime(last, e) < 0) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return oneLine(last.Message)
}
