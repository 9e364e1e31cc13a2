package deploy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/imagebuild"
)

// renderer turns a project's files into the version to deploy. That includes building its images, but changes nothing in the cluster.
type renderer struct {
	*Deployed
	files   *Project
	builder *imagebuild.Builder
	// builtAs returns the built image to which a reference leads.
	builtAs func(image string) (imagebuild.Result, bool)
	version *version
}

func (r *renderer) render(ctx context.Context) error {
	switch {
	case r.files.compose != nil:
		return r.renderCompose(ctx)
	case r.Update || len(r.Services) > 0:
		return errors.New("this directory has no Compose file: for manifests, change the files and run holt deploy")
	}
	return r.renderManifests(ctx)
}

func (r *renderer) renderManifests(ctx context.Context) error {
	objects := r.files.manifests
	if err := r.setNamespaces(ctx, objects); err != nil {
		return err
	}
	// The record may be in any namespace that the files use, so that adding a namespace does not start a new project.
	namespaces := namespacesOf(objects)
	if r.files.namespace != "" {
		namespaces = []string{r.files.namespace}
	} else if len(namespaces) == 0 || slices.Contains(namespaces, r.Namespace) {
		namespaces = slices.Insert(namespaces, 0, r.Namespace)
	}
	if err := r.openRecord(ctx, namespaces...); err != nil {
		return err
	}
	r.version.stages = [][]object{withConfiguration(objects, r.state(), r.record)}
	return r.pinImages(ctx, objects)
}

// openRecord finds the project in the cluster, and has it remember the present files.
func (r *renderer) openRecord(ctx context.Context, namespaces ...string) (err error) {
	if r.record, err = r.findRecord(ctx, r.name, namespaces...); err != nil {
		return err
	}
	if err := r.files.follow(r.record.sources); err != nil {
		return err
	}
	r.record.sources = r.files.sources
	return r.open(ctx)
}

func (r *renderer) renderCompose(ctx context.Context) (err error) {
	if err := r.openRecord(ctx, r.files.namespace); err != nil {
		return err
	}
	if err := r.view.Load(ctx, composeKinds, []string{r.files.namespace}, partOfLabel+"="+r.record.id()); err != nil {
		return err
	}
	live := r.state()
	if err := live.forbidden[apply.Secret]; err != nil {
		return explainForbidden(err)
	}
	r.files.compose.Origin = r.record.origin
	// With the key of the last deploy, unchanged Secrets keep their names.
	r.files.compose.Key = []byte(rand.Text())
	if stored := live.objects[key{apply.Secret, r.files.namespace, compose.KeySecret}]; stored != nil {
		r.files.compose.Key = dataOf(stored)[compose.KeyField]
	}
	v := r.version
	if v.selection, err = selectServices(r.files.compose, r.Services, live); err != nil {
		return err
	}
	r.builder.IsSelected = v.selection.has
	if err := runSteps(ctx, r.builder.Build, r.inspectImages, r.translate); err != nil {
		return err
	}
	v.lacksRules = r.hasRules != nil && !*r.hasRules
	if !r.Update {
		v.reruns = r.Services
	}
	v.releaseSecrets, err = r.convertReleases(v.files, live)
	return err
}

// translate fills in the objects of a Compose project, once its images are known.
func (r *renderer) translate(ctx context.Context) error {
	pinned := maps.Clone(r.record.pins)
	for service, built := range r.builder.Results() {
		pinned[service] = built.Pinned
	}
	stages, err := r.files.stages(pinned)
	if err != nil {
		return err
	}
	r.version.setCompose(r.files.compose, stages)
	if err := r.setNamespaces(ctx, r.version.objects()); err != nil {
		return err
	}
	return r.pinImages(ctx, r.version.objects())
}

func (r *renderer) setNamespaces(ctx context.Context, objects []object) error {
	chosen := r.files.namespace
	if err := r.cluster.SetNamespaces(ctx, objects, cmp.Or(chosen, r.Namespace)); err != nil {
		return err
	}
	seen := map[key]bool{}
	for _, u := range objects {
		k := keyOf(u)
		if seen[k] {
			return fmt.Errorf("the files define %s twice: remove one of them", k)
		}
		seen[k] = true
		if chosen != "" && k.namespace != "" && k.namespace != chosen {
			return fmt.Errorf("the namespace of %s differs from --namespace: omit the flag to use the namespace in the file", k)
		}
	}
	return nil
}

// setCompose gives a version the selected part of a Compose project's stages.
func (v *version) setCompose(files *compose.Project, stages [][]object) {
	v.isCompose = true
	v.files = files
	v.stages = stages
	v.claims = map[string][]key{}
	for _, u := range v.objects() {
		if isWorkload(u) {
			v.claims[serviceName(u)] = mountedClaims(u)
		}
	}
	v.selection.filter(files, stages)
}
