package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// apiWithCPU returns the Deployment api. The node n1 has one CPU left for it, beside web.
func apiWithCPU(replicas int, cpu string) []byte {
	return fmt.Appendf(nil, `{apiVersion: apps/v1, kind: Deployment, metadata: {name: api}, spec: {replicas: %d,
  selector: {matchLabels: {app: api}}, template: {metadata: {labels: {app: api}},
  spec: {containers: [{name: app, image: "app:1", resources: {requests: {cpu: %s}}}]}}}}`, replicas, cpu)
}

// apiAutoscaler returns a VerticalPodAutoscaler that always recommends the same CPU for api.
func apiAutoscaler(mode, cpu string) []byte {
	return fmt.Appendf(nil, `{apiVersion: autoscaling.k8s.io/v1, kind: VerticalPodAutoscaler, metadata: {name: api},
  spec: {targetRef: {apiVersion: apps/v1, kind: Deployment, name: api}, updatePolicy: {updateMode: %s},
  resourcePolicy: {containerPolicies: [{containerName: app, controlledResources: [cpu],
  minAllowed: {cpu: %s}, maxAllowed: {cpu: %[2]s}}]}}}`, mode, cpu)
}

func TestNodePoolDeletesAMachineThatAVerticalAutoscalerNoLongerNeeds(t *testing.T) {
	for name, changed := range map[string][]byte{
		"only new Pods":        apiAutoscaler("Initial", "2"),
		"only in place":        apiAutoscaler("InPlace", "2"),
		"lower recommendation": apiAutoscaler("InPlaceOrRecreate", "450m"),
	} {
		t.Run(name, func(t *testing.T) {
			withPools(t, func(t *testing.T, p *poolCluster) {
				p.cloud.set(func() { p.cloud.bootTime = 2 * time.Minute })
				files := poolFiles(workers, 1)
				files["api.yaml"] = apiWithCPU(2, "400m")
				p.push(files)
				p.await("the commit converges", servertest.Converged(3))
				files["autoscaler.yaml"] = apiAutoscaler("Recreate", "2")
				p.push(files)
				p.await("a machine boots", func(state.Reader) bool { return len(p.cloud.names()) == 1 })
				files["autoscaler.yaml"] = changed
				p.push(files)
				time.Sleep(5 * time.Minute)
				if left := p.cloud.names(); len(left) > 0 {
					t.Errorf("the machines %v are left", left)
				}
			})
		})
	}
}

// The only Pod of api would fit on n1, but its successor would not.
func TestNodePoolKeepsAMachineForTheSizeOfASuccessor(t *testing.T) {
	for name, tc := range map[string]struct {
		declared      string
		before, after []byte // the autoscaler
	}{
		"larger recommendation": {declared: "500m", after: apiAutoscaler("Recreate", "2")},
		"autoscaler removed":    {declared: "2", before: apiAutoscaler("InPlace", "500m")},
	} {
		t.Run(name, func(t *testing.T) {
			withPools(t, func(t *testing.T, p *poolCluster) {
				push := func(autoscaler []byte, more map[string][]byte) {
					files := poolFiles(workers, 1)
					files["api.yaml"] = apiWithCPU(1, tc.declared)
					if autoscaler != nil {
						files["autoscaler.yaml"] = autoscaler
					}
					maps.Copy(files, more)
					p.push(files)
				}
				filler := map[string][]byte{"filler.yaml": []byte(`{apiVersion: v1, kind: Pod, metadata: {name: filler},
  spec: {nodeName: n1, containers: [{name: app, image: "app:1", resources: {requests: {cpu: 1}}}]}}`)}
				push(tc.before, filler)
				p.awaitMachines(1)
				time.Sleep(3 * time.Minute)
				push(tc.after, filler)
				time.Sleep(2 * time.Minute)
				before := servertest.UIDs(p.view())
				push(tc.after, nil)
				time.Sleep(2 * time.Minute)
				for _, pod := range servertest.UIDs(p.view()) {
					if !slices.Contains(before, pod) {
						t.Errorf("Pod %s has replaced one of %v", pod, before)
					}
				}
			})
		})
	}
}

func TestP16NodePoolBlamesTheAutoscalerOfADaemonSet(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		push := func(replicas int, cpu string) {
			files := poolFiles(workers, replicas)
			files["api.yaml"] = []byte(`{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: api}, spec: {
  selector: {matchLabels: {app: api}}, template: {metadata: {labels: {app: api}},
  spec: {containers: [{name: app, image: "app:1", resources: {requests: {cpu: 100m}}}]}}}}`)
			autoscaler := apiAutoscaler("Recreate", cpu)
			files["autoscaler.yaml"] = bytes.Replace(autoscaler, []byte("Deployment"), []byte("DaemonSet"), 1)
			p.push(files)
		}
		push(1, "1500m")
		time.Sleep(2 * time.Minute)
		push(2, "1500m")
		if f := p.awaitFinding(object.PoolDaemonsTooLarge); !strings.Contains(f.Cause, "maxAllowed") {
			t.Errorf("the finding is %q", f.Cause)
		}
		push(2, "500m")
		p.awaitMachines(1)
		p.awaitHealthy()
	})
}
