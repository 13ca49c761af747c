package policy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	requestv1 "k8s.io/api/admission/v1"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Job is the name under which a child process runs Serve. Package celrules says why expressions need such a process.
const Job = "policies"

// request asks the child to evaluate policies for an object, or only to compile them if Object is nil. The child
// responds to each step separately, so the parent knows which policy has exceeded a limit.
type request struct {
	// NewPolicies and NewParams are appended to those of earlier requests.
	NewPolicies []*admissionv1.ValidatingAdmissionPolicySpec
	NewParams   []*document
	Steps       []step

	Request           *requestv1.AdmissionRequest
	Object, OldObject *document
	Namespace         *corev1.Namespace
}

// step is one evaluation. Both indexes start at 1. Params is 0 if the policy has no parameters.
type step struct{ Policy, Params int }

type response struct {
	Errors   []celrules.Error     `json:",omitempty"` // from the compiler
	Failures []kube.PolicyFailure `json:",omitempty"`
}

// process is the child process of one run. It starts with the first request.
type process struct {
	child.Lazy
	policies map[*admissionv1.ValidatingAdmissionPolicySpec]int
	params   map[*decode.Declaration]int
}

func newProcess(program string, cpuTime time.Duration) *process {
	limits := child.Limits{Time: cpuTime, Memory: celrules.MaxMemory}
	return &process{
		Lazy:     child.Lazy{Program: program, Job: Job, Limits: limits},
		policies: map[*admissionv1.ValidatingAdmissionPolicySpec]int{},
		params:   map[*decode.Declaration]int{},
	}
}

// run returns a response for each evaluation. After an error, it returns those that it has received.
func (p *process) run(ctx context.Context, req request, evaluations []evaluation) (responses []response, err error) {
	for _, e := range evaluations {
		if p.policies[e.policy] == 0 {
			p.policies[e.policy] = len(p.policies) + 1
			req.NewPolicies = append(req.NewPolicies, e.policy)
		}
		if e.params != nil && p.params[e.params] == 0 {
			p.params[e.params] = len(p.params) + 1
			req.NewParams = append(req.NewParams, visible(decode.Located{Declaration: e.params}).document())
		}
		req.Steps = append(req.Steps, step{p.policies[e.policy], p.params[e.params]})
	}
	if err := p.Send(ctx, req); err != nil {
		return nil, err
	}
	for range evaluations {
		var next response
		if err := p.Receive(&next); err != nil {
			return responses, err
		}
		responses = append(responses, next)
		if slices.ContainsFunc(next.Failures, func(f kube.PolicyFailure) bool { return f.TooExpensive }) {
			break
		}
	}
	return responses, nil
}

// Serve is the child's side of a Checker.
func Serve(from *json.Decoder, to *json.Encoder) error {
	debug.SetGCPercent(400) // a small heap with many allocations; the memory limit still applies
	s := server{params: []map[string]any{nil}, compiled: map[int]*kube.Policy{}}
	for {
		var req request
		if err := from.Decode(&req); err != nil {
			return fmt.Errorf("read the request: %w", err)
		}
		if err := s.serve(req, to); err != nil {
			return err
		}
	}
}

// server is the state of the child process.
type server struct {
	compiler kube.Policies
	policies []*admissionv1.ValidatingAdmissionPolicySpec
	compiled map[int]*kube.Policy
	params   []map[string]any
}

func (s *server) serve(req request, to *json.Encoder) error {
	s.policies = append(s.policies, req.NewPolicies...)
	for _, doc := range req.NewParams {
		params, err := doc.content()
		if err != nil {
			return err
		}
		s.params = append(s.params, params)
	}
	obj, objErr := req.Object.content()
	old, oldErr := req.OldObject.content()
	if err := errors.Join(objErr, oldErr); err != nil {
		return err
	}
	in := kube.PolicyInput{Request: req.Request, Namespace: req.Namespace}
	in.Object, in.OldObject = obj, old
	for _, step := range req.Steps {
		in.Params = s.params[step.Params]
		if err := to.Encode(s.respond(step.Policy, in)); err != nil {
			return fmt.Errorf("send the result: %w", err)
		}
	}
	return nil
}

func (s *server) respond(id int, in kube.PolicyInput) (r response) {
	if s.compiled[id] == nil {
		policy, errs := s.compiler.Compile(s.policies[id-1])
		for _, err := range errs {
			r.Errors = append(r.Errors, celrules.Error{Field: err.Field, Message: kube.Message("", err)})
		}
		if len(errs) > 0 { // a stored policy may have been written for another version of Mainstay
			r.Failures = []kube.PolicyFailure{{Message: "does not compile", IsError: true}}
			return r
		}
		s.compiled[id] = policy
	}
	if in.Object != nil {
		r.Failures = s.compiled[id].Evaluate(context.Background(), in)
	}
	return r
}
