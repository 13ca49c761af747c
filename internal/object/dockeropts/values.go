package dockeropts

// Values of ContainerOptions.Restart.
const (
	RestartNo        = "no"
	RestartOnFailure = "on-failure"
)

// Ulimit is a limit on a container's processes. -1 is unlimited.
type Ulimit struct {
	Soft int64 `json:"soft"`
	Hard int64 `json:"hard"`
}

// Device is a device of the host in a container.
type Device struct {
	Host        string `json:"host"`                  // an absolute path, or a CDI name such as vendor.com/class=name
	Path        string `json:"path,omitempty"`        // in the container; by default as on the host
	Permissions string `json:"permissions,omitempty"` // letters of "rwm"; by default all
}

// DeviceRequest asks the engine for devices such as GPUs, as `docker run --gpus` does. Containers share them, whereas
// nvidia.com/gpu reserves a GPU for one container.
type DeviceRequest struct {
	Driver       string            `json:"driver,omitempty"`
	Count        int               `json:"count,omitempty"` // without Count and IDs, all devices
	IDs          []string          `json:"ids,omitempty"`
	Capabilities []string          `json:"capabilities,omitempty"` // by default "gpu"
	Options      map[string]string `json:"options,omitempty"`
}

// HealthCheck overrides the timing of a health check. A zero field keeps the image's value, or else Docker's default.
type HealthCheck struct {
	IntervalSeconds      int32 `json:"intervalSeconds,omitempty"`
	TimeoutSeconds       int32 `json:"timeoutSeconds,omitempty"`
	Retries              int32 `json:"retries,omitempty"`
	StartPeriodSeconds   int32 `json:"startPeriodSeconds,omitempty"`
	StartIntervalSeconds int32 `json:"startIntervalSeconds,omitempty"`
}
