package object

// ComposeKind is the InventorySpec.Kind of a Compose project.
const ComposeKind = "Project"

// Labels of the objects and Pods that are generated from a Compose project. The values are Compose's own names.
const (
	ComposeProjectLabel = "compose.mainstay.dev/project"
	ComposeServiceLabel = "compose.mainstay.dev/service"
)
