package simulation

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	withoutPhotos = "services:\n  web: {image: app:1}\n"
	withPhotos    = withoutPhotos + "  photos: {image: app:1, volumes: ['./photos:/data']}\n"
)

// keepingVolumes returns the files of a project in a cluster that keeps volumes for five minutes.
func keepingVolumes(compose string) map[string][]byte {
	files := projectFiles(compose, "")
	files["mainstay.yaml"] = []byte("{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: lives}, " +
		"spec: {keepVolumes: 5m}}")
	return files
}

func (c *projectCluster) commit(files map[string][]byte, message string) {
	c.git.commit(files, message)
	c.settle()
}

func (c *projectCluster) volumeNames() (names []string) {
	for volume := range state.List[*corev1.PersistentVolume](c.view(), "") {
		names = append(names, volume.Name)
	}
	return names
}

func (c *projectCluster) wantVolumes(want []string) {
	c.t.Helper()
	if got := c.volumeNames(); !slices.Equal(got, want) {
		c.t.Fatalf("volumes = %v, want %v:\n%s", got, want, c.describe())
	}
}

func (c *projectCluster) wantReasons(want ...string) {
	c.t.Helper()
	var got []string
	for _, finding := range c.server.Load().Health.Current().Report(nil).Findings {
		got = append(got, finding.Reason)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("findings = %v, want %v:\n%s", got, want, c.describe())
	}
}

func (c *projectCluster) planOf(files map[string][]byte) effect.Report {
	c.t.Helper()
	answer, err := c.server.Load().Plan(c.t.Context(), apiserver.PlanRequest{Files: files})
	must(c.t, err)
	return answer.(effect.Report)
}

func TestP13VolumeExpiresOnlyInSyncAndAfterWarning(t *testing.T) {
	runProject(t, withPhotos, func(t *testing.T, c *projectCluster) {
		const tooLong = 7 * time.Minute
		photos := c.volumeNames()
		c.commit(keepingVolumes(withoutPhotos), "remove")
		c.wantReasons("VolumeExpiring")

		c.stop()
		time.Sleep(tooLong)
		c.startServer()
		c.settle()
		c.wantVolumes(photos)

		must(t, os.Remove(filepath.Join(c.git.dir, "packed-refs")))
		time.Sleep(tooLong)
		c.wantVolumes(photos)

		c.commit(keepingVolumes("services: {web: {typo: 1}}"), "rejected")
		time.Sleep(tooLong)
		c.commit(keepingVolumes(withPhotos), "revert")
		c.wantVolumes(photos)
		c.wantReasons()

		c.commit(keepingVolumes(withoutPhotos), "remove again")
		time.Sleep(tooLong)
		c.wantVolumes(nil)
		if notes := fmt.Sprint(c.planOf(keepingVolumes(withPhotos)).Notes); !strings.Contains(notes, "starts empty") {
			t.Errorf("the plan's notes are %s", notes)
		}
		c.commit(keepingVolumes(withPhotos), "revert too late")
		c.wantReasons("DataLost")
		c.commit(keepingVolumes(withPhotos), "accept\n\nAccept-Data-Loss: all (cluster lives@main)")
		c.wantReasons()
	})
}

const statefulDatabase = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {
  selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}, annotations: {run: "%d"}},
    spec: {containers: [{name: db, image: "app:1", volumeMounts: [{name: data, mountPath: /data}]}]}},
  volumeClaimTemplates: [{metadata: {name: data},
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}}]}}`

func TestP13PendingDeletionIsPlannedAndCanBeCancelled(t *testing.T) {
	runProject(t, withoutPhotos, func(t *testing.T, c *projectCluster) {
		files := projectFiles(withoutPhotos, fmt.Sprintf(statefulDatabase, 1))
		restarted := projectFiles(withoutPhotos, fmt.Sprintf(statefulDatabase, 2))
		c.commit(files, "add")
		data := c.volumeNames()
		c.commit(files, "reset\n\nDelete-Volume: default/data-db-0")
		c.wantReasons("DeletionPending")
		pending := c.planOf(files).PendingDeletions
		if len(pending) != 1 {
			t.Fatalf("pending deletions = %v", pending)
		}
		if report := c.planOf(restarted); len(report.DeletedData()) != 1 {
			t.Errorf("the plan of a restart has the volumes %+v", report.Volumes)
		}
		c.commit(files, "keep\n\n"+pending[0].Cancel)
		for claim := range state.List[*corev1.PersistentVolumeClaim](c.view(), "") {
			if claim.DeletionTimestamp != nil {
				t.Errorf("claim %s is still terminating", claim.Name)
			}
		}
		c.commit(restarted, "restart")
		c.wantVolumes(data)
		c.wantReasons()
	})
}

func TestRevertIsHeldOnlyIfDataWouldExpire(t *testing.T) {
	runProject(t, withoutPhotos, func(t *testing.T, c *projectCluster) {
		addAndRevert := func(before map[string][]byte) {
			c.commit(before, "start")
			added := maps.Clone(before)
			added["wiki/compose.yaml"] = []byte(withPhotos)
			c.commit(added, "add")
			c.commit(before, "revert")
		}
		addAndRevert(projectFiles(withoutPhotos, ""))
		c.wantReasons()
		c.want("dir.photos is Released")
		addAndRevert(keepingVolumes(withoutPhotos))
		c.wantReasons("CommitHeld")
	})
}

func TestP13RenameForAnotherClusterIsHeldIfItIsNeededHere(t *testing.T) {
	runProject(t, withPhotos, func(t *testing.T, c *projectCluster) {
		const rename = "\nRename-Volume: shop/./photos shop/./pictures"
		const forTest = "rename\n" + rename + " (cluster test)"
		photos := c.volumeNames()
		c.commit(projectFiles(withPhotos, ""), forTest)
		c.wantReasons()
		renamed := projectFiles(strings.Replace(withPhotos, "./photos", "./pictures", 1), "")
		c.commit(renamed, forTest)
		c.wantReasons("CommitHeld")
		c.commit(renamed, forTest+rename+" (cluster lives)")
		c.want("dir.pictures is Bound")
		c.wantVolumes(photos)
	})
}
