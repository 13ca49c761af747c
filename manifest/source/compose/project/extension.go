package project

import "encoding/json"

// ExtensionKey is the key of Mainstay's own settings, in a project and in a service.
const ExtensionKey = "x-mainstay"

// Settings are the x-mainstay of a project.
type Settings struct {
	// Adopt uses the volumes that Compose has created, in place.
	Adopt bool `json:"adopt,omitempty"`
	// Node is the node that runs all services.
	Node string `json:"node,omitempty"`
	// Directory is the project's directory on that node. Relative paths that Git does not have are mounted from there.
	Directory string `json:"directory,omitempty"`

	// Profiles are enabled, like those of COMPOSE_PROFILES.
	Profiles []string `json:"profiles,omitempty"`
	// EnvFile lists files with variables for interpolation. They take precedence over .env.
	EnvFile []string `json:"env_file,omitempty"`
}

// ServiceSettings are the x-mainstay of a service.
type ServiceSettings struct {
	// Host lists the host names under which the routers serve the service.
	Host Hosts `json:"host,omitempty"`
	// Port is the container's port for Host. It may be omitted if the service lists only one.
	Port int `json:"port,omitempty"`

	// Schedule is a cron expression. The service then runs only at those times.
	Schedule string `json:"schedule,omitempty"`
	// Timezone is that of Schedule, such as Europe/Berlin. The default is UTC.
	Timezone string `json:"timezone,omitempty"`
	// RestartedAt restarts the service when it changes. `mainstay restart` sets it.
	RestartedAt string `json:"restarted_at,omitempty"`
}

// Hosts is a list of host names. A single one may be written without the list.
type Hosts []string

// UnmarshalJSON implements json.Unmarshaler.
func (h *Hosts) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		text = []byte("[" + string(text) + "]")
	}
	return json.Unmarshal(text, (*[]string)(h))
}

// Settings returns the project's x-mainstay. Reading the project has validated it.
func (p *Project) Settings() Settings { return decodeExtension[Settings](p.Extensions) }

// ServiceSettings returns the x-mainstay of a service.
func (p *Project) ServiceSettings(service string) ServiceSettings {
	return decodeExtension[ServiceSettings](p.Services[service].Extensions)
}

func decodeExtension[T any](extensions map[string]any) (settings T) {
	text, _ := json.Marshal(extensions[ExtensionKey])
	_ = json.Unmarshal(text, &settings)
	return settings
}
