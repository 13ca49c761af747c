//go:build integration

package nodeapi

import (
	"os/exec"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestDumpFailsIfACommandOfItsPipeFails(t *testing.T) {
	for annotation, want := range map[string]int{
		`echo "it's" | cat`:                0,
		`false || echo rows`:               0,
		`(exit 3) | cat`:                   3,
		`["dash", "-c", "(exit 3) | cat"]`: 3,
		`["bash", "-c", "(exit 3) | cat"]`: 3,
		`["echo", "-c", "(exit 3) | cat"]`: 0,
	} {
		claim := &corev1.PersistentVolumeClaim{}
		claim.Annotations = map[string]string{object.BackupDumpAnnotation: annotation}
		command := claimHooks(claim, []*corev1.Pod{{}}).Dump.Command
		cmd := exec.Command(command[0], command[1:]...)
		output, err := cmd.Output()
		if cmd.ProcessState.ExitCode() != want || want == 0 && len(output) == 0 {
			t.Errorf("%s: output %q, error %v, want code %d", annotation, output, err, want)
		}
	}
}

func TestDumpWithAFailingPipeFailsWithoutBash(t *testing.T) {
	command := withPipefail([]string{"/bin/dash", "-c", "false | echo rows"})
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"PATH=" + t.TempDir()}
	err := cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code != nodeproto.ExitNoPipefail && code != 1 { // a new dash has pipefail
		t.Errorf("error = %v", err)
	}
}
