package agentproxy

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func securityFrom(t *testing.T, text string) *corev1.SecurityContext {
	t.Helper()
	s := &corev1.SecurityContext{}
	if err := yaml.UnmarshalStrict([]byte("{"+text+"}"), s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAddedPrivileges(t *testing.T) {
	for _, tc := range []struct{ own, asked, want string }{
		{"", "privileged: true", "privileged"},
		{"privileged: true", "privileged: true, capabilities: {add: [NET_ADMIN]}", ""},
		{"capabilities: {add: [NET_ADMIN]}", "capabilities: {add: [NET_ADMIN, NET_RAW]}", "capability NET_RAW"},
		{"runAsUser: 1000", "runAsUser: 0", "runAsUser"},
		{"runAsGroup: 1000", "runAsGroup: 0", "runAsGroup"},
		{"runAsNonRoot: true", "runAsNonRoot: false", "runAsNonRoot"},
		{"allowPrivilegeEscalation: false", "allowPrivilegeEscalation: true", "allowPrivilegeEscalation"},
		{"", "seccompProfile: {type: Unconfined}", "seccompProfile"},
		{"", "appArmorProfile: {type: Unconfined}", "appArmorProfile"},
		{"", "seLinuxOptions: {type: spc_t}", "seLinuxOptions"},
		{"", "procMount: Unmasked", "procMount"},
		{"", "runAsUser: 1, runAsNonRoot: true, capabilities: {drop: [ALL]}", ""},
		{"", "seccompProfile: {type: RuntimeDefault}", ""},
	} {
		got := strings.Join(addedPrivileges(securityFrom(t, tc.own), securityFrom(t, tc.asked)), ", ")
		if got != tc.want {
			t.Errorf("from {%s} to {%s}: %q, want %q", tc.own, tc.asked, got, tc.want)
		}
	}
}

func TestDebugContainerInheritsRestrictions(t *testing.T) {
	own := securityFrom(t,
		"runAsUser: 7, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [CHOWN, KILL]}")
	got := mergeSecurityContexts(own, securityFrom(t, "capabilities: {drop: [KILL]}"))
	want := securityFrom(t, "runAsUser: 7, capabilities: {drop: [ALL, KILL], add: [CHOWN]}")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestDebugContainerInheritsTheOptionUser(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Annotations = map[string]string{"app.docker.mainstay.dev/user": "1000:staff"}
	got := effectiveSecurityContext(pod, &corev1.Container{Name: "app"})
	if got.RunAsUser == nil || *got.RunAsUser != 1000 || got.RunAsGroup != nil {
		t.Errorf("security context = %v", got)
	}
}
