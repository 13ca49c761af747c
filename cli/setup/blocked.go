package setup

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// exclusion is an application, an object or a file that --skip-blocked removes.
type exclusion struct {
	id     source.ID // without a name, it stands for all objects of its kind
	file   string    // set instead of id; as problems show it
	url    string    // set instead of id: a resource of a kustomization
	reason string
	owners []source.ID // the applications that declare it, the innermost first
	// guards names the policies that go with it, although what they guard stays.
	guards []string
}

// warning returns what follows the reason of an exclusion with these guards.
func warning(guards []string) string {
	if len(guards) == 0 {
		return ""
	}
	return ". NOT ENFORCED: the other applications run without " + display.ListSome(guards, 3, ", ")
}

// guardsOf returns the guards of all exclusions that match.
func (in *initializer) guardsOf(matches func(exclusion) bool) (guards []string) {
	for _, e := range in.skipped {
		if matches(e) {
			guards = append(guards, e.guards...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(guards)))
}

// skipBlocked skips what cannot run, and loads the tree again, until nothing more can be skipped.
func (in *initializer) skipBlocked(ctx context.Context, found *Repository) error {
	for {
		in.skipsUnfetched = in.skipsUnfetched || in.hasProblem(object.CodeUnavailable)
		r := in.newRound(ctx, found)
		r.excludeBlocked()
		if len(r.excluded) == 0 {
			return nil
		}
		if err := in.apply(r.excluded); err != nil {
			return err
		}
		if err := in.settle(ctx, found, nil); err != nil {
			return err
		}
	}
}

// apply writes exclusions to the two files.
func (in *initializer) apply(excluded []exclusion) error {
	for _, e := range excluded {
		if e.file == "" {
			continue
		}
		if _, err := in.ignore([]string{e.file}, e.reason+warning(e.guards)); err != nil {
			return err
		}
	}
	before := in.skipSettings()
	in.skipped = append(in.skipped, excluded...)
	if slices.Equal(before, in.skipSettings()) {
		return nil
	}
	name := filepath.Join(in.dir, source.ClusterFile)
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if text, _, err = Merge(text, in.skipSettings(), before...); err != nil {
		return fmt.Errorf("%s %w", name, err)
	}
	return in.write(source.ClusterFile, text)
}

// skipSettings returns the entries of spec.skip for in.skipped. An application's entry replaces those of its parts.
func (in *initializer) skipSettings() (settings []Setting) {
	isSkipped := func(id source.ID) bool {
		return slices.ContainsFunc(in.skipped, func(e exclusion) bool { return e.id == id })
	}
	for i, e := range in.skipped {
		if e.url != "" {
			settings = append(settings, urlSetting(e.url, e.reason+warning(e.guards)))
		}
		if e.url != "" || e.file != "" || slices.ContainsFunc(e.owners, isSkipped) {
			continue
		}
		isPart := func(part exclusion) bool { return slices.Contains(part.owners, e.id) && part.file == "" }
		if first := slices.IndexFunc(in.skipped[:i], isPart); first >= 0 { // it is the cause
			e.reason = in.skipped[first].id.String() + ": " + in.skipped[first].reason
		}
		guards := in.guardsOf(func(other exclusion) bool { return other.id == e.id || isPart(other) })
		settings = append(settings, skipSetting(e.id, e.reason+warning(guards)))
	}
	return settings
}

// round decides what to exclude after one load.
type round struct {
	*initializer
	found    *Repository
	tree     *survey.Survey
	items    []item
	verdicts map[source.ID]*survey.Verdict
	excluded []exclusion
	// read returns a file as the loader sees it, by the path that problems show. What cannot be read declares nothing.
	read func(file string) []byte
}

func (in *initializer) newRound(ctx context.Context, found *Repository) *round {
	r := &round{initializer: in, found: found, tree: in.set.Survey}
	r.read = func(file string) (text []byte) {
		if entry, err := found.files.Find(ctx, in.inRepository(file)); err == nil {
			text, _ = found.files.Read(ctx, entry)
		}
		return text
	}
	r.verdicts = map[source.ID]*survey.Verdict{}
	for _, v := range r.tree.Applications {
		r.verdicts[v.ID] = v
	}
	r.items = r.listItems()
	return r
}

// excludeBlocked begins with what cannot be read, because the checks of the rest are not reliable until then.
func (r *round) excludeBlocked() {
	for _, guard := range r.lostGuards {
		r.excludeGuarded(guard)
	}
	for _, b := range r.tree.Blockers {
		switch v := b.Verdict; {
		case v != nil && v.IsUnbuilt:
			r.excludeApplication(v, reasonOf(v.Status, v.Reasons...))
		case v == nil && !isSelectable(b.Object):
			r.excludeFile(b.Path, reasonOf(b.Status, b.Reason))
		}
	}
	if len(r.excluded) > 0 {
		return
	}
	for _, b := range r.tree.Blockers {
		i := slices.IndexFunc(r.items, func(it item) bool { return it.ID == b.Object && it.app == b.Verdict })
		switch {
		case b.Reason == "" && slices.ContainsFunc(r.tree.Blockers, func(other survey.Blocker) bool {
			return other.Object == b.Object && other.Verdict == b.Verdict && other.Reason != ""
		}):
		case i >= 0 && isSelectable(b.Object):
			r.excludeObject(r.items[i], reasonOf(b.Status, b.Reason))
		case b.Verdict != nil:
			r.excludeApplication(b.Verdict, reasonOf(b.Status, b.Reason))
		}
	}
	if len(r.excluded) > 0 {
		return
	}
	for _, p := range r.problems { // these belong to no application that can be skipped
		r.excludeResource(p)
	}
	if len(r.excluded) > 0 {
		return
	}
	for _, v := range r.tree.Applications { // these have no problem, but would not work
		if v.Status.IsBlocked() && !v.IsGroup && !r.mustStay(v) {
			r.excludeApplication(v, reasonOf(v.Status, v.Reasons...))
		}
	}
}

func reasonOf(status survey.Status, reasons ...string) string {
	text := statusTexts[status].Text + ": " + display.ListSome(reasons, 3, "; ")
	return strings.TrimSuffix(text, ": ")
}

// isSelectable reports whether an entry of spec.skip can select this object alone.
func isSelectable(id source.ID) bool {
	isOwn := id.Group == object.GroupVersion.Group && id.Kind == "Cluster"
	return id.Kind != "" && id.Name != "" && !strings.Contains(id.String(), "*") && !isOwn
}

// excludeObject excludes the application of an object. If that must stay, it excludes the object itself.
func (r *round) excludeObject(it item, reason string) {
	if v := r.verdicts[it.ID]; v != nil {
		r.excludeApplication(v, reason)
		return
	}
	if it.app != nil && (it.app.IsProject() || !survey.IsRoute(it.Kind) && !r.mustStay(it.app)) {
		r.excludeApplication(it.app, reason)
		return
	}
	isLost := func(other item) bool { return other.ID == it.ID }
	if !r.exclude(exclusion{id: it.ID, reason: reason, owners: it.owners}, isLost) || !it.isWorkload {
		return
	}
	for _, other := range r.items {
		if other.Kind == "Service" && other.Namespace == it.Namespace && r.onlySelects(other, it) {
			r.excludeObject(other, "needs "+it.ID.String())
		}
	}
}

// onlySelects reports whether a Service has selected a workload, and selects none that stays.
func (r *round) onlySelects(service, workload item) bool {
	selects := func(it item) bool { return it.Namespace == service.Namespace && it.isSelectedBy(service) }
	stays := func(it item) bool { return selects(it) && !r.isExcluded(it) }
	return selects(workload) && !slices.ContainsFunc(r.items, stays)
}

// sharedKinds are the kinds that serve many applications.
var sharedKinds = strings.Fields("Gateway GatewayClass Issuer ClusterIssuer SecretStore ClusterSecretStore " +
	"Middleware StorageClass HelmRepository")

// mustStay reports whether an application holds so much else that only its blocked objects are skipped.
func (r *round) mustStay(v *survey.Verdict) bool {
	isLive := func(child *survey.Verdict) bool { return child.Status != survey.Skipped }
	if v.IsProject() || v.IsUnbuilt {
		return false
	}
	stays := slices.ContainsFunc(v.Children, isLive) || r.isRoot(v)
	namespaces := map[string]bool{}
	for _, it := range r.items {
		if it.app != v {
			continue
		}
		stays = stays || it.guardsCluster() || v.Workloads == 0 && slices.Contains(sharedKinds, it.Kind)
		if it.isWorkload {
			namespaces[it.Namespace] = true
		}
	}
	return stays || len(namespaces) > 1 && len(v.Releases) == 0
}

// isRoot reports whether an application deploys --path. If it were skipped, its files would be read as plain manifests.
func (r *round) isRoot(v *survey.Verdict) bool { return slices.Contains(r.directoriesOf(v), r.path) }

func (r *round) excludeApplication(v *survey.Verdict, reason string) {
	e := exclusion{id: v.ID, reason: reason, owners: ownersOf(v.Object.Owner)}
	isLost := func(it item) bool { return it.ID == v.ID || slices.Contains(it.owners, v.ID) }
	if !isSelectable(v.ID) || r.isRoot(v) || !r.exclude(e, isLost) {
		return
	}
	if v.IsProject() {
		r.excludeProjectClients(v)
		return
	}
	r.excludeDirectories(v)
	if v.Workloads > 0 || v.IsUnbuilt {
		r.excludeDependents(v)
	}
}

// excludeDirectories keeps the files of a skipped application from being read as plain manifests.
func (r *round) excludeDirectories(v *survey.Verdict) {
	for _, dir := range r.directoriesOf(v) {
		if dir != r.path && isWithin(dir, r.path) {
			e := exclusion{file: r.onDisk([]string{dir})[0], reason: "The files of the skipped " + v.ID.String()}
			r.excluded = append(r.excluded, e)
		}
	}
	for _, child := range v.Children {
		r.excludeDirectories(child)
	}
}

// directoriesOf returns the directories of this repository that an application deploys.
func (r *round) directoriesOf(v *survey.Verdict) (dirs []string) {
	for _, a := range v.Artifacts {
		dirs = append(dirs, path.Join(".", a.Path))
	}
	if len(v.Artifacts) == 0 { // its own object is refused
		visitMaps(jsontree.Decode(v.Object.Value.AppendJSON(nil)), func(m map[string]any) {
			dirs = append(dirs, path.Join(".", textAt(m, "path")))
		})
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return dir == "." || !r.found.dirs[dir] })
}

// excludeDependents excludes the applications that wait for v, or for a parent that only wraps it.
func (r *round) excludeDependents(v *survey.Verdict) {
	isOnV := func(d source.Dependency) bool { return d.ID == v.ID }
	for _, other := range r.tree.Applications {
		if other.Skipped == nil && slices.ContainsFunc(other.DependsOn, isOnV) {
			r.excludeApplication(other, "depends on "+v.ID.String())
		}
	}
	if owner := v.Object.Owner; owner != nil {
		if parent := r.verdicts[owner.ID]; parent != nil && len(parent.Children) == 1 && parent.Workloads == 0 {
			r.excludeDependents(parent)
		}
	}
}

// excludeFile excludes a file that blocks the tree by itself. A kustomization would still read its own files.
func (r *round) excludeFile(name, reason string) {
	isInput := func(file filetree.Entry) bool { return r.onDisk([]string{file.Path})[0] == filepath.Clean(name) }
	isOwn := path.Base(name) == source.ClusterFile || source.IsKustomization(name)
	if isOwn || slices.ContainsFunc(r.set.Sources, isInput) {
		return
	}
	r.items = append(r.items, r.readItems([]string{name}, nil)...)
	r.exclude(exclusion{file: name, reason: reason}, func(it item) bool { return it.path == name })
}

// exclude records an exclusion, and excludes what the lost items have guarded or served. It returns false if the
// exclusion is not new.
func (r *round) exclude(e exclusion, isLost func(item) bool) bool {
	isSame := func(old exclusion) bool { return old.id == e.id && old.file == e.file && old.url == e.url }
	if slices.ContainsFunc(r.skipped, isSame) || slices.ContainsFunc(r.excluded, isSame) {
		return false
	}
	lost := slices.DeleteFunc(slices.Clone(r.items), func(it item) bool { return !isLost(it) })
	for _, it := range lost {
		name := strings.TrimSpace(it.Kind + " " + it.Name)
		if it.guardsCluster() && !slices.Contains(e.guards, name) { // skipping all it guards would leave nothing
			e.guards = append(e.guards, name)
		}
	}
	r.excluded = append(r.excluded, e)
	for _, it := range lost {
		r.excludeGuarded(it)
		r.excludeClients(it)
	}
	return true
}

func (r *round) isExcluded(it item) bool {
	return slices.ContainsFunc(r.excluded, func(e exclusion) bool {
		if e.file != "" {
			return e.file == it.path && it.app == nil
		}
		return e.url == "" && e.id == it.ID || slices.Contains(it.owners, e.id)
	})
}

// excludeGuarded excludes what a lost item may guard.
func (r *round) excludeGuarded(lost item) {
	reason := "may be guarded by " + lost.ID.String() + ", which is skipped"
	if lost.guardsSites && lost.app != nil && lost.app.IsProject() {
		reason = "the Traefik of the skipped project " + lost.Name + " may guard all sites"
	}
	if lost.isPolicy() && lost.isClusterWide() {
		r.excludeTargets(lost, reason)
		return
	}
	for _, it := range r.items {
		switch {
		case r.isExcluded(it) || it.isUnread:
		case lost.guardsSites && survey.IsRoute(it.Kind):
			all := exclusion{id: source.ID{Group: it.Group, Kind: it.Kind}, reason: reason}
			r.exclude(all, func(item) bool { return false })
		case lost.guards(it):
			r.excludeObject(it, reason)
		}
	}
}

// excludeTargets excludes what a cluster-wide policy would have changed. Routes are excluded by kind, so that none is
// served without the policy when its application comes back.
func (r *round) excludeTargets(policy item, reason string) {
	targets, _ := policy.targets()
	for _, t := range slices.DeleteFunc(targets, target.isEverywhere) {
		if survey.IsRoute(t.kind) {
			r.exclude(exclusion{id: source.ID{Kind: t.kind}, reason: reason}, func(item) bool { return false })
			continue
		}
		for _, it := range r.items {
			if t.selects(it) && !it.isUnread && !r.isExcluded(it) {
				r.excludeObject(it, reason)
			}
		}
	}
}
