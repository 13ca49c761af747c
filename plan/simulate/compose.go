package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// composeServices returns the Compose service of each of some Services, given as namespace/name, that has one.
func composeServices(r state.Reader, names []string) (parts map[string]composeview.Part) {
	for _, name := range names {
		var key state.Key
		key.Namespace, key.Name, _ = strings.Cut(name, "/")
		if service, ok := state.Get[*corev1.Service](r, key); ok && composeview.PartOf(service) != nil {
			if parts == nil {
				parts = map[string]composeview.Part{}
			}
			parts[name] = *composeview.PartOf(service)
		}
	}
	return parts
}

// composeName returns the name of a claim in its Compose project, or "" if it has none.
func composeName(r state.Reader, key state.Key) string {
	if claim := claimOf(r, key); claim != nil && composeview.PartOf(claim) != nil {
		return composeview.VolumeName(claim)
	}
	return ""
}

// leftHostPaths lists the projects that get another node, with the host paths that they mount on both.
func leftHostPaths(before, after state.Reader) (all []effect.LeftHostPaths) {
	for namespace := range state.List[*corev1.Namespace](after, "") {
		old, ok := state.Get[*corev1.Namespace](before, state.KeyOf(namespace))
		to := namespace.Annotations[dockeropts.ProjectNodeAnnotation]
		if !ok || to == "" || composeview.PartOf(namespace) == nil {
			continue
		}
		from := tables.KnownProjectNode(before, old)
		if from == "" || from == to {
			continue
		}
		kept := hostPathsOf(after, namespace.Name)
		paths := slices.DeleteFunc(hostPathsOf(before, namespace.Name), func(name string) bool {
			return !slices.Contains(kept, name)
		})
		if len(paths) > 0 {
			project := composeview.PartOf(namespace).Project
			all = append(all, effect.LeftHostPaths{Project: project, FromNode: from, ToNode: to, Paths: paths})
		}
	}
	return all
}

// hostPathsOf returns the host paths with data that a project's services mount, in sorted order.
func hostPathsOf(r state.Reader, namespace string) (paths []string) {
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, namespace) {
			if part := composeview.PartOf(workload); part != nil && part.IsMain(kind.Kind) {
				paths = append(paths, composeview.HostPaths(&kind.Workload.Template(workload).Spec)...)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// adoptionNotes warns about projects that get `adopt` after they have run. A node never replaces a volume's own files.
func adoptionNotes(before, after state.Reader) (notes []object.Problem) {
	adopts := func(n *corev1.Namespace) bool { return n.Annotations[dockeropts.AdoptAnnotation] == "true" }
	for namespace := range state.List[*corev1.Namespace](after, "") {
		old, existed := state.Get[*corev1.Namespace](before, state.KeyOf(namespace))
		if !existed || adopts(old) || !adopts(namespace) {
			continue
		}
		if names := usedVolumes(before, old); len(names) > 0 {
			const text = "adopt has no effect on a volume that already has files, and services have used %s: " +
				"to use the data of Compose instead, mount its Docker volume under a new key, as an external one"
			message := fmt.Sprintf(text, strings.Join(names, ", "))
			notes = append(notes, object.Problem{Code: object.CodeNoEffect, Message: message})
		}
	}
	return notes
}

// usedVolumes returns the names of a project's own volumes that a node has created.
func usedVolumes(r state.Reader, project *corev1.Namespace) (names []string) {
	dockerVolumes, _ := dockeropts.DockerVolumesRecord.Get(project) // validated
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, project.Name) {
		volume := volumes.BoundVolume(r, claim)
		isCreated := volume != nil && volume.Annotations[provision.ProvisionedAnnotation] == "true"
		if isCreated && composeview.PartOf(claim) != nil && !dockerVolumes[claim.Name].External {
			names = append(names, composeview.VolumeName(claim))
		}
	}
	return names
}

// dockerNetworkNotes returns a note for each project that gets external networks, and may run on any of several nodes.
func dockerNetworkNotes(before, after state.Reader) (notes []object.Problem) {
	if state.Len[*corev1.Node](after) < 2 {
		return nil
	}
	for namespace := range state.List[*corev1.Namespace](after, "") {
		old, existed := state.Get[*corev1.Namespace](before, state.KeyOf(namespace))
		joins := dockeropts.ExternalNetworksRecord.Has
		isNew := joins(namespace) && !(existed && joins(old))
		hasNode := namespace.Annotations[dockeropts.ProjectNodeAnnotation] != "" || tables.NetworkNode(namespace) != ""
		if source := tables.SourceOf(after, namespace); isNew && !hasNode && source != nil {
			const text = " may run on any node: if Docker has its external network on one, " +
				"add `x-mainstay: {node: NAME}` to its Compose file"
			notes = append(notes, object.Problem{
				Path:    source.Spec.Path,
				Line:    source.Spec.Line,
				Code:    object.CodeRecommendation,
				Message: "project " + cmp.Or(tables.ProjectName(namespace), namespace.Name) + text,
			})
		}
	}
	return notes
}
