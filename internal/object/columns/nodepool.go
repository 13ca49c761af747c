package columns

import (
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func nodePoolRow(r *row, p *object.NodePool) {
	r.name()
	r.integer("Min", "The fewest machines that it keeps.", int64(p.Spec.Min))
	r.integer("Max", "The most machines that it may have.", int64(ptr.Deref(p.Spec.Max, 0)))
	r.integer("Machines", "How many machines it has.", int64(p.Status.Machines))
	r.integer("Ready", "How many of them can take Pods.", int64(p.Status.Ready))
	r.age()
	r.text("Message", "Its problem, if it has one.", p.Status.Message)
}

func machineRow(r *row, m *object.Machine) {
	r.nameAs("The name of the machine and of its node.", m.Name)
	r.text("Pool", "Its node pool.", m.Spec.Pool)
	r.text("Phase", "Creating, Joining, Running, Draining, Deleting, Missing or Foreign.", string(m.Status.Phase))
	r.age()
	r.text("Message", "Why it stays, or why it is deleted.", m.Status.Message)
}
