package apiserver_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// taskServer has the nodes n1 and n2, of which only n1 runs tasks.
type taskServer struct {
	*server
	keyError error
}

func serveTasks(t *testing.T) *taskServer {
	home := cluster("home", "")
	home.Status.Level = object.BackupsLevel
	secretRef := &corev1.SecretReference{Namespace: "default", Name: "s3"}
	home.Spec.Backups = &object.BackupsSpec{Repository: "/backups", SecretRef: secretRef}
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "s3"}}
	secret.Data = map[string][]byte{"AWS_SECRET_ACCESS_KEY": []byte("planted-access-key")}
	n1, n2 := shopNode(metav1.ObjectMeta{Name: "n1"}), shopNode(metav1.ObjectMeta{Name: "n2"})
	n1.Status.DeclaredFeatures = []string{object.FeatureVolumeTasks}
	n2.Annotations = map[string]string{"mainstay.dev/address": "192.0.2.2:7444"}
	s := &taskServer{}
	password := func(_ *object.Cluster, path string) (string, error) { return "password-of-" + path, s.keyError }
	s.server = serve(t, apiserver.Config{BackupPassword: password}, home, secret, n1, n2)
	return s
}

var dataMeta = metav1.ObjectMeta{Namespace: "a", Name: "data"}

// putTask replaces the task of the claim a/data on n1.
func (s *taskServer) putTask(spec object.VolumeTaskSpec) nodeproto.TaskRef {
	spec.Claim, spec.Node = "data", "n1"
	task := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "task"}, Spec: spec}
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		if old, ok := state.Get[*object.VolumeTask](tx, state.KeyOf(task)); ok {
			tx.Delete(old)
		}
	})
	statetest.Update(s.t, s.store, func(tx *state.Txn) { tx.Create(task) })
	return nodeproto.TaskRef{Namespace: "a", Name: "task", UID: task.UID, Step: spec.Step}
}

func (s *taskServer) fetch(node string, ref nodeproto.TaskRef) (nodeproto.VolumeTaskResponse, error) {
	return s.agent(node).VolumeTask(s.t.Context(), nodeproto.VolumeTaskRequest{Node: node, Task: ref})
}

func (s *taskServer) report(node string, ref nodeproto.TaskRef, status object.VolumeTaskStatus) error {
	report := nodeproto.VolumeTaskReport{Node: node, Task: ref, Status: status}
	return s.agent(node).ReportVolumeTask(s.t.Context(), report)
}

func (s *taskServer) taskStatus() object.VolumeTaskStatus {
	task, _ := state.Get[*object.VolumeTask](s.store.View(), state.Key{Namespace: "a", Name: "task"})
	return task.Status
}

func TestPodsPollSendsTasksToNodesThatRunThem(t *testing.T) {
	s := serveTasks(t)
	polled := make(chan []nodeproto.TaskRef)
	go func() {
		req := nodeproto.PodsRequest{Node: "n1", Wait: metav1.Duration{Duration: time.Minute}}
		resp, _ := s.agent("n1").Pods(t.Context(), req)
		polled <- resp.Tasks
	}()
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskMove, Step: object.StepCopy, SourceNode: "n2"})
	if diff := cmp.Diff([]nodeproto.TaskRef{ref}, <-polled); diff != "" {
		t.Error(diff)
	}
	resp, err := s.agent("n2").Pods(t.Context(), nodeproto.PodsRequest{Node: "n2"})
	if err != nil || resp.Tasks != nil {
		t.Errorf("an older agent got %v, %v", resp.Tasks, err)
	}
}

func TestP11NodeGetsOnlyThePasswordOfItsTask(t *testing.T) {
	s := serveTasks(t)
	type spec = object.VolumeTaskSpec
	restore := func(namespace, claim string) spec {
		source := &object.RestoreSource{Namespace: namespace, Claim: claim}
		return spec{Type: object.TaskRestore, Step: object.StepCopy, Restore: source}
	}
	for name, tc := range map[string]struct {
		spec       spec
		node, want string
	}{
		"backup":       {spec{Type: object.TaskBackup, Step: object.StepCopy}, "n1", "password-of-home/a/data"},
		"restore":      {restore("b", "old"), "n1", "password-of-home/b/old"},
		"done":         {spec{Type: object.TaskBackup, Step: object.StepDone}, "n1", "none"},
		"another node": {spec{Type: object.TaskBackup, Step: object.StepCopy}, "n2", "not found"},
		"destination":  {spec{Type: object.TaskMove, Step: object.StepCopy, SourceNode: "n2"}, "n1", "none"},
		"source":       {spec{Type: object.TaskMove, Step: object.StepCopy, SourceNode: "n2"}, "n2", "none"},
		"the cluster":  {restore(object.ClusterBackupNamespace, object.ClusterBackupName), "n1", "refused"},
	} {
		resp, err := s.fetch(tc.node, s.putTask(tc.spec))
		got := "none"
		switch {
		case apierrors.IsNotFound(err):
			got = "not found"
		case err != nil:
			got = "refused"
		case resp.Repository != nil && len(resp.Repository.Credentials) == 1:
			got = resp.Repository.Password
		}
		if got != tc.want {
			t.Errorf("%s: %s (%v), want %s", name, got, err, tc.want)
		}
	}
}

func TestTaskSaysWhyItsNodeGetsNoPassword(t *testing.T) {
	s := serveTasks(t)
	s.keyError = errors.New("no key")
	_, err := s.fetch("n1", s.putTask(object.VolumeTaskSpec{Type: object.TaskPrune, Step: object.StepCopy}))
	if err == nil || s.taskStatus().Error != "no key" {
		t.Errorf("error %v, status %+v", err, s.taskStatus())
	}
}

// In a rebuilt cluster, restores begin before the first ExternalSecret is fetched.
func TestRestoreWaitsForAnExternalSecret(t *testing.T) {
	s := serveTasks(t)
	meta := metav1.ObjectMeta{Namespace: "default", Name: "s3"}
	statetest.Update(t, s.store, func(tx *state.Txn) {
		secret, _ := state.Get[*corev1.Secret](tx, state.Key{Namespace: meta.Namespace, Name: meta.Name})
		tx.Delete(secret)
		tx.Create(&esapi.ExternalSecret{ObjectMeta: meta})
	})
	source := &object.RestoreSource{Namespace: "a", Claim: "data", AllowEmpty: true}
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskRestore, Step: object.StepCopy, Restore: source})
	_, err := s.fetch("n1", ref)
	if err == nil || !strings.Contains(s.taskStatus().Error, "waiting for ExternalSecret") {
		t.Errorf("error %v, status %+v", err, s.taskStatus())
	}
	statetest.Put(t, s.store, &corev1.Secret{ObjectMeta: meta, Data: map[string][]byte{"ca.crt": []byte("fetched")}})
	if resp, err := s.fetch("n1", ref); err != nil || string(resp.Repository.Credentials["ca.crt"]) != "fetched" {
		t.Errorf("after the fetch: %+v, %v", resp.Repository, err)
	}
}

func TestTaskReportsAreChecked(t *testing.T) {
	s := serveTasks(t)
	type status = object.VolumeTaskStatus
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskMove, Step: object.StepCopy, SourceNode: "n2"})
	if err := s.report("n1", ref, status{Completed: object.StepFinish}); !apierrors.IsBadRequest(err) {
		t.Errorf("completing a later step: %v", err)
	}
	later := ref
	later.Step = object.StepFinish
	err := errors.Join(
		s.report("n1", ref, status{Completed: object.StepCopy, DoneBytes: 9}),
		s.report("n1", ref, status{DoneBytes: 1}), // delayed
		s.report("n2", ref, status{Completed: object.StepCopy, DoneBytes: 2}),
		s.report("n1", later, status{Completed: object.StepFinish}),
	)
	if diff := cmp.Diff(status{Completed: object.StepCopy, DoneBytes: 9}, s.taskStatus()); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestP11TaskReportsAreRedactedAndBounded(t *testing.T) {
	s := serveTasks(t)
	statetest.Put(t, s.store, &object.Backup{ObjectMeta: dataMeta})
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskBackup, Step: object.StepCopy})
	err := s.report("n1", ref, object.VolumeTaskStatus{
		Error:     "\x1b[2J planted-access-key\npassword-of-home/a/data " + strings.Repeat("x", 10_000),
		Listed:    true,
		Snapshots: make([]object.BackupSnapshot, 2*object.MaxListedSnapshots),
	})
	got := s.taskStatus().Error
	isClean := !strings.ContainsAny(got, "\x1b\n") && !strings.Contains(got, "planted") &&
		!strings.Contains(got, "password-of")
	if err != nil || got == "" || len(got) > 2000 || !isClean {
		t.Errorf("%v, status has %.200q", err, got)
	}
	err = s.report("n1", ref, object.VolumeTaskStatus{Listed: true}) // a target that is not mounted
	backup, _ := state.Get[*object.Backup](s.store.View(), state.Key{Namespace: "a", Name: "data"})
	if err != nil || len(backup.Status.Snapshots) != object.MaxListedSnapshots {
		t.Errorf("%v, the Backup lists %d snapshots", err, len(backup.Status.Snapshots))
	}
}

func TestP11TaskErrorOmitsEncryptedValues(t *testing.T) {
	s := serveTasks(t)
	db := pod("a", "db-0", "n1")
	db.Spec.Hostname = canary
	db.Annotations = map[string]string{object.EncryptedAnnotation: `{"spec": {"hostname": "digest"}}`}
	db.Spec.Volumes = []corev1.Volume{{Name: "v"}}
	db.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
	statetest.Put(t, s.store, db)
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskBackup, Step: object.StepCopy})
	err := s.report("n1", ref, object.VolumeTaskStatus{Error: "cannot use " + canary})
	if err != nil || s.taskStatus().Error != "cannot use (hidden)" {
		t.Errorf("%v, status has %q", err, s.taskStatus().Error)
	}
}

func TestBackupHooksComeFromGit(t *testing.T) {
	s := serveTasks(t)
	db := pod("a", "db-0", "n1")
	db.Status.Phase = corev1.PodRunning
	db.Annotations = map[string]string{"pre.hook.backup.velero.io/command": "reported-by-the-node"}
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	db.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: source}}
	db.Spec.Containers = append(db.Spec.Containers,
		corev1.Container{Name: "db", VolumeMounts: []corev1.VolumeMount{{Name: "v"}}})
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "db", UID: "set"}}
	set.Spec.Template.Spec = db.Spec
	set.Spec.Template.Annotations = map[string]string{
		"pre.hook.backup.velero.io/command":    `["freeze", "/data"]`,
		"post.hook.backup.velero.io/command":   "/bin/thaw",
		"post.hook.backup.velero.io/container": "db",
		"post.hook.backup.velero.io/timeout":   "2m",
		"post.hook.backup.velero.io/on-error":  "Continue",
	}
	db.OwnerReferences = append(db.OwnerReferences, *metav1.NewControllerRef(set, object.KindOf(set).GroupVersionKind))
	statetest.Put(t, s.store, set, db)
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskBackup, Step: object.StepCopy})
	for annotation, want := range map[string]string{
		"other":                       "main [freeze /data] 30s false; db [/bin/thaw] 2m0s true; ",
		object.BackupBeforeAnnotation: "db [/bin/sh -c sync] 10m0s false; ",
	} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: dataMeta}
		claim.Annotations = map[string]string{annotation: "sync"}
		statetest.Put(t, s.store, claim)
		resp, err := s.fetch("n1", ref)
		statetest.Update(t, s.store, func(tx *state.Txn) {
			stored, _ := state.Get[*corev1.PersistentVolumeClaim](tx, state.KeyOf(claim))
			tx.Delete(stored)
		})
		got := ""
		for _, c := range append(resp.Hooks.Before, resp.Hooks.After...) {
			got += fmt.Sprintf("%s %v %v %v; ", c.Container, c.Command, c.Timeout.Duration, c.IgnoreError)
		}
		if err != nil || got != want {
			t.Errorf("with %s: %q, %v, want %q", annotation, got, err, want)
		}
	}
}

func TestP13BackupHasNormalPriorityIfDataIsUnprotected(t *testing.T) {
	s := serveTasks(t)
	ref := s.putTask(object.VolumeTaskSpec{Type: object.TaskBackup, Step: object.StepCopy})
	statetest.Put(t, s.store, &object.Backup{ObjectMeta: dataMeta})
	good := object.BackupRuns{LastSuccess: new(metav1.Now())}
	for name, tc := range map[string]struct {
		status object.BackupStatus
		want   bool
	}{
		"scheduled": {object.BackupStatus{Backup: good}, false},
		"first":     {object.BackupStatus{}, true},
		"retry":     {object.BackupStatus{Backup: object.BackupRuns{LastSuccess: good.LastSuccess, Failures: 1}}, true},
		"requested": {object.BackupStatus{Backup: good, Requests: object.BackupRequests{Made: 1}}, true},
	} {
		statetest.Update(t, s.store, func(tx *state.Txn) {
			stored, _ := state.Get[*object.Backup](tx, state.Key{Namespace: "a", Name: "data"})
			changed := stored.DeepCopy()
			changed.Status = tc.status
			tx.SetStatus(changed)
		})
		if resp, err := s.fetch("n1", ref); err != nil || resp.IsUrgent != tc.want {
			t.Errorf("%s: IsUrgent = %t, %v", name, resp.IsUrgent, err)
		}
	}
}
