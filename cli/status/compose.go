package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ComposeProject is a Compose project in a Status.
type ComposeProject struct {
	Name     string   `json:"name"`
	Services []string `json:"services"`
	NotReady []string `json:"notReady,omitempty"` // some of Services
	// NotUpdated are those of the others whose old containers still serve.
	NotUpdated []string `json:"notUpdated,omitempty"`
}

// composeProjects returns the projects, sorted by name.
func (in *statusInput) composeProjects(notReady []Workload, find composeview.Finder) (projects []ComposeProject) {
	byName := map[string]*ComposeProject{}
	for _, obj := range in.workloads {
		var names []string
		for _, member := range composeview.MembersOf(obj, find) {
			names = append(names, member.Service)
		}
		if names == nil {
			continue
		}
		part := composeview.PartOf(obj)
		p := cmp.Or(byName[part.Project], &ComposeProject{Name: part.Project})
		byName[p.Name] = p
		p.Services = append(p.Services, names...)
		i := slices.IndexFunc(notReady, func(w Workload) bool { return w.Compose != nil && *w.Compose == *part })
		if i >= 0 && notReady[i].oldServes() {
			p.NotUpdated = append(p.NotUpdated, names...)
		} else if i >= 0 {
			p.NotReady = append(p.NotReady, names...)
		}
	}
	for _, p := range byName {
		slices.Sort(p.Services)
		projects = append(projects, *p)
	}
	slices.SortFunc(projects, func(a, b ComposeProject) int { return cmp.Compare(a.Name, b.Name) })
	return projects
}

// oldServes reports whether a workload is a Compose service that has all its replicas, and only lacks its update.
func (w Workload) oldServes() bool { return w.Compose != nil && w.Old > 0 && w.Ready >= w.Desired }

// splitNotReady separates the workloads that are not ready from those that are only not updated.
func splitNotReady(all []Workload) (notReady, notUpdated []Workload) {
	return without(all, Workload.oldServes), without(all, func(w Workload) bool { return !w.oldServes() })
}

// hasOtherWorkloads reports whether anything runs that is not a service of a Compose project.
func (in *statusInput) hasOtherWorkloads() bool {
	isOtherWorkload := func(obj object.Object) bool {
		return composeview.PartOf(obj) == nil && metav1.GetControllerOfNoCopy(obj) == nil
	}
	isOtherPod := func(pod *corev1.Pod) bool { return composeview.PartOf(pod) == nil }
	return slices.ContainsFunc(in.workloads, isOtherWorkload) || slices.ContainsFunc(in.pods, isOtherPod)
}

// serviceCountCells counts the services of a cluster that runs only Compose projects.
func serviceCountCells(s Status) []output.Cell {
	if !s.isOnlyCompose {
		return nil
	}
	total, notReady := 0, 0
	for _, project := range s.Projects {
		total += len(project.Services)
		notReady += len(project.NotReady)
	}
	return []output.Cell{output.Plain(fmt.Sprintf("%d of %d ready", total-notReady, total))}
}

// finder finds the workloads, Services and claims of Compose projects.
func (in *statusInput) finder() composeview.Finder {
	all := slices.Clone(in.workloads)
	for _, service := range in.services {
		all = append(all, service)
	}
	for _, claim := range in.claims {
		all = append(all, claim)
	}
	return composeview.FinderOf(all)
}

// knownAs returns PROJECT/NAME for the namespace/name of a Compose project's Service or claim, and otherwise the key.
func knownAs[T object.Object](find composeview.Finder, key string) string {
	namespace, name, _ := strings.Cut(key, "/")
	if part := composeview.NamedPart(find(object.KindFor[T](), namespace, name)); part != nil {
		return part.Project + "/" + part.Name
	}
	return key
}

// projectCells describes the first projects. Those with services that are not ready come first.
func projectCells(all []ComposeProject) []output.Cell {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b ComposeProject) int { return len(b.NotReady) - len(a.NotReady) })
	return cellsOf(all, shownNotReady, "", func(project ComposeProject) output.Cell {
		names := slices.Clone(project.Services)
		for i, name := range names {
			if slices.Contains(project.NotReady, name) {
				names[i] += " (not ready)"
			} else if slices.Contains(project.NotUpdated, name) {
				names[i] += " (not updated)"
			}
		}
		return output.Plain(output.OneLine(project.Name + ": " + strings.Join(names, ", ")))
	})
}

// countNotReady returns a text such as "2 services not ready". They are workloads unless all are from Compose.
func countNotReady(all []Workload) string {
	noun := composeview.Service
	if slices.ContainsFunc(all, func(w Workload) bool { return w.Compose == nil }) {
		noun = "workload"
	}
	var counts []string
	notReady, notUpdated := splitNotReady(all)
	if len(notReady) > 0 {
		counts = append(counts, display.Plural(len(notReady), noun)+" not ready")
	}
	if len(notUpdated) > 0 {
		counts = append(counts, display.Plural(len(notUpdated), noun)+" not updated")
	}
	return strings.Join(counts, ", ")
}

// claimNoun is "volume" if all claims are those of Compose projects.
func claimNoun(find composeview.Finder, claims []backup.ClaimBackup) string {
	isOther := func(c backup.ClaimBackup) bool {
		namespace, name, _ := strings.Cut(c.Claim, "/")
		return composeview.NamedPart(find(object.KindFor[*corev1.PersistentVolumeClaim](), namespace, name)) == nil
	}
	if len(claims) == 0 || slices.ContainsFunc(claims, isOther) {
		return "claim"
	}
	return composeview.Volume
}
