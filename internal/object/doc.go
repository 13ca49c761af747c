// +k8s:deepcopy-gen=package

package object

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../hack/boilerplate.txt .
