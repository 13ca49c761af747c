package review

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

func TestRedactCoversProblemSubjects(t *testing.T) {
	secret := &corev1.Secret{Data: map[string][]byte{"password": []byte("hunter22")}}
	problems := []object.Problem{{Message: "is not supported", Subject: "hunter22"}}
	report := effect.Report{Problems: problems, Notes: problems}

	redactSecrets(&report, []*corev1.Secret{secret})

	if report.Problems[0].Subject != fielddiff.Redacted || report.Notes[0].Subject != fielddiff.Redacted {
		t.Errorf("problems %+v, notes %+v", report.Problems, report.Notes)
	}
}
