package review

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

func composeUpdate(before, after object.Object) plan.ObjectChange {
	labels := map[string]string{object.ComposeProjectLabel: "shop", object.ComposeServiceLabel: "web"}
	before.SetLabels(labels)
	after.SetLabels(labels)
	c := inShop(plan.Update, object.KindOf(after).Kind, after.GetName(), fielddiff.Diff(before, after)...)
	const keys = `{"services.web": {"image": "\"web:%d\"", "environment.NOTE": "\"%s\""}}`
	projects := plan.Projects{}
	projects.Compare("shop", fmt.Sprintf(keys, 1, "none"), fmt.Sprintf(keys, 2, "hunter3"))
	c.Compose = projects.ChangeOf(plan.Versions{Before: before, After: after, Fields: c.Fields})
	return c
}

func TestP11CommentOnComposeServiceUsesKeysAndHidesValues(t *testing.T) {
	web := func(image, note string) *appsv1.Deployment {
		d := &appsv1.Deployment{}
		env := []corev1.EnvVar{{Name: "NOTE", Value: note}}
		d.Name, d.Spec.Template.Spec.Containers = "web", []corev1.Container{{Name: "web", Image: image, Env: env}}
		return d
	}
	env := func(password string) *corev1.Secret {
		s := &corev1.Secret{Data: map[string][]byte{"DB": []byte(password)}}
		s.Name, s.Annotations = "web.env", map[string]string{"copy": password}
		return s
	}
	report := effect.Report{Objects: []plan.ObjectChange{
		composeUpdate(env("hunter1"), env("hunter2")),
		composeUpdate(web("web:1", "none"), web("web:2", "hunter3")),
	}}
	redactSecrets(&report, []*corev1.Secret{env("hunter3")})
	comment := reviewOf(report).Comment(github)
	const want = "- service `shop/web` in `web.yaml:1`\n" +
		"  - `environment.NOTE`: changes (hidden)\n" +
		"  - `image`: `\"web:1\"` → `\"web:2\"`\n" +
		"  - `environment.DB`: changes (hidden)\n"
	if !strings.Contains(comment, want) || strings.Contains(comment, "hunter") {
		t.Errorf("the comment is:\n%s", comment)
	}
}
