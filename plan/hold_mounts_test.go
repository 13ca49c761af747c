package plan_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

// P13: committing or deleting a file must not hide what a service has in a directory.
func TestHoldWhenDirectorySwitchesBetweenGitAndData(t *testing.T) {
	const (
		files = "name: files--a, projected: {sources: [{configMap: {name: o}}]}"
		data  = "name: dir--a, persistentVolumeClaim: {claimName: dir.a}"
		named = "name: a, persistentVolumeClaim: {claimName: a}"
		both  = data + "}, {" + files
		text  = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: default,
  labels: {compose.mainstay.dev/project: shop}}, spec: {selector: {matchLabels: {a: b}}, template: {
  metadata: {labels: {a: b}, annotations: {%s}}, spec: {volumes: [{%s}], containers: [{name: guest, image: app}],
  initContainers: [{name: web, image: app, restartPolicy: Always, volumeMounts: [{%s}]}]}}}}`
		confirm = "Replace-Mounts: default/web"
	)
	with := func(volume string) tree {
		name, _, _ := strings.Cut(volume, ",")
		options := ""
		if volume == both {
			name += ", mountPath: /a}, {name: files--a, subPath: content/f, mountPath: /a/f"
			options = `web.docker.mainstay.dev/folders: '{"/a": {"files": "files--a"}}', ` +
				`docker.mainstay.dev/files: '{"files--a": {}}'`
		} else {
			name += ", mountPath: /a"
		}
		return tree{otherFile, {"web.yaml", fmt.Sprintf(text, options, volume, name)}}
	}
	for change, isHeld := range map[[2]string]bool{
		{data, files}:  true,
		{files, data}:  true,
		{both, files}:  true,
		{files, named}: false,
		{files, both}:  false,
		{data, both}:   false,
		{both, data}:   false,
	} {
		s := storeWithoutHolds(t)
		activate(t, s, with(change[0]), commitA)
		switch hold := holdFor(t, s, with(change[1])); {
		case (hold != nil) != isHeld:
			t.Errorf("%q: hold %+v, want one: %t", change, hold, isHeld)
		case hold == nil:
		case hold.Confirm != confirm+" (cluster home)",
			!hold.ConfirmedBy(confirm), hold.ConfirmedBy("Delete-Objects: 9"),
			!strings.HasPrefix(hold.Reason(), "it would hide the files that are now in default/web:/a,"):
			t.Errorf("%q: %s; %s", change, hold.Reason(), hold.Confirm)
		}
	}
}

// P13: a container that loses a volume would go on writing, but into its own file system.
func TestHoldWhenManifestRemovesVolume(t *testing.T) {
	const (
		text = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: default}, spec: {
  volumeClaimTemplates: [{metadata: {name: own},
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}],
  selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {
    volumes: [{name: host, hostPath: {path: /srv/db}}, {name: run, hostPath: {path: /run/db}},
      {name: share, nfs: {server: nas, path: /db}}, {name: empty, emptyDir: {}},
      {name: files, configMap: {name: o}}, {name: unused, persistentVolumeClaim: {claimName: unused}}],
    containers: [{name: db, image: app, volumeMounts: [%s]}]}}}}`
		claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: unused, namespace: default},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
		own     = "{name: own, mountPath: /a}"
		confirm = "Replace-Mounts: default/db"
	)
	with := func(mounts string) tree {
		return tree{otherFile, {"claim.yaml", claim}, {"db.yaml", fmt.Sprintf(text, mounts)}}
	}
	for name, tc := range map[string]struct {
		before, after string
		isHeld        bool
	}{
		"a claim":               {before: own, isHeld: true},
		"a host path":           {before: "{name: host, mountPath: /a}", isHeld: true},
		"a share":               {before: "{name: share, mountPath: /a}", isHeld: true},
		"an emptyDir instead":   {before: own, after: "{name: empty, mountPath: /a}", isHeld: true},
		"another path":          {before: own, after: "{name: own, mountPath: /b}", isHeld: true},
		"an emptyDir inside":    {before: own, after: own + ", {name: empty, mountPath: /a/b}", isHeld: true},
		"a ConfigMap inside":    {before: own, after: own + ", {name: files, mountPath: /a/b}"},
		"an emptyDir beside it": {before: own, after: own + ", {name: empty, mountPath: /ab}"},
		"a share instead":       {before: own, after: "{name: share, mountPath: /a}"},
		"a trailing slash":      {before: own, after: "{name: own, mountPath: /a/}"},
		"a read-only mount":     {before: "{name: own, mountPath: /a, readOnly: true}"},
		"an emptyDir":           {before: "{name: empty, mountPath: /a}"},
		"a path of the system":  {before: "{name: run, mountPath: /a}"},
		"a claim without data":  {before: "{name: unused, mountPath: /a}"},
	} {
		t.Run(name, func(t *testing.T) {
			s := storeWithoutHolds(t)
			activate(t, s, with(tc.before), commitA)
			hold := holdFor(t, s, with(tc.after))
			if (hold != nil) != tc.isHeld {
				t.Fatalf("hold %+v, want one: %t", hold, tc.isHeld)
			}
			if hold == nil {
				return
			}
			if !regexp.MustCompile("^it would leave default/db:/a(/b)? without a volume").MatchString(hold.Reason()) {
				t.Errorf("the reason is %q", hold.Reason())
			}
			if hold.Confirm != confirm+" (cluster home)" || !hold.ConfirmedBy(confirm) || hold.ConfirmedBy("") {
				t.Errorf("the trailer is %q, want only %q to confirm", hold.Confirm, confirm)
			}
		})
	}
}

// P13: a rename in the same commit must not hide that a container loses its volume.
func TestHoldWhenRenamedWorkloadLosesVolume(t *testing.T) {
	type workload struct{ kind, name, container, image, path string }
	with := func(w workload) tree {
		head, restart := "apiVersion: apps/v1, spec: {selector: {matchLabels: {a: b}},", "Always"
		if w.kind == "Job" {
			head, restart = "apiVersion: batch/v1, spec: {", "Never"
		}
		const text = `{kind: %s, metadata: {name: %s, namespace: default}, %s template: {metadata: {labels: {a: b}},
  spec: {restartPolicy: %s, volumes: [{name: host, hostPath: {path: /srv/db}}],
    containers: [{name: %s, image: '%s', volumeMounts: [{name: host, mountPath: %s}]}]}}}}`
		manifest := fmt.Sprintf(text, w.kind, w.name, head, restart, w.container, w.image, w.path)
		return tree{otherFile, {"db.yaml", manifest}}
	}
	db, job := workload{"Deployment", "db", "db", "db:1", "/a"}, workload{"Job", "db", "db", "db:1", "/a"}
	for name, tc := range map[string]struct {
		before, after workload
		isHeld        bool
	}{
		"the container":         {db, workload{"Deployment", "db", "main", "db:1", "/b"}, true},
		"the workload":          {db, workload{"Deployment", "store", "db", "db:2", "/b"}, true},
		"the kind":              {db, workload{"StatefulSet", "db", "db", "db:1", "/b"}, true},
		"the mount stays":       {db, workload{"Deployment", "store", "main", "db:1", "/a"}, false},
		"the image too":         {db, workload{"Deployment", "store", "main", "store:1", "/b"}, true},
		"a Job":                 {job, workload{"Job", "export", "db", "db:1", "/b"}, true},
		"a Job keeps its mount": {job, workload{"Job", "export", "db", "db:1", "/a"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := storeWithoutHolds(t)
			activate(t, s, with(tc.before), commitA)
			hold := holdFor(t, s, with(tc.after))
			if (hold != nil) != tc.isHeld || tc.isHeld && !hold.ConfirmedBy("Replace-Mounts: default/db") {
				t.Errorf("hold %+v, want one: %t", hold, tc.isHeld)
			}
		})
	}
}

// A Job often has a new name in each release, and only some of its containers need the volume.
func TestHoldWhenFewerContainersOfRenamedJobHaveVolume(t *testing.T) {
	job := func(name string, containers, withVolume int) tree {
		const text = `{apiVersion: batch/v1, kind: Job, metadata: {name: %s, namespace: default}, spec: {template: {
  spec: {restartPolicy: Never, volumes: [{name: host, hostPath: {path: /srv/db}}], containers: [%s]}}}}`
		var list []string
		for i := range containers {
			mount := ""
			if i < withVolume {
				mount = "{name: host, mountPath: /a}"
			}
			list = append(list, fmt.Sprintf("{name: c%d, image: app, volumeMounts: [%s]}", i, mount))
		}
		return tree{otherFile, {"job.yaml", fmt.Sprintf(text, name, strings.Join(list, ", "))}}
	}
	for _, tc := range []struct {
		containers, withVolume int
		isHeld                 bool
	}{{3, 2, false}, {4, 2, false}, {1, 1, false}, {3, 1, true}, {1, 0, true}, {101, 101, true}} {
		s := storeWithoutHolds(t)
		activate(t, s, job("v1", 3, 2), commitA)
		if hold := holdFor(t, s, job("v2", tc.containers, tc.withVolume)); (hold != nil) != tc.isHeld {
			t.Errorf("%+v: the hold is %+v", tc, hold)
		}
	}
}

func TestReplaceMountsNamesWorkloadWithDot(t *testing.T) {
	hold := plan.Hold{Mounts: []string{"shop/db.v2"}, Confirm: "Replace-Mounts: shop/db.v2"}
	if !hold.ConfirmedBy(hold.Confirm) {
		t.Errorf("%q does not confirm the commit", hold.Confirm)
	}
}
