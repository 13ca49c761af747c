package wording

import "github.com/mainstay-cluster/mainstay/internal/object"

// Code is a term or a fact for which readers have different words.
type Code string

// Terms.
const (
	Pod       Code = "Pod"
	Pods      Code = "Pods"
	Claim     Code = "Claim"
	Workloads Code = "Workloads"
	CrashLoop Code = "CrashLoop"
	FailedPod Code = "FailedPod"
	VolumeOf  Code = "VolumeOf"

	NewReplicaSet  Code = "NewReplicaSet"
	ReadinessProbe Code = "ReadinessProbe"
)

// Facts and advice.
const (
	RollOut      Code = "RollOut"
	BackoffLimit Code = "BackoffLimit"
	RunAgain     Code = "RunAgain"
	NoVolume     Code = "NoVolume"
	OptedOut     Code = "OptedOut"

	DeclareShared Code = "DeclareShared"
	SkipBackups   Code = "SkipBackups"
	SkipWAL       Code = "SkipWAL"
	QuietBackups  Code = "QuietBackups"
	NoBackupStops Code = "NoBackupStops"
)

// What a node says about a container. Kubernetes' readers get the words of the kubelet.
const (
	ImageIsLocal   Code = "ImageIsLocal"
	NeverPulled    Code = "NeverPulled"
	PullFailed     Code = "PullFailed"
	PullBackOff    Code = "PullBackOff"
	RestartDelayed Code = "RestartDelayed"
	RestartBackOff Code = "RestartBackOff"

	StoppedExternally Code = "StoppedExternally"
	// StopSignalIgnored is also the reason of the Event, by which `wait` finds it.
	StopSignalIgnored Code = "StopSignalIgnored"
)

// composeReasons has Compose's words for the kubelet's reasons.
var composeReasons = map[string]string{
	"ErrImagePull":               "pull failed",
	"ImagePullBackOff":           "pull failed",
	"ErrImageNeverPull":          "image missing",
	"CrashLoopBackOff":           "restarting",
	"CreateContainerConfigError": "start failed",
	"CreateContainerError":       "start failed",
	"RunContainerError":          "start failed",
	"StartError":                 "start failed",
}

// Why the scheduler rejects a node. Kubernetes' readers get the words of kube-scheduler, where it has any.
const (
	NodeCordoned         Code = "NodeCordoned"
	NodeTainted          Code = "NodeTainted"
	NodeAffinity         Code = "NodeAffinity"
	PortConflict         Code = "PortConflict"
	AntiAffinity         Code = "AntiAffinity"
	ExistingAntiAffinity Code = "ExistingAntiAffinity"
	VolumeNodeAffinity   Code = "VolumeNodeAffinity"
	NoVolumeToBind       Code = "NoVolumeToBind"
	VolumeOnOtherNode    Code = "VolumeOnOtherNode"
	VolumeInUse          Code = "VolumeInUse"
	OldAgent             Code = "OldAgent"
	ProjectNode          Code = "ProjectNode"
)

// What LimitRanges and ResourceQuotas demand. A violation has these arguments: the fact, the LimitRange, its rule,
// what the rule applies to, and a last one that each wording of Compose needs.
const (
	CPURequest    Code = "requests.cpu"
	CPULimit      Code = "limits.cpu"
	MemoryRequest Code = "requests.memory"
	MemoryLimit   Code = "limits.memory"

	ResourcesRequired Code = "ResourcesRequired"
	SizeViolation     Code = "SizeViolation"
	RequestViolation  Code = "RequestViolation"
	LimitViolation    Code = "LimitViolation"
)

const (
	violation   = "%[1]s, but %[2]s %[3]s per %[4]s: change this value or the LimitRange"
	maxReplicas = "node(s) have reached deploy.placement.max_replicas_per_node"
	oldAgent    = "node(s) run an agent that is too old for Compose projects and Docker options (upgrade it)"
	projectNode = "Project %s runs only on node %s%s. To change that, set x-mainstay.node; host paths are not copied."
)

// wordings has the formats of each Code.
var wordings = map[Code]struct{ kubernetes, compose string }{
	Pod:       {"Pod", "replica"},
	Pods:      {"Pods", "replicas"},
	Claim:     {"claim", "volume"},
	Workloads: {"workloads", "services"},
	CrashLoop: {"CrashLoopBackOff", "restarting"},
	FailedPod: {"failed pod", "failed run"},
	VolumeOf:  {"the volume of %s", "%s"},

	NewReplicaSet:  {"ReplicaSet %[1]q", "the new version of %[2]s"},
	ReadinessProbe: {"readiness probe", "healthcheck"},

	RollOut: {"roll out", "become healthy"},
	BackoffLimit: {
		"Job has reached the specified backoff limit of %d, with %s",
		"its restart policy limits retries to %d, with %s",
	},
	RunAgain: {"change its template to run it again", "run it again with `mainstay restart`"},
	NoVolume: {"the claim has no volume", "it has not been created"},
	OptedOut: {"the claim has the annotation mainstay.dev/%s: \"false\"", "it has x-mainstay.%s: \"false\""},

	DeclareShared: {
		`give its claim the annotation ` + object.SharedAnnotation + `: "true"`,
		"set x-mainstay.shared: true for it",
	},
	SkipWAL: {
		`give the claim the annotation ` + object.BackupWALAnnotation + `: "false"`,
		"set x-mainstay.backup: {wal: false} for the volume",
	},
	SkipBackups: {
		`give the claim the annotation ` + object.BackupAnnotation + `: "false"`,
		"set x-mainstay.backup: false for the volume",
	},
	QuietBackups: {
		"give the claim the annotation " + object.BackupStopAnnotation + " or " + object.BackupBeforeAnnotation,
		"set stop or before in the volume's x-mainstay.backup",
	},
	NoBackupStops: {
		"remove the annotation " + object.BackupStopAnnotation,
		"remove stop from the volume's x-mainstay.backup",
	},

	ImageIsLocal: {
		"; the node has a local image with this name: set imagePullPolicy: IfNotPresent to use it",
		"; the node has a local image with this name: set pull_policy: missing to use it",
	},
	NeverPulled: {
		"Container image %q is not present with pull policy of Never",
		"%q is not on the node, and pull_policy is never",
	},
	PullFailed:  {"%[2]s", "image %[1]q: %[2]s"},
	PullBackOff: {"Back-off pulling image %q: ErrImagePull: %s", "image %q: %s"},
	RestartDelayed: {
		"back-off %[1]s restarting failed container=%[2]s pod=%[3]s",
		"container %[2]s restarts after %[1]s",
	},
	StopSignalIgnored: {
		"The old container %[1]s did not exit on its stop signal, and was killed after %[2]s. Each update takes " +
			"that much longer: let the program handle SIGTERM, or start it with `exec` if a script runs it",
		"The old container of %[1]s did not exit on its stop signal, and was killed after %[2]s. Each update takes " +
			"that much longer: set `init: true`, start the program with `exec` if a script runs it, " +
			"or set `stop_signal`. If it was still finishing its work, raise `stop_grace_period`",
	},
	RestartBackOff: {
		"Back-off restarting failed container %[1]s in pod %[2]s",
		"Container %[1]s restarts after a delay",
	},
	StoppedExternally: {
		"Container %s was stopped outside Mainstay, and starts again. To stop it for backups, give its claim the " +
			"annotation mainstay.dev/backup-stop",
		"Container %s was stopped outside Mainstay, and starts again. To stop it for backups, set " +
			"x-mainstay.backup.stop on its volume",
	},

	CPURequest:    {"requests.cpu", "cpus"},
	CPULimit:      {"limits.cpu", "cpus"},
	MemoryRequest: {"requests.memory", "mem_limit"},
	MemoryLimit:   {"limits.memory", "mem_limit"},
	ResourcesRequired: {
		"%s requires %s: set these on the container, or add a LimitRange with defaults to the namespace",
		"%s requires %s: add these to the service",
	},
	SizeViolation: {
		violation,
		"the volume counts as %[5]s, but %[2]s %[3]s: use a named volume with x-mainstay.size, " +
			"or change the LimitRange",
	},
	RequestViolation: {violation, "a Compose service reserves no %[5]s, but %[2]s %[3]s: remove that rule"},
	LimitViolation:   {violation, "%[1]s, but %[2]s %[3]s: set %[5]s accordingly, or change the LimitRange"},

	OldAgent:     {oldAgent, oldAgent},
	ProjectNode:  {projectNode, projectNode},
	NodeCordoned: {"node(s) were unschedulable", "node(s) are cordoned"},
	NodeTainted:  {"node(s) had untolerated taint(s)", "node(s) are drained or have another taint"},
	NodeAffinity: {
		"node(s) didn't match Pod's node affinity/selector",
		"node(s) didn't match deploy.placement.constraints, platform or the project's node",
	},
	PortConflict: {
		"node(s) didn't have free ports for the requested pod ports",
		"node(s) already use a port that the service publishes under ports",
	},
	AntiAffinity:         {"node(s) didn't match pod anti-affinity rules", maxReplicas},
	ExistingAntiAffinity: {"node(s) didn't satisfy existing pods anti-affinity rules", maxReplicas},
	VolumeNodeAffinity:   {"node(s) didn't match PersistentVolume's node affinity", "node(s) don't have its volumes"},
	NoVolumeToBind: {
		"node(s) didn't find available persistent volumes to bind",
		"node(s) can't provide a volume of its x-mainstay.class and size",
	},
	VolumeOnOtherNode: {
		"node(s) can't mount a ReadWriteOnce volume that is used on another node",
		"node(s) can't mount a volume that is used on another node",
	},
	VolumeInUse: {
		"node(s) can't mount a ReadWriteOnce volume until the Pod that last used it has stopped",
		"node(s) can't mount a volume until its last user has stopped",
	},
}
