package checkpoint

import "time"

// Eviction asks a worker to evict its Pod. The zero value is no request.
type Eviction struct {
	Reason  string        `json:"reason,omitempty"` // "" means Evicted
	Message string        `json:"message"`
	Grace   time.Duration `json:"grace,omitzero"`
	// DisruptedAt is when the Pod was evicted for node pressure. It is zero if the Pod exceeded a limit of its own.
	DisruptedAt time.Time `json:"pressure,omitzero"`
}

// Completion is what the checkpoint keeps of an instance that has exited and is not restarted. It takes the place of a
// container that a prune has removed, and holds no secret.
type Completion struct {
	Name     string    `json:"name"`
	Key      string    `json:"key"` // see containerInstance.key
	Attempt  int       `json:"attempt,omitempty"`
	ImageID  string    `json:"imageID,omitempty"`
	Digest   string    `json:"digest,omitempty"`
	Volumes  []string  `json:"volumes,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Started  time.Time `json:"started,omitzero"`
	Finished time.Time `json:"finished,omitzero"`

	ExitCode  int  `json:"exitCode,omitempty"`
	OOMKilled bool `json:"oomKilled,omitempty"`
	Retries   int  `json:"retries,omitempty"`
}
