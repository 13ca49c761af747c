package flux

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type releaseSpec struct {
	CommonSpec
	Chart *struct {
		Metadata unused    `json:"metadata"`
		Spec     chartSpec `json:"spec"`
	} `json:"chart"`
	ChartRef      *reference        `json:"chartRef"`
	ReleaseName   string            `json:"releaseName"`
	Values        *yamltree.Value   `json:"values"`
	ValuesFrom    []valuesReference `json:"valuesFrom"`
	PostRenderers []struct {
		Kustomize Patches `json:"kustomize"`
	} `json:"postRenderers"`
	PostRenderStrategy string `json:"postRenderStrategy"`
	Install            struct {
		Action
		CreateNamespace bool `json:"createNamespace"`
		SkipCRDs        bool `json:"skipCRDs"`
		Replace         bool `json:"replace"`
	} `json:"install"`
	Upgrade struct {
		Action
		Force                   bool   `json:"force"`
		PreserveValues          bool   `json:"preserveValues"`
		CleanupOnFail           bool   `json:"cleanupOnFail"`
		ChartNameChangeStrategy unused `json:"chartNameChangeStrategy"`
	} `json:"upgrade"`
	Test             unused `json:"test"`
	Rollback         unused `json:"rollback"`
	Uninstall        unused `json:"uninstall"`
	DriftDetection   unused `json:"driftDetection"`
	StorageNamespace unused `json:"storageNamespace"`
	MaxHistory       unused `json:"maxHistory"`
	PersistentClient unused `json:"persistentClient"`
	WaitStrategy     unused `json:"waitStrategy"`
}

// Action holds the fields that install and upgrade share. It is exported only for reflection.
type Action struct {
	CRDs                     string `json:"crds"`
	DisableHooks             bool   `json:"disableHooks"`
	DisableSchemaValidation  bool   `json:"disableSchemaValidation"`
	DisableOpenAPIValidation bool   `json:"disableOpenAPIValidation"`
	DisableTakeOwnership     bool   `json:"disableTakeOwnership"`
	DisableWait              bool   `json:"disableWait"`
	DisableWaitForJobs       bool   `json:"disableWaitForJobs"`
	ServerSideApply          unused `json:"serverSideApply"`
	Timeout                  unused `json:"timeout"`
	Strategy                 unused `json:"strategy"`
	Remediation              unused `json:"remediation"`
}

func (e *expansion) helmRelease(ctx context.Context) buildFunc {
	var spec releaseSpec
	o := e.app.Object
	r := e.read(o, &spec)
	e.common(r, spec.CommonSpec)
	checkActions(r, spec)
	release := helm.Release{
		Name:       releaseName(o.Name, spec),
		Namespace:  cmp.Or(spec.TargetNamespace, o.Namespace),
		At:         o.Locate(o.Value.Position),
		SkipCRDs:   spec.Install.CRDs == "Skip" || spec.Install.CRDs == "" && spec.Install.SkipCRDs,
		SkipHooks:  spec.Install.DisableHooks && spec.Upgrade.DisableHooks,
		SkipSchema: spec.Install.DisableSchemaValidation || spec.Upgrade.DisableSchemaValidation,
	}
	release.DisabledHooks = disabledHooks(spec)
	release.Triggers = o.UpgradeRequests()
	if v := o.Value.Get("spec").Get("postRenderers"); v != nil {
		release.Triggers += string(v.AppendJSON(nil))
	}
	e.app.TargetNamespace, e.app.CreateNamespace = release.Namespace, spec.Install.CreateNamespace
	e.app.NoWait = spec.Install.DisableWait || spec.Upgrade.DisableWait
	c := e.chartOf(ctx, r, spec)
	e.app.Artifacts = []source.Artifact{c.origin}
	e.addValues(r, &release, spec)
	return func(ctx context.Context) (source.Unit, error) {
		release := release
		release.Request, release.Found = e.dependencyRequest, e.app.Found
		if err := c.load(ctx, &release); err != nil {
			return nil, err
		}
		unit, err := e.Helm.Unit(ctx, e.scope, release)
		for i := 0; err == nil && i < len(spec.PostRenderers); i++ {
			if field := fmt.Sprintf("spec.postRenderers[%d].kustomize", i); r.IsSet(field) {
				v, _, _ := o.Value.Lookup(field)
				overlay := kustomize.Overlay{At: o.Place(field), Fields: o.With(kustomizationFields(v)), Input: unit}
				unit, err = e.Kustomize.Overlay(ctx, e.scope, overlay)
			}
		}
		if err != nil {
			return nil, err
		}
		return spec.CommonMetadata.apply(unit), nil
	}
}

func disabledHooks(spec releaseSpec) release.Event {
	switch {
	case spec.Install.DisableHooks:
		return release.Install
	case spec.Upgrade.DisableHooks:
		return release.Upgrade
	}
	return ""
}

// releaseName returns the name that Flux gives a release. Claims are named after it, so it must be exactly that.
func releaseName(name string, spec releaseSpec) string {
	if spec.TargetNamespace != "" {
		name = spec.TargetNamespace + "-" + name
	}
	name = cmp.Or(spec.ReleaseName, name)
	const maxLength, kept = 53, 40
	if len(name) <= maxLength {
		return name
	}
	return fmt.Sprintf("%s-%x", name[:kept], sha256.Sum256([]byte(name)))[:maxLength]
}

// checkActions reports the settings of Helm's actions that have no counterpart.
func checkActions(r *source.Report, spec releaseSpec) {
	r.Unsupported("the values would depend on earlier commits: write them all into the HelmRelease",
		"spec.upgrade.preserveValues")
	r.NoEffect("Mainstay retries by itself, and rolls back whole commits if "+source.ClusterFile+" asks for that",
		"spec.install.remediation", "spec.upgrade.remediation", "spec.install.strategy", "spec.upgrade.strategy",
		"spec.rollback")
	r.NoEffect(neverForces, "spec.upgrade.force")
	r.NoEffect("a chart's tests are not run", "spec.test.enable")
	r.NoEffect(noDrift, "spec.driftDetection.ignore")
	r.NoEffect("objects are always validated",
		"spec.install.disableOpenAPIValidation", "spec.upgrade.disableOpenAPIValidation")
	r.NoEffect(waitsForWorkloads, "spec.install.disableWaitForJobs", "spec.upgrade.disableWaitForJobs")
	const installs = "has no effect: every commit renders the chart as spec.install says"
	if spec.Upgrade.CRDs != "" && (spec.Upgrade.CRDs == "Skip") != (spec.Install.CRDs == "Skip") {
		r.Note(object.CodeNoEffect, "spec.upgrade.crds", installs)
	}
	if !slices.Contains([]string{"", "Skip", "Create", "CreateReplace"}, spec.Install.CRDs) {
		r.Addf(object.CodeInvalidValue, "spec.install.crds", "must be Skip, Create or CreateReplace")
	}
	if spec.PostRenderStrategy != "combined" && len(spec.PostRenderers) > 0 {
		r.NoEffect("post-renderers get hooks together with the other objects", "spec.postRenderStrategy")
	}
}
