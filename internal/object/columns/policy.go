package columns

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func policyRow(r *row, p *admissionv1.ValidatingAdmissionPolicy) {
	paramKind := unset
	if kind := p.Spec.ParamKind; kind != nil {
		paramKind = kind.APIVersion + "/" + kind.Kind
	}
	r.name()
	r.integer("Validations", "How many validations it has.", int64(len(p.Spec.Validations)))
	r.text("ParamKind", "The kind of its parameters.", paramKind)
	r.age()
}

func policyBindingRow(r *row, b *admissionv1.ValidatingAdmissionPolicyBinding) {
	params := unset
	switch ref := b.Spec.ParamRef; {
	case ref != nil && ref.Name != "":
		params = cmp.Or(ref.Namespace, "*") + "/" + ref.Name
	case ref != nil && ref.Selector != nil:
		params = ref.Selector.String()
	}
	r.name()
	r.text("PolicyName", "The policy that it binds.", b.Spec.PolicyName)
	r.text("ParamRef", "The objects that hold the policy's parameters.", params)
	r.age()
}

func webhooksRow(r *row, count int) {
	r.name()
	r.integer("Webhooks", "How many webhooks it lists. None of them is called.", int64(count))
	r.age()
}

func quotaRow(r *row, q *corev1.ResourceQuota) {
	var requests, limits []string
	for _, resource := range slices.Sorted(maps.Keys(q.Status.Hard)) {
		used, hard := q.Status.Used[resource], q.Status.Hard[resource]
		cell := fmt.Sprintf("%s: %s/%s", resource, &used, &hard)
		if strings.HasPrefix(string(resource), "limits.") {
			limits = append(limits, cell)
		} else {
			requests = append(requests, cell)
		}
	}
	r.name()
	r.text("Request", "Usage and quota for resource requests and object counts.", strings.Join(requests, ", "))
	r.text("Limit", "Usage and quota for resource limits.", strings.Join(limits, ", "))
	r.age()
}

func limitRangeRow(r *row, l *corev1.LimitRange) {
	r.name()
	r.text("Created At", "When it was created.", l.CreationTimestamp.UTC().Format(time.RFC3339))
}

func roleRow[T object.Object](r *row, role T) {
	created := role.GetCreationTimestamp().UTC().Format(time.RFC3339)
	r.name()
	r.add(column{Name: "Created At", Type: "date", Description: "Creation time."}, created)
}

func bindingRow(r *row, role rbacv1.RoleRef, subjects []rbacv1.Subject) {
	names := map[string][]string{}
	for _, s := range subjects {
		name := s.Name
		if s.Kind == rbacv1.ServiceAccountKind {
			name = s.Namespace + "/" + s.Name
		}
		names[s.Kind] = append(names[s.Kind], name)
	}
	accounts := strings.Join(names[rbacv1.ServiceAccountKind], ", ")
	r.name()
	r.text("Role", "The role that it grants.", role.Kind+"/"+role.Name)
	r.age()
	r.text("Users", "The users who get the role.", strings.Join(names[rbacv1.UserKind], ", ")).wide()
	r.text("Groups", "The groups that get the role.", strings.Join(names[rbacv1.GroupKind], ", ")).wide()
	r.text("ServiceAccounts", "The service accounts that get the role.", accounts).wide()
}
