package previews

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// lifetime is how long a preview lasts without a push.
	lifetime = 7 * 24 * time.Hour
	// maxRecords limits the pull requests that the Cluster's status lists, including those that have no preview.
	maxRecords = 2 * object.MaxPreviews
)

// sync makes the previews match the open pull requests. After an error of the Git host, it changes nothing.
func (r *runner) sync(ctx context.Context) error {
	r.Git.Watchdog.Begin(r.work())
	if err := r.poll(ctx); err != nil {
		r.Git.Watchdog.Report(r.work(), err)
		return err
	}
	defer r.Git.Watchdog.Report(r.work(), nil) // the error of one preview is shown on its pull request
	var errs []error
	for _, p := range r.all() {
		if !isOver(&p) {
			errs = append(errs, r.protectData(ctx, &p), r.update(ctx, &p))
		}
	}
	return errors.Join(errs...)
}

// poll tracks the open pull requests. If there are any, it also reads the template.
func (r *runner) poll(ctx context.Context) error {
	view := r.store.View()
	declared := tables.Cluster(view).Spec.Previews
	want := wanted{spec: declared.WithDefaults()}
	if !r.IsAllowed || declared == nil {
		return r.track(ctx, want)
	}
	if tables.LatestRevision(view).Spec.Pin(declared.Project).Commit != "" {
		want.submodule = declared.Project
	}
	host, err := r.Forge(want.submodule)
	if err := cmp.Or(err, r.openRepository(want.submodule)); err != nil {
		return err
	}
	if want.open, err = r.repository.list(ctx, host, r.all()); err != nil {
		return err
	}
	before := r.all()
	if err := r.track(ctx, want); err != nil {
		return err
	}
	for _, p := range before {
		if _, isOpen := want.open[p.Pull]; !isOpen && p.Submodule == want.submodule {
			r.sayRemoved(ctx, host, p.Pull)
		}
	}
	if len(want.open) == 0 {
		return nil
	}
	return r.readTemplate(ctx, view)
}

// sayRemoved updates the comment of a closed pull request. Each poll repeats that until the preview's record is gone.
func (r *runner) sayRemoved(ctx context.Context, host forge.Forge, pull int) {
	comment, err := host.ReadComment(ctx, pull)
	if edited := r.WithoutPreview(comment); err == nil && edited != comment {
		_, err = host.Comment(ctx, pull, edited)
	}
	if err != nil {
		r.Log.Warn("cannot update the comment of a closed pull request", "pull", pull, "err", err)
	}
}

// track records pushes, and removes the previews that are closed or have expired.
func (r *runner) track(ctx context.Context, want wanted) error {
	return r.editAll(ctx, func(tx *state.Txn, all []object.Preview) []object.Preview {
		now := time.Now()
		all = want.records(all, now)
		for i := range all {
			switch p := &all[i]; {
			case isOver(p) && p.Deployed != nil:
				plan.RemovePreview(tx, p.Namespace, gitsync.PlanRules, now)
				p.Deployed = nil
			case p.Deployed == nil && isEmpty(tx, p.Namespace):
				p.Instance = ""
			}
		}
		return slices.DeleteFunc(all, func(p object.Preview) bool {
			return p.Phase == object.PreviewRemoving && p.Instance == ""
		})
	})
}

func isOver(p *object.Preview) bool {
	return p.Phase == object.PreviewExpired || p.Phase == object.PreviewRemoving
}

// isEmpty reports whether a namespace is gone, with all that takes time to delete.
func isEmpty(r state.Reader, namespace string) bool {
	for range state.List[*corev1.Pod](r, namespace) {
		return false
	}
	for range state.List[*corev1.PersistentVolumeClaim](r, namespace) {
		return false
	}
	return !tables.HasNamespace(r, namespace)
}

// wanted is what the settings and the Git host ask for.
type wanted struct {
	spec      object.PreviewsSpec
	submodule string
	open      map[int]openPull
}

// records updates the records, and adds the missing ones. The newest pull request comes first.
func (w wanted) records(all []object.Preview, now time.Time) []object.Preview {
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(w.open))) {
		namespace := w.spec.Namespace(number)
		isKnown := slices.ContainsFunc(all, func(p object.Preview) bool { return p.Namespace == namespace })
		if !isKnown && w.open[number].head != "" {
			all = append(all, object.Preview{Namespace: namespace, Submodule: w.submodule, Pull: number})
		}
	}
	slices.SortStableFunc(all, func(a, b object.Preview) int { return cmp.Compare(b.Pull, a.Pull) })
	var kept []object.Preview
	for _, p := range all {
		if len(kept) < maxRecords || p.Instance != "" {
			w.advance(&p, now)
			kept = append(kept, p)
		}
	}
	return kept
}

func (w wanted) advance(p *object.Preview, now time.Time) {
	pull, isOpen := w.open[p.Pull]
	isOfProject := p.Submodule == w.submodule && p.Namespace == w.spec.Namespace(p.Pull)
	switch {
	case !isOpen || !isOfProject || p.Phase == object.PreviewRemoving:
		p.Phase, p.Message = object.PreviewRemoving, ""
	case pull.head != "" && pull.head != p.Head:
		p.Branch, p.Head = pull.branch, pull.head
		p.PushedAt, p.Inputs = metav1.NewTime(now.Truncate(time.Second)), ""
		p.Phase, p.Message = object.PreviewStarting, ""
	case now.Sub(p.PushedAt.Time) > lifetime:
		p.Phase, p.Message = object.PreviewExpired, "nothing was pushed for a week: push to start it again"
	default:
		p.Branch = pull.branch // it may have been renamed
	}
}
