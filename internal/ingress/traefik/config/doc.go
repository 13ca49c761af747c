// Package config holds the supported part of Traefik's middleware settings, with Traefik's own field names. It has only
// types, so that stored objects can use them. Package traefik interprets them.
// +k8s:deepcopy-gen=package
package config

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../../hack/boilerplate.txt .
