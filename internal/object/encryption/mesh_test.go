package encryption

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func started(noHandshake ...string) Member {
	return Member{Status: &Status{Phase: Started, PublicKey: "key", NoHandshake: noHandshake}}
}

func down(m Member) Member {
	m.Down = true
	return m
}

func TestMeshIsCompleteIfAllNodesThatAreUpReachEachOther(t *testing.T) {
	starting := Member{Status: &Status{Phase: Starting, PublicKey: "key"}}
	failing := Member{Status: &Status{Phase: Started, PublicKey: "key", Error: "no device"}}
	for name, tc := range map[string]struct {
		members      map[string]Member
		disconnected []Pair
		isComplete   bool
	}{
		"direct":         {map[string]Member{"a": started(), "b": started()}, nil, true},
		"relayed":        {map[string]Member{"a": started("b"), "b": started("a"), "r": started()}, nil, true},
		"one side knows": {map[string]Member{"a": started(), "b": started("a")}, []Pair{{"a", "b"}}, false},
		"peer is down":   {map[string]Member{"a": started("b"), "b": down(started())}, nil, true},
		"old agent":      {map[string]Member{"a": started(), "b": {}}, nil, false},
		"starting":       {map[string]Member{"a": started(), "b": starting}, nil, false},
		"failing":        {map[string]Member{"a": started(), "b": failing}, nil, false},
		"relay is down": {
			map[string]Member{"a": started("b"), "b": started("a"), "r": down(started())},
			[]Pair{{"a", "b"}}, false,
		},
		"relay reaches one": {
			map[string]Member{"a": started("b"), "b": started("a"), "r": started("b")},
			[]Pair{{"a", "b"}, {"b", "r"}}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			mesh := NewMesh(tc.members)
			if diff := cmp.Diff(tc.disconnected, append([]Pair(nil), mesh.Disconnected()...)); diff != "" {
				t.Errorf("disconnected pairs:\n%s", diff)
			}
			if got := mesh.IsComplete(); got != tc.isComplete {
				t.Errorf("complete = %v, want %v", got, tc.isComplete)
			}
		})
	}
}

func TestBothEndsPreferTheSameWellConnectedRelay(t *testing.T) {
	mesh := NewMesh(map[string]Member{
		"a":       started("b"),
		"b":       started("a"),
		"joining": {Status: &Status{Phase: Starting, PublicKey: "key"}},
		"nearby":  started("x"),
		"public":  started(),
	})
	for _, pair := range []Pair{{"a", "b"}, {"b", "a"}} {
		if diff := cmp.Diff([]string{"public", "nearby"}, slices.Collect(mesh.Relays(pair[0], pair[1]))); diff != "" {
			t.Errorf("relays for %v:\n%s", pair, diff)
		}
	}
}

func TestStatusSurvivesItsCondition(t *testing.T) {
	want := &Status{Phase: Enforced, PublicKey: "key", NoHandshake: []string{"a", "b"}}
	node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{want.Condition()}}}
	if diff := cmp.Diff(want, StatusOf(node)); diff != "" {
		t.Error(diff)
	}
	node.Status.Conditions[0].Message = "{"
	if got := StatusOf(node); !got.IsEnforced() || got.Error == "" {
		t.Errorf("a damaged message must keep encryption on, but gives %v", got)
	}
}
