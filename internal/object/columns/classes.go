package columns

import (
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/utils/ptr"
)

func priorityClassRow(r *row, c *schedulingv1.PriorityClass) {
	policy := string(ptr.Deref(c.PreemptionPolicy, ""))
	r.name()
	r.integer("Value", "The priority of its Pods.", int64(c.Value))
	r.boolean("Global-Default", "Whether it applies to Pods that name no class.", c.GlobalDefault)
	r.age()
	r.text("PreemptionPolicy", "Whether its Pods may evict Pods of lower priority.", policy)
}

func runtimeClassRow(r *row, c *nodev1.RuntimeClass) {
	r.name()
	r.text("Handler", "The Docker runtime that runs its Pods.", c.Handler)
	r.age()
}
