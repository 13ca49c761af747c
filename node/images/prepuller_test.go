package images

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestSlowEngineIsNotPrePullFailure(t *testing.T) {
	var one prePull
	for range 10 {
		one.recordFailure(runtime.ErrUnresponsive, time.Now())
	}
	if one.Failure.Message != "" || one.Failure.Delay > runtime.RetryBackoff.Max {
		t.Errorf("problem = %+v, want no failure and a retry soon", one.Failure)
	}
}

func TestPrePulledImagesAreAlwaysReported(t *testing.T) {
	var all []corev1.ContainerImage
	for i := range 2 * object.MaxListedImages {
		all = append(all, corev1.ContainerImage{Names: []string{fmt.Sprint("i", i)}, SizeBytes: int64(1000 - i)})
	}
	slices.Reverse(all) // the largest must come first
	var got []string
	for _, i := range reportedImages(all, []string{"i3", "i99", "library/i98"})[object.MaxListedImages-1:] {
		got = append(got, strings.Join(i.Names, "+"))
	}
	if diff := cmp.Diff([]string{"i49", "i99", "library/i98"}, got); diff != "" {
		t.Errorf("the last images (-want +got):\n%s", diff)
	}
}
