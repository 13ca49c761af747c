package cli

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// podOfNewestJob returns a Pod of the newest Job of a CronJob.
func podOfNewestJob(ctx context.Context, c *client, name string) (*corev1.Pod, error) {
	cron, err := getObject[*batchv1.CronJob](ctx, c, c.namespace, name)
	if err != nil {
		return nil, c.explainNotFound(ctx, object.KindFor[*batchv1.CronJob](), name, err)
	}
	jobs, _, err := list[*batchv1.Job](ctx, c, c.namespace, nil)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int { // Ties stay sorted by name, which ends in a time.
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	for _, job := range slices.Backward(jobs) {
		if metav1.IsControlledBy(job, cron) {
			return findPod(ctx, c, "job/"+job.Name)
		}
	}
	return nil, Negativef("cronjob %q has no Jobs", name)
}
