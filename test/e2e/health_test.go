//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// healthShop is a site in front of the database. Its Pods are Ready while they reach it.
const healthShop = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      nodeSelector: {kubernetes.io/hostname: n2}
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: postgres:15
        command: [httpd, -f, -p, "8080"]
        env: [{name: DB_HOST, value: db}]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe:
          exec: {command: [sh, -c, "test ! -e /sick && pg_isready -U postgres -h $DB_HOST"]}
          periodSeconds: 1
          ` + probeTimeout + `
`

// pinnedDatabase goes down if its node is drained.
var pinnedDatabase = strings.Replace(database, "  - metadata: {name: data}",
	`  - metadata: {name: data, annotations: {mainstay.dev/move: "false"}}`, 1)

// healthBackup runs only on request: its schedule is the 29th of February.
const healthBackup = `apiVersion: batch/v1
kind: CronJob
metadata: {name: backup}
spec:
  schedule: "0 3 29 2 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
          - {name: dump, image: "postgres:15", command: [sh, -c, "echo the password is hunter2; exit 3"]}
`

const healthUploads = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: uploads}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: uploads}
spec:
  selector: {matchLabels: {app: uploads}}
  template:
    metadata: {labels: {app: uploads}}
    spec:
      nodeSelector: {kubernetes.io/hostname: n2}
      terminationGracePeriodSeconds: 1
      containers:
      - {name: app, image: "postgres:15", command: [sleep, "3600"], volumeMounts: [{name: data, mountPath: /data}]}
      volumes: [{name: data, persistentVolumeClaim: {claimName: uploads}}]
`

// TestP15OutagesAreSeenAndResolved breaks a real application in several ways. Each outage must show in `status`,
// `health`, the web UI and one alert, and then resolve.
func TestP15OutagesAreSeenAndResolved(t *testing.T) {
	t.Parallel()
	f := newServer(t, defaultSettings())
	w := &watchers{fleet: f, alerts: newAlertReceiver(t, f.network.Gateway())}
	f.addNode(t).host.PostgresImage(t, "postgres:15")
	f.deploy(t, map[string]string{"db.yaml": pinnedDatabase})
	f.addNode(t).host.PostgresImage(t, "postgres:15")
	f.deploy(t, w.alerts.settings())
	w.page = f.signIn(t)

	w.outage(t, "a node is NotReady", w.loseNode)
	f.deploy(t, map[string]string{
		"web.yaml":     healthShop,
		"site.yaml":    ingressFor("web", "shop.example.com"),
		"backup.yaml":  healthBackup,
		"uploads.yaml": healthUploads,
	})
	w.outage(t, "no Pod is ready, long after the rollout", w.failProbes)
	w.outage(t, "a CronJob fails three times", w.failBackups)
	w.outage(t, "a volume is full", w.fillVolume)
	w.editAndCommit(t, "restart", "deployment/web") // or its second outage would count as flapping
	w.outage(t, "a commit drains the database's node", w.drainDatabase)
	w.outage(t, "a rollout crash-loops", w.crashRollout)
}

func (w *watchers) loseNode(t *testing.T) {
	n2 := w.nodes[1]
	n2.kill(t)
	w.expect(t, "Degraded", "node n2 is NotReady")
	w.startAgent(t, n2)
}

func (w *watchers) failProbes(t *testing.T) {
	inEachPod := func(command ...string) {
		for _, p := range w.pods(t, "-l", "app=web") {
			w.execAsRoot(t, p.Name, command...)
		}
	}
	inEachPod("touch", "/sick")
	w.expect(t, "Down", "shop.example.com is down → Deployment default/web has 0 of 2 Pods ready")
	inEachPod("rm", "/sick")
}

func (w *watchers) failBackups(t *testing.T) {
	for _, runs := range []string{"the last run", "the last 2 runs", "the last 3 runs"} {
		w.editAndCommit(t, "run", "cronjob/backup")
		eventually(t, runs+" failed", func() error {
			report, _ := w.health()
			return findLine(fmt.Sprintln(report.Findings), runs+" of CronJob default/backup failed")
		})
	}
	finding := w.expect(t, "Down", "the last 3 runs of CronJob default/backup failed")
	if log := w.mainstay(t, strings.Fields(finding.Command)[1:]...); !strings.Contains(log, "hunter2") {
		t.Errorf("`%s` prints %q", finding.Command, log)
	}
	w.replaceIn(t, "backup.yaml", "exit 3", "exit 0")
	w.editAndCommit(t, "run", "cronjob/backup")
}

func (w *watchers) fillVolume(t *testing.T) {
	w.execAsRoot(t, "deploy/uploads", "sh", "-c", "cat /dev/zero >/data/zeros; sync")
	w.expect(t, "Down", "uploads", "full")
	w.awaitOutput(t, []string{w.bin, "events"}, "Warning", "uploads", "VolumeFull")
	metrics := w.kubectl(t, "get", "--raw", "/api/v1/nodes/n2/proxy/metrics")
	if err := findLine(metrics, "kubelet_volume_stats_available_bytes", `persistentvolumeclaim="uploads"`); err != nil {
		t.Error(err)
	}

	w.replaceIn(t, "uploads.yaml", "32Mi", "128Mi")
	w.commit(t, "more space", nil)
	// Some kernels do not let a mounted volume grow. Then health must say what to do.
	var report healthReport
	eventually(t, "the volume has grown, or needs a restart", func() error {
		if report, _ = w.health(); report.State != "Healthy" && !strings.HasPrefix(report.Command, "mainstay restart") {
			return fmt.Errorf("%+v", report)
		}
		return nil
	})
	if report.State != "Healthy" {
		w.editAndCommit(t, strings.Fields(report.Command)[1:]...)
	}
}

func (w *watchers) drainDatabase(t *testing.T) {
	drain := w.commit(t, "drain n1", map[string]string{"n1.yaml": strings.Replace(drainedN2, "n2", "n1", 1)})
	w.expect(t, "Down",
		"shop.example.com is down → Deployment default/web has 0 of 2 Pods ready",
		"Pod db-0 is Pending → its volume is on node n1, and cannot be moved",
		"→ node n1 is drained (commit "+drain[:7]+")")
	if out, err := w.try("wait", "--commit", drain, "--timeout", "1s"); err == nil {
		t.Errorf("the commit has converged: %s", out)
	}
	w.converge(t, w.commit(t, "revert", map[string]string{"n1.yaml": ""}))
}

func (w *watchers) crashRollout(t *testing.T) {
	// It exits before its probe can succeed.
	w.replaceIn(t, "web.yaml", `[httpd, -f, -p, "8080"]`, `[sh, -c, "echo hunter2; exit 1"]`)
	w.replaceIn(t, "web.yaml", "periodSeconds: 1", "periodSeconds: 1\n          initialDelaySeconds: 600")
	w.commit(t, "a bug", nil)
	const cause = "Deployment default/web is failing to roll out, and runs its old Pods"
	first := w.expect(t, "Degraded", cause, "keeps crashing")
	eventually(t, "the Pod has been restarted again", func() error {
		pods := w.pods(t, "-l", "app=web")
		if !slices.ContainsFunc(pods, func(p pod) bool { return p.Restarts >= 2 }) {
			return fmt.Errorf("%+v", pods)
		}
		return nil
	})
	if later := w.expect(t, "Degraded", cause, "keeps crashing"); later.Since != first.Since {
		t.Errorf("the state has changed at %s, during the crash loop", later.Since)
	}

	w.git(t, "revert", "--no-edit", "HEAD")
	w.converge(t, w.head(t))
	eventually(t, "the crashing Pod is gone", func() error {
		if pods := w.pods(t, "-l", "app=web"); len(pods) != 2 {
			return fmt.Errorf("%d Pods", len(pods))
		}
		return nil
	})
	w.awaitOutput(t, append([]string{w.bin}, strings.Fields(first.Command)[1:]...), "hunter2")
}
