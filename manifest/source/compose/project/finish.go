package project

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/transform"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/compose-spec/compose-go/v2/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// finish turns the merged document into the Project.
func (r *reader) finish(ctx context.Context) {
	if r.lacksEnvFile && r.draft == nil {
		return
	}
	profiles := r.profiles()
	disabled := r.disableServices(profiles)
	for _, service := range slices.Sorted(maps.Keys(r.unset)) {
		if _, isDisabled := disabled[service]; !isDisabled {
			r.addProblem(r.unset[service]...)
		}
	}
	for _, name := range r.root.get("services").names() {
		r.addEnvFiles(ctx, name, r.root.get("services", name))
	}
	r.spendOnText()
	if len(r.problems) > 0 && r.draft == nil || r.err != nil {
		return
	}
	if _, ok := r.try(r.root, r.decode); !ok {
		return
	}
	r.Profiles, r.DisabledServices, r.Tree = profiles, disabled, r.root.tree()
	r.setTexts()
	r.checkConsistency()
}

// spendOnText counts the text of the merged document. Services share what they inherit, but their objects will not.
func (r *reader) spendOnText() {
	r.root.walk(nil, func(_ Key, n *node) {
		text, _ := n.scalar.(string) // n.text would copy it
		size := len(text)
		for name := range n.fields {
			size += len(name)
		}
		r.spend(n.place, size/bytesPerValue)
	})
}

// profiles returns the profiles that are enabled.
func (r *reader) profiles() (profiles []string) {
	for name := range strings.SplitSeq(r.setting(consts.ComposeProfiles).text(), ",") {
		name = strings.TrimSpace(name)
		if name != "" {
			profiles = append(profiles, name)
		}
	}
	var known []string
	for _, service := range r.root.get("services").fieldsOrNil() {
		known = append(known, texts(service.get("profiles"))...)
	}
	slices.Sort(known)
	for i, n := range r.root.get(ExtensionKey, "profiles").list() {
		profiles = append(profiles, n.text())
		if n.text() != "*" && !slices.Contains(known, n.text()) {
			r.refuseReference(Key{ExtensionKey, "profiles"}.Child(i), n, "profile", n.text(), known)
		}
	}
	return profiles
}

func texts(list *node) (all []string) {
	for _, item := range list.list() {
		all = append(all, item.text())
	}
	return all
}

// disableServices removes the services of other profiles. It returns them with only their names and profiles, and
// with the name of the image that they would build, if any.
func (r *reader) disableServices(profiles []string) types.Services {
	disabled, services := types.Services{}, r.root.get("services").fieldsOrNil()
	for name, n := range services {
		service := types.ServiceConfig{Name: name, Profiles: texts(n.get("profiles"))}
		// A profile keeps `docker compose up` from starting a scheduled service, and says nothing about its schedule.
		isScheduled := n.get(ExtensionKey, "schedule").text() != ""
		isEnabled := r.choice.Enabled == composeview.ObjectName(r.Name)+"/"+name
		if isEnabled && !isScheduled {
			delete(n.get(ExtensionKey).fieldsOrNil(), "schedule")
			delete(n.get(ExtensionKey).fieldsOrNil(), "timezone")
		}
		if service.HasProfile(profiles) || isScheduled || isEnabled {
			continue
		}
		if n.get("build") != nil {
			service.Image = cmp.Or(n.get("image").text(), strings.ToLower(r.Name+"-"+name))
		}
		disabled[name] = service
		delete(services, name)
	}
	if len(services) == 0 && len(disabled) > 0 {
		r.note(object.CodeNoEffect, r.Place(Key{"services"}), "every service of this project has a profile that is "+
			"not enabled: list the profiles to run in x-mainstay.profiles")
	}
	return disabled
}

// decode is the step that sets r.Project.Project.
func (r *reader) decode(raw map[string]any) (_ map[string]any, err error) {
	services, _ := raw["services"].(map[string]any)
	for _, service := range services { // see setTexts
		delete(service.(map[string]any), "environment")
		delete(service.(map[string]any), "labels")
		dependencies, _ := service.(map[string]any)["depends_on"].(map[string]any)
		for name, written := range dependencies {
			dependency := map[string]any{"condition": types.ServiceConditionStarted, "required": true}
			maps.Copy(dependency, written.(map[string]any))
			dependencies[name] = dependency
		}
	}
	delete(raw, "version")
	if raw, err = transform.SetDefaultValues(raw); err == nil {
		err = validation.Validate(raw)
	}
	if err != nil {
		return nil, err
	}
	raw = loader.OmitEmpty(raw)
	raw["name"] = r.Name
	if raw, err = loader.Normalize(raw, nil); err != nil {
		return nil, err
	}
	options := &loader.Options{Profiles: []string{"*"}, SkipConsistencyCheck: true}
	options.SkipResolveEnvironment, options.SkipResolveLabels = true, true // they would read the host's files
	options.SetProjectName(r.Name, true)
	decoded, err := loader.ModelToProject(raw, options, types.ConfigDetails{})
	if err == nil {
		r.Project.Project = decoded
	}
	return raw, err
}

// setTexts sets environments and labels, of which compose-go would take names with x- for extensions. It also sets the
// content of the secrets and configs that come from variables.
func (r *reader) setTexts() {
	for name, service := range r.Services {
		service.Environment = types.MappingWithEquals{}
		for variable, n := range r.root.get("services", name, "environment").fieldsOrNil() {
			service.Environment[variable] = new(n.text())
		}
		for label, n := range r.root.get("services", name, "labels").fieldsOrNil() {
			service.Labels = service.Labels.Add(label, n.text())
		}
		r.Services[name] = service
		r.setBuildSecrets(name)
		for _, use := range service.Secrets {
			if secret := r.Secrets[use.Source]; secret.Environment != "" {
				secret.Content = r.content(Key{"secrets", use.Source, "environment"})
				r.Secrets[use.Source] = secret
			}
		}
		for _, use := range service.Configs {
			if config := r.Configs[use.Source]; config.Environment != "" {
				config.Content = r.content(Key{"configs", use.Source, "environment"})
				r.Configs[use.Source] = config
			}
		}
	}
}

// content returns the value of the variable that a key names.
func (r *reader) content(key Key) string {
	n := r.root.get(key...)
	v, ok := envFile{outer: r.variables, into: r.included}.lookup(n.text())
	r.draft.addUse(Use{Name: n.text(), IsRequired: true})
	if !ok {
		name, file := shown(n, n.text()), r.placeForVariables(cmp.Or(r.choice.EnvFile, DotEnv))
		problem := problemAt(object.CodeUndeclaredReference, key, n, "variable %s is not set: set it in %s", name, file)
		problem.Subject = "variable " + name
		r.addProblem(problem)
		return ""
	}
	r.addProblem(v.unset...)
	n.variables = appendNew(n.variables, v.places)
	r.root.get(key[:2]...).fields["content"] = &node{place: n.place, variables: v.places, isImplied: true}
	return v.value
}
