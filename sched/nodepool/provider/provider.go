// Package provider creates and deletes the machines of node pools. It never decides which. Program does the work by
// running the program that --node-provider names: docs/reference/node-providers.md has the protocol. The package
// imports only the standard library, so that providers can use its types. Start at Provider.
package provider

import (
	"context"
	"time"
)

// Provider manages machines. Every call may be repeated, and calls may be concurrent. A call that fails may still have
// taken effect: only List says what exists.
type Provider interface {
	// Create starts a machine that joins the cluster, without waiting for it to boot. If the cluster already has a
	// machine of that name, Create changes nothing and succeeds.
	Create(ctx context.Context, req CreateRequest) error
	// Delete deletes a machine. It succeeds if the cluster has none of that name, and never deletes a machine that
	// lacks the cluster's mark.
	Delete(ctx context.Context, req DeleteRequest) error
	// List returns all machines with the cluster's mark, in any state, or an error. It never returns only some.
	List(ctx context.Context, req ListRequest) ([]Machine, error)
}

// CreateRequest describes a machine to create. The provider marks the machine with Cluster and Pool.
type CreateRequest struct {
	Cluster string `json:"cluster"` // the name of the Cluster, which survives a rebuild
	Pool    string `json:"pool"`
	Name    string `json:"name"` // of the machine and of its node: a DNS label that is never reused
	// Parameters are the pool's settings for the provider, such as a machine type. They come from Git.
	Parameters map[string]string `json:"parameters,omitempty"`
	Servers    []string          `json:"servers"` // host:port, for the agent's --server
	Token      string            `json:"token"`   // secret: admits one agent, under Name
}

// DeleteRequest names a machine to delete.
type DeleteRequest struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
}

// ListRequest names the cluster whose machines are listed.
type ListRequest struct {
	Cluster string `json:"cluster"`
}

// Machine is a machine that a provider has created.
type Machine struct {
	Cluster string    `json:"cluster"`
	Pool    string    `json:"pool"`
	Name    string    `json:"name"`
	Created time.Time `json:"created"` // by the provider's clock; never zero
}
