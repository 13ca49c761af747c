package join_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
)

func (g *gate) nodeToken(t *testing.T, node string) string {
	t.Helper()
	token, err := g.CreateNodeToken(t.Context(), node, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func machine(name string, phase object.MachinePhase) *object.Machine {
	return &object.Machine{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: object.MachineStatus{Phase: phase}}
}

// newRequest returns the request of a new machine.
func newRequest(t *testing.T, token, node string) nodeproto.JoinRequest {
	t.Helper()
	request, _, err := pki.NewCSR()
	if err != nil {
		t.Fatal(err)
	}
	return nodeproto.JoinRequest{Token: token, Node: node, Request: string(request)}
}

func (g *gate) mustAdmit(t *testing.T, req nodeproto.JoinRequest) {
	t.Helper()
	if _, err := g.Join(t.Context(), req, from); err != nil {
		t.Fatal(err)
	}
}

func (g *gate) mustReject(t *testing.T, req nodeproto.JoinRequest, says string) {
	t.Helper()
	if _, err := g.Join(t.Context(), req, from); err == nil || !strings.Contains(err.Error(), says) {
		t.Errorf("err = %v, want one with %q", err, says)
	}
}

func TestNodeTokenAdmitsOneAgentUnderItsName(t *testing.T) {
	g := newGate(t, machine("big-1", object.MachineCreating))
	token := g.nodeToken(t, "big-1")
	server := &nodeproto.JoiningServer{Name: "big-1", Address: "192.0.2.7:7443"}
	g.mustReject(t, nodeproto.JoinRequest{Token: token, Server: server}, "is for the role agent")
	g.mustReject(t, newRequest(t, token, "big-2"), "pass --node-name big-1")
	if _, err := g.AuthenticateGit(token); err == nil {
		t.Error("the token gives access to the repository")
	}
	g.mustAdmit(t, newRequest(t, token, "big-1"))
	g.mustReject(t, newRequest(t, token, "big-1"), "has already been used")
}

func TestNodeTokenEndsWithItsMachine(t *testing.T) {
	g := newGate(t, machine("deleting", object.MachineDeleting))
	for _, name := range []string{"deleting", "gone"} {
		g.mustReject(t, newRequest(t, g.nodeToken(t, name), name), "has deleted the machine "+name)
	}
	if list := g.Tokens(); list[0].State != "revoked" || list[1].State != "revoked" {
		t.Errorf("the tokens are listed as %+v", list)
	}
}

// Each attempt to create a machine has a token of its own.
func TestNodeTokenReplacesNoMachine(t *testing.T) {
	g := newGate(t, machine("big-1", object.MachineJoining), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "big-1"}})
	first, second := g.nodeToken(t, "big-1"), g.nodeToken(t, "big-1")
	g.mustAdmit(t, newRequest(t, first, "big-1"))
	g.mustReject(t, newRequest(t, second, "big-1"), "another machine has joined")
}

func TestJoinIsRepeatedAfterLostResponse(t *testing.T) {
	g := newGate(t, machine("big-1", object.MachineJoining), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "big-1"}})
	holder := func() string {
		node, _ := state.Get[*corev1.Node](g.Store.View(), state.Key{Name: "big-1"})
		return node.Annotations[object.MachineAnnotation]
	}
	req := newRequest(t, g.nodeToken(t, "big-1"), "big-1")
	g.mustAdmit(t, req)
	first := holder()
	g.mustAdmit(t, req)
	if list := g.Tokens(); holder() != first || list[0].Uses != 1 || list[0].For != "node big-1" {
		t.Errorf("the machine was %s and is %s; the token is listed as %+v", first, holder(), list)
	}
	g.now = g.now.Add(time.Minute)
	g.mustReject(t, req, "expired at")
}

func TestRepeatedJoinGetsNothingNew(t *testing.T) {
	g := newGate(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}})
	once := join.TokenRequest{Role: object.RoleAgent, Once: true}
	req := newRequest(t, g.token(t, once).String(), "n1")
	g.mustAdmit(t, req)
	renamed := req
	renamed.Node = "n2"
	g.mustReject(t, renamed, "has already been used")
	g.mustAdmit(t, newRequest(t, g.token(t, once).String(), "n1"))
	g.mustReject(t, req, "another machine has joined")
}
