//go:build linux

package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/daemon"
)

// addLimitFlags adds the flags that divide a host's resources between its Pods and everything else. The names match the
// kubelet's, where the kubelet has an equivalent flag.
func addLimitFlags(f *pflag.FlagSet, l *daemon.Limits) {
	f.Var((*reservation)(&l.SystemReserved), "system-reserved",
		"`LIST` of resources reserved for the system, such as cpu=500m,memory=1Gi "+
			"(default: 10% of memory, at most 1Gi)")
	f.Var((*reservation)(&l.KubeReserved), "kube-reserved",
		"`LIST` of resources reserved for Mainstay and Docker, in addition to --system-reserved")
	f.Int64Var(&l.PIDs, "pod-max-pids", 0,
		"maximum number of processes and threads in each new container; -1 means no limit "+
			"(default: 75% of the host's limit)")
	f.Int64Var(&l.OpenFiles, "pod-max-open-files", 0,
		"maximum number of open files per process in new containers; -1 uses Docker's setting (default: 1048576)")
	f.Func("deleted-pod-logs-size",
		"disk space for the logs of deleted Pods, as a `SIZE` such as 1Gi; 0 keeps none (default: 256Mi)",
		func(text string) error {
			size, err := resource.ParseQuantity(text)
			if err != nil || size.Sign() < 0 {
				return errors.New("it must be a size such as 1Gi, or 0")
			}
			l.DeletedLogs = new(size.Value())
			return nil
		})
}

// reservation is a flag that holds a comma-separated list of resources. Each use adds to it.
type reservation corev1.ResourceList

func (r *reservation) Set(list string) error {
	known := []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage}
	if *r == nil {
		*r = reservation{}
	}
	for _, item := range strings.FieldsFunc(list, func(c rune) bool { return c == ',' }) {
		name, text, _ := strings.Cut(strings.TrimSpace(item), "=")
		if !slices.Contains(known, corev1.ResourceName(name)) {
			return errors.New("only cpu, memory and ephemeral-storage can be reserved")
		}
		amount, err := podspec.ParseQuantity(text)
		if err != nil || amount.Sign() < 0 {
			return fmt.Errorf("%s requires a quantity, such as cpu=500m,memory=1Gi", name)
		}
		(*r)[corev1.ResourceName(name)] = amount
	}
	return nil
}

func (r *reservation) String() string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(*r)) {
		amount := (*r)[name]
		items = append(items, string(name)+"="+amount.String())
	}
	return strings.Join(items, ",")
}

func (*reservation) Type() string { return "list" }
