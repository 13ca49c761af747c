package simulate

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// This file guesses from names what is a database. So it only warns.

var (
	// databaseImage and databasePath tell a database from its clients, which get the same variables.
	databaseImage = regexp.MustCompile(`^(postgres(ql)?|postgis|timescaledb(-ha)?|pgvector|pgvecto-rs|` +
		`mariadb|mysql(-server)?|percona(-server)?|mongo)$`)
	databasePath = regexp.MustCompile(`^/(var/lib|bitnami)/(postgresql|pgsql|mysql|mariadb)(/|$)`)

	// postgresImage matches the images whose tags begin with PostgreSQL's version.
	postgresImage = regexp.MustCompile(`^(postgres(ql)?|postgis)$`)
	leadingMajor  = regexp.MustCompile(`^(9\.\d|\d\d)\b`)
	// extensionImage matches those whose tags have it after "pg", as in 2.14.2-pg16.
	extensionImage = regexp.MustCompile(`^(timescaledb(-ha)?|pgvector|pgvecto-rs)$`)
	markedMajor    = regexp.MustCompile(`\bpg(\d\d)\b`)
)

const databaseGuide = ": see docs/guides/databases.md"

// databaseNotes returns a note for each new major version of PostgreSQL and each new password that the data of a
// database would not follow, and for each database that leaves its data behind.
func databaseNotes(before, after state.Reader, changes []plan.ObjectChange) (notes []object.Problem) {
	byObject, namespaces := changesByObject(changes), map[string]bool{}
	for i := range changes {
		namespaces[changes[i].Namespace] = true
	}
	delete(namespaces, "")
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		for _, kind := range object.Workloads() {
			for workload := range state.ListKind(after, kind, namespace) {
				old, existed := state.GetKind(before, kind, state.KeyOf(workload))
				if existed && tables.IsDeclared(after, workload) && object.SubjectOf(workload).IsLongRunning() {
					u := workloadUpdate{workloadAt{before, old}, workloadAt{after, workload}, byObject}
					notes = append(notes, u.notes()...)
				}
			}
		}
	}
	return notes
}

// workloadAt is a workload before or after a commit.
type workloadAt struct {
	state.Reader
	object.Object
}

func (w workloadAt) template() *corev1.PodTemplateSpec {
	return object.KindOf(w.Object).Workload.Template(w.Object)
}

// workloadUpdate is a workload that a commit keeps.
type workloadUpdate struct {
	before, after workloadAt
	changes       map[object.Subject]*plan.ObjectChange
}

func (u workloadUpdate) notes() (notes []object.Problem) {
	var texts []string
	for _, old := range u.before.template().Spec.Containers {
		for _, c := range u.after.template().Spec.Containers {
			switch {
			case c.Name != old.Name || !isDatabase(&c):
			case u.keepsData(&old, &c):
				texts = slices.Concat(texts, u.versionWarnings(&old, &c), u.passwordWarnings(&old, &c))
			case u.leavesData(&old, &c):
				texts = append(texts, "leaves the volume that has its data, and nothing is copied")
			}
		}
	}
	for _, text := range texts {
		source := tables.SourceOf(u.after, u.after.Object)
		notes = append(notes, object.Problem{
			Path:    source.Spec.Path,
			Line:    source.Spec.Line,
			Code:    object.CodeSuspiciousValue,
			Message: wording.Short(u.after.Object).String() + " " + text + databaseGuide,
		})
	}
	return notes
}

func isDatabase(c *corev1.Container) bool {
	name, _ := splitImage(c.Image)
	holdsData := func(m corev1.VolumeMount) bool { return !m.ReadOnly && databasePath.MatchString(m.MountPath) }
	return databaseImage.MatchString(name) || slices.ContainsFunc(c.VolumeMounts, holdsData)
}

// keepsData reports whether a container still has all the volumes on which it has run, and has any.
func (u workloadUpdate) keepsData(old, c *corev1.Container) bool {
	used, kept := u.before.volumesOf(old), u.after.volumesOf(c)
	isDropped := func(v lasting.Volume) bool { return !slices.Contains(kept, v) }
	return len(used) > 0 && !slices.ContainsFunc(used, isDropped)
}

// leavesData reports whether a container has had volumes, and keeps none of them under any name.
func (u workloadUpdate) leavesData(old, c *corev1.Container) bool {
	used, kept := u.before.storageOf(old), u.after.storageOf(c)
	return len(used) > 0 && !slices.ContainsFunc(used, func(name string) bool { return slices.Contains(kept, name) })
}

// storageOf returns the PersistentVolumes and host paths of volumesOf.
func (w workloadAt) storageOf(c *corev1.Container) (names []string) {
	for _, v := range w.volumesOf(c) {
		name := v.Path
		if v.Claim != "" {
			name = volumes.LastVolume(w, state.Key{Namespace: w.GetNamespace(), Name: v.Claim}).Name
		}
		names = append(names, name)
	}
	return names
}

// volumesOf returns the existing volumes that a container writes to. The VOLUMEs of its image count only if it mounts
// no other, because the data is there otherwise.
func (w workloadAt) volumesOf(c *corev1.Container) []lasting.Volume {
	all := lasting.Volumes(&w.template().Spec, c)
	if set, ok := w.Object.(*appsv1.StatefulSet); ok {
		for _, claim := range set.Spec.VolumeClaimTemplates {
			if slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == claim.Name }) {
				first := fmt.Sprintf("%s-%s-%d", claim.Name, set.Name, object.FirstOrdinal(set))
				all = append(all, lasting.Volume{Claim: first})
			}
		}
	}
	if claim := lasting.ImageVolumes(w.template(), c.Name); len(all) == 0 && claim != "" {
		all = append(all, lasting.Volume{Claim: claim})
	}
	return slices.DeleteFunc(all, func(v lasting.Volume) bool {
		return v.Claim != "" && volumes.LastVolume(w, state.Key{Namespace: w.GetNamespace(), Name: v.Claim}) == nil
	})
}

func (u workloadUpdate) versionWarnings(old, c *corev1.Container) []string {
	change := u.changes[object.SubjectOf(u.after.Object)]
	hidesImage := func(f fielddiff.Change) bool { return f.Encrypted && strings.HasSuffix(f.Path, ".image") }
	if change == nil || slices.ContainsFunc(change.Fields, hidesImage) {
		return nil
	}
	was, wasPostgres := postgresMajor(old.Image)
	is, isPostgres := postgresMajor(c.Image)
	isPulledAgain := c.ImagePullPolicy == corev1.PullAlways && !strings.Contains(c.Image, "@") &&
		object.ImagesKey(u.before.template()) != object.ImagesKey(u.after.template())
	const problem = "; a new major version does not start on the old data, but needs a dump and a restore"
	switch {
	case !wasPostgres || !isPostgres || old.Image == c.Image && !isPulledAgain:
	case was == "" || is == "":
		return []string{"may get another major version of PostgreSQL, because a tag names none" + problem}
	case was != is:
		return []string{"goes from PostgreSQL " + was + " to " + is + problem}
	}
	return nil
}

// postgresMajor returns the major version of an image of PostgreSQL, or "" if its tag names none.
func postgresMajor(image string) (major string, isPostgres bool) {
	name, tag := splitImage(image)
	if match := markedMajor.FindStringSubmatch(tag); match != nil {
		return match[1], true
	}
	if postgresImage.MatchString(name) {
		return leadingMajor.FindString(tag), true
	}
	return "", extensionImage.MatchString(name)
}

// splitImage returns the last part of an image's name, and its tag.
func splitImage(image string) (name, tag string) {
	image, _, _ = strings.Cut(image, "@")
	name, tag, _ = strings.Cut(path.Base(image), ":")
	return name, tag
}
