package podspec

// RuntimeHandlerAnnotation names the engine's runtime that runs a Pod: the handler of the Pod's RuntimeClass. It is
// set when the Pod is created, so nodes need not know RuntimeClasses. Without the annotation, the engine's default
// runtime is used.
const RuntimeHandlerAnnotation = "mainstay.dev/runtime-handler"

// RuntimeLabelPrefix starts the node labels that RuntimeLabel returns.
const RuntimeLabelPrefix = "runtime.mainstay.dev/"

// RuntimeLabel returns the label that a node has, with the value "true", if its engine has the given runtime.
func RuntimeLabel(handler string) string { return RuntimeLabelPrefix + handler }
