package edit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// concurrentLookups is how many images are looked up at once.
const concurrentLookups = 8

// imageUpdate is the update of one container. Its value is "" until the registry has responded.
type imageUpdate struct {
	assignment
	title string
	old   string
	line  int        // see lineOf
	err   error      // why it has failed
	base  *baseImage // set instead of the assignment's target and field if it is the update of a Dockerfile
}

// trackedImages returns the containers whose image has a tag that a registry may move. An image with only a digest has
// none, and one that is built or never pulled has no registry.
func (e *Editor) trackedImages() (all []imageUpdate) {
	for i := range e.objects {
		o := &e.objects[i]
		for _, a := range containersOf(o) {
			image := a.field.valueIn(o)
			ref := parseImage(image)
			hasOnlyDigest := ref.tag == "" && ref.digest != ""
			hasNoRegistry := object.IsBuiltImage(image) || isNeverPulled(o, a.container)
			if image == "" || hasOnlyDigest || encrypted.HasPlaceholder(image) || hasNoRegistry {
				continue
			}
			update := imageUpdate{assignment: a, title: titleOf(o), old: image, line: e.lineOf(a)}
			if service := composeview.ServiceIn(o.Object, a.container); service != nil {
				update.title = service.String()
			}
			all = append(all, update)
		}
	}
	return all
}

func isNeverPulled(o *load.Object, container string) bool {
	spec, _ := object.PodSpec(o.Object)
	for c := range podspec.Containers(spec) {
		if c.Name == container {
			return c.ImagePullPolicy == corev1.PullNever
		}
	}
	return false
}

// namesOf returns the names on a command line that select a container: those of its image, and those of its Compose
// service or else of its workload.
func (e *Editor) namesOf(u imageUpdate) []string {
	image := parseImage(u.old).name
	if u.base != nil {
		return append([]string{image, path.Base(image)}, u.base.names...)
	}
	names := []string{image, path.Base(image), u.target.Arg()}
	service := composeview.ServiceIn(e.declared(u.target).Object, u.container)
	if service == nil {
		return append(names, u.target.Name)
	}
	return append(names, service.Name, service.Project, service.Project+"/"+service.Name)
}

// isWritten reports whether the repository's files choose an image's tag. The other images belong to a chart or another
// input. They must move with it, so they get no digest.
func (e *Editor) isWritten(u imageUpdate) bool {
	if e.isInManifest(u.assignment) {
		return true
	}
	ref := parseImage(u.old)
	u.value = ref.name + ":" + cmp.Or(ref.tag, "latest") + "@sha256:0"
	return slices.ContainsFunc(e.imageRewrites(u.assignment), func(c candidate) bool {
		f, err := e.read(c.file)
		if err != nil {
			return false
		}
		_, applies := c.edit(f)
		return applies
	})
}

// isInManifest reports whether a field is in a manifest or a Compose file of this repository.
func (e *Editor) isInManifest(a assignment) bool {
	o := e.declared(a.target)
	name, _, _ := o.Position(a.field.String())
	_, err := e.read(name)
	return o.Release == "" && err == nil
}

// lookUp sets the value or the error of each update. It asks for each tag once, so that all its users get one digest.
func lookUp(ctx context.Context, fetcher *fetch.User, updates []imageUpdate, step fetch.Step) {
	lookups := map[imageRef]func() (string, error){}
	var g errgroup.Group
	g.SetLimit(concurrentLookups)
	for i := range updates {
		ref := parseImage(updates[i].old)
		ref.tag, ref.digest = cmp.Or(ref.tag, "latest"), ""
		if lookups[ref] == nil {
			lookups[ref] = sync.OnceValues(func() (string, error) {
				tag, digest, err := fetcher.NewestImage(ctx, ref.name, ref.tag, step)
				return ref.name + ":" + tag + "@" + digest, err
			})
		}
		lookup := lookups[ref]
		g.Go(func() error {
			updates[i].value, updates[i].err = lookup()
			return nil
		})
	}
	_ = g.Wait() // each update has its own error
}

// applyUpdates edits the files, and sets the error of each update that cannot be made. Unlike assign, it goes on then.
func (e *Editor) applyUpdates(ctx context.Context, updates []imageUpdate) error {
	var wanted []assignment
	for _, u := range updates {
		if u.err == nil {
			wanted = append(wanted, u.assignment)
		}
	}
	wanted = e.withFollowers(wanted)
	slices.SortStableFunc(updates, func(a, b imageUpdate) int { return cmp.Compare(a.line, b.line) })
	for i, u := range updates {
		if u.err != nil || e.isDone(u.assignment) {
			continue
		}
		reasons, err := e.tryAll(ctx, e.imageRewrites(u.assignment), u.assignment, wanted)
		if err != nil {
			return err
		}
		isInherited := len(reasons) == 0 && !e.isInManifest(u.assignment) // its tag was mentioned by coincidence
		if e.isDone(u.assignment) || isInherited {
			continue
		}
		if _, err := e.tryAll(ctx, e.tagOverrides(u), u.assignment, wanted); err != nil {
			return err
		}
		if !e.isDone(u.assignment) {
			updates[i].err = errors.New(e.explain(u.assignment, nil, reasons))
		}
	}
	return nil
}

// tagOverrides returns the edits that add an image to an overlay. The entry matches only the present tag, so it does
// not hide a later edit of that tag.
func (e *Editor) tagOverrides(u imageUpdate) (all []candidate) {
	match, _, _ := strings.Cut(u.old, "@")
	for _, v := range e.overlaysOf(e.declared(u.target)) {
		if !v.hasOnlyPatches {
			all = append(all, v.add("images", imageEntry(match, u.value)))
		}
	}
	return all
}

// describeChange returns a line such as "service shop/web: nginx 1.29 → 1.29@sha256:0123456789ab".
func describeChange(title, old, image string) string {
	short := func(ref imageRef) string {
		const length = len("sha256:") + 12
		ref.tag, ref.digest = cmp.Or(ref.tag, "latest"), ref.digest[:min(len(ref.digest), length)]
		return ref.version()
	}
	return fmt.Sprintf("%s: %s %s → %s", title, parseImage(old).name, short(parseImage(old)), short(parseImage(image)))
}
