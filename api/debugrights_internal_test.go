package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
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

func TestWhatCountsAsMorePrivileges(t *testing.T) {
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

func TestADebugContainerInheritsRestrictions(t *testing.T) {
	own := securityFrom(t,
		"runAsUser: 7, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [CHOWN, KILL]}")
	got := overlay(own, securityFrom(t, "capabilities: {drop: [KILL]}"))
	want := securityFrom(t, "runAsUser: 7, capabilities: {drop: [ALL, KILL], add: [CHOWN]}")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestSessionsAreLimitedPerUserAndInAll(t *testing.T) {
	var s sessions
	var last func()
	for i := range maxSessions {
		user := fmt.Sprint("user", i/maxSessionsOfUser)
		done, err := s.begin(user)
		if err != nil {
			t.Fatalf("session %d: %v", i, err)
		}
		last = done
		if i >= maxSessionsOfUser-1 {
			if _, err := s.begin("user0"); !apierrors.IsTooManyRequests(err) {
				t.Fatalf("one more session of the first user: %v", err)
			}
		}
	}
	if _, err := s.begin("late"); !apierrors.IsTooManyRequests(err) {
		t.Errorf("a session on a full server: %v", err)
	}
	last()
	if _, err := s.begin("late"); err != nil {
		t.Errorf("a session after another has ended: %v", err)
	}
}
