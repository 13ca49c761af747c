package apiserver_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestNodesKeepTheResultsOfJobsForARebuiltCluster(t *testing.T) {
	s := serve(t, apiserver.Config{}, volumeCluster(), shopNode(metav1.ObjectMeta{Name: "n1"}))
	poll := func(have *nodeproto.StoredRecords, wait time.Duration) *nodeproto.RecordChanges {
		req := nodeproto.PodsRequest{Node: "n1", Records: have, Wait: metav1.Duration{Duration: wait}}
		resp, err := s.agent("n1").Pods(t.Context(), req)
		if err != nil {
			t.Error(err)
		}
		return resp.Records
	}
	result := &object.JobResult{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "migrate.1f", UID: "u1"}}
	result.Spec = object.JobResultSpec{Job: "migrate", Run: "1f", Nodes: []string{"n1"}}
	result.Spec.JobStatus.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	answer := make(chan *nodeproto.RecordChanges)
	go func() { answer <- poll(&nodeproto.StoredRecords{}, time.Minute) }()
	statetest.Put(t, s.store, result)
	given := <-answer
	if given == nil || !slices.Equal(slices.Collect(maps.Keys(given.Keep)), []types.UID{"u1"}) {
		t.Fatalf("the node gets %+v", given)
	}
	if got := poll(nil, 0); got != nil {
		t.Errorf("an older agent gets %+v", got)
	}
	got := poll(&nodeproto.StoredRecords{UIDs: []types.UID{"u1", "stale"}}, 0)
	if diff := cmp.Diff(&nodeproto.RecordChanges{Drop: []types.UID{"stale"}}, got); diff != "" {
		t.Errorf("a node with one record too many (-want +got):\n%s", diff)
	}

	rebuilt := serve(t, apiserver.Config{}, volumeCluster())
	req := registration("n1")
	req.Records = map[types.UID]string{
		"u1":         given.Keep["u1"],
		"damaged":    "{",
		"unfinished": `{"metadata": {"namespace": "a"}, "spec": {"job": "other", "run": "2e"}}`,
	}
	if _, err := rebuilt.agent("n1").Register(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	adopted := slices.Collect(state.List[*object.JobResult](rebuilt.store.View(), ""))
	if len(adopted) != 1 || adopted[0].UID != "u1" || adopted[0].Name != result.Name {
		t.Fatalf("the rebuilt cluster has %+v", adopted)
	}
	if diff := cmp.Diff(result.Spec, adopted[0].Spec); diff != "" {
		t.Errorf("the adopted result (-want +got):\n%s", diff)
	}
}

// P11: the log tail of a Job's Pod goes into the revision, and from there to the forge.
func TestJobLogTailIsRedacted(t *testing.T) {
	const password = "p@ss word"
	for name, tc := range map[string]struct {
		lines, want string
		rotated     bool
	}{
		"plain":            {lines: "login " + password + " refused\n", want: "login (hidden) refused\n"},
		"in a URL":         {lines: "db://u:p%40ss+word@db", want: "db://u:(hidden)@db"},
		"in base64":        {lines: "cEBzcyB3b3Jk", want: "(hidden)"},
		"a line of a key":  {lines: "bad key: second-line", want: "bad key: (hidden)"},
		"a part of a line": {lines: "bad key: second", want: "bad key: (hidden)"},
		"cut by the agent": {lines: "ss word" + strings.Repeat(".", 2037) + "\nend", want: "end"},
		"changed since":    {lines: "login " + password, rotated: true, want: "(not shown"},
	} {
		t.Run(name, func(t *testing.T) {
			secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "db"}}
			secret.Data = map[string][]byte{"password": []byte(password), "key": []byte("first-line\nsecond-line\n")}
			s := serve(t, apiserver.Config{}, volumeCluster(), shopNode(metav1.ObjectMeta{Name: "n1"}), secret)
			p := pod("a", "migrate", "n1")
			p.UID = "u1"
			from := &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "db"}}
			p.Spec.Containers = []corev1.Container{{Name: "main", EnvFrom: []corev1.EnvFromSource{{SecretRef: from}}}}
			_, versions := tables.SecretsOf(s.store.View(), p)
			p.Annotations = map[string]string{tables.SecretsAnnotation: versions}
			statetest.Put(t, s.store, p)
			if tc.rotated {
				statetest.Update(t, s.store, func(tx *state.Txn) {
					changed, _ := state.Get[*corev1.Secret](tx, state.KeyOf(secret))
					changed = changed.DeepCopy()
					changed.Data["password"] = []byte("another")
					tx.Update(changed)
				})
			}
			status := nodeproto.PodStatus{PodRef: nodeproto.PodRef{Namespace: "a", Name: p.Name, UID: p.UID}}
			end := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: tc.lines}}
			status.Status.ContainerStatuses = []corev1.ContainerStatus{{State: end, LastTerminationState: end}}
			report := nodeproto.Report{Node: "n1", Statuses: map[types.UID]nodeproto.PodStatus{p.UID: status}}
			if err := s.agent("n1").Report(t.Context(), report); err != nil {
				t.Fatal(err)
			}
			stored, _ := state.Get[*corev1.Pod](s.store.View(), state.KeyOf(p))
			c := stored.Status.ContainerStatuses[0]
			for _, got := range []string{c.State.Terminated.Message, c.LastTerminationState.Terminated.Message} {
				if !strings.HasPrefix(got, tc.want) {
					t.Errorf("the message is %q, want %q", got, tc.want)
				}
			}
		})
	}
}
