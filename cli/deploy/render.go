package deploy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/imagebuild"
)

// renderer turns a project's files into the version to deploy. That includes building its images, but changes nothing in the cluster.
type renderer struct {
	Options
	deployed *Deployed
	files    *Project
	builder  *imagebuild.Builder
	// builtAs returns the built image to which a reference leads.
	builtAs func(image string) (imagebuild.Result, bool)
	version version
	// plannedVolumes has the VOLUMEs that were found in the image of each Compose workload.
	plannedVolumes map[string][]string
	// releaseSecrets have the values that convertReleases has taken out of the saved releases.
	releaseSecrets []object
}

func (r *renderer) render(ctx context.Context) (*version, error) {
	if r.files.compose == nil && (r.Update || len(r.Services) > 0) {
		return nil, errors.New("this directory has no Compose file: for manifests, change the files and run holt deploy")
	}
	steps := r.renderManifests
	if r.files.compose != nil {
		steps = r.renderCompose
	}
	if err := steps(ctx); err != nil {
		return nil, err
	}
	r.version.isNamed = r.files.source.Name != ""
	return &r.version, nil
}

func (r *renderer) renderManifests(ctx context.Context) error {
	d := r.deployed
	objects := r.files.manifests
	if err := r.setNamespaces(ctx, objects); err != nil {
		return err
	}
	// The record may be in any namespace that the files use, so that adding a namespace does not start a new project.
	used := sets.New[string]()
	for _, u := range objects {
		used.Insert(u.GetNamespace())
	}
	namespaces := sets.List(used.Delete(""))
	if r.files.namespace != "" {
		namespaces = []string{r.files.namespace}
	} else if len(namespaces) == 0 || used.Has(r.Namespace) {
		namespaces = slices.Insert(namespaces, 0, r.Namespace)
	}
	if err := r.openRecord(ctx, namespaces...); err != nil {
		return err
	}
	r.version.stages = [][]object{withConfiguration(objects, d.state(), d.record)}
	return r.pinImages(ctx, objects)
}

// openRecord finds the project in the cluster, and has it remember the present files.
func (r *renderer) openRecord(ctx context.Context, namespaces ...string) (err error) {
	d := r.deployed
	d.record = r.files.record
	if d.record == nil || d.record.name != newRecord("", d.name).name || !slices.Equal(namespaces, []string{d.record.namespace}) {
		if d.record, err = d.findRecord(ctx, d.name, namespaces...); err != nil {
			return err
		}
	}
	if err := r.files.follow(d.record.sources); err != nil {
		return err
	}
	d.record.sources = r.files.sources
	return d.open(ctx)
}

func (r *renderer) renderCompose(ctx context.Context) (err error) {
	d := r.deployed
	if err := r.openRecord(ctx, r.files.namespace); err != nil {
		return err
	}
	if err := d.view.Load(ctx, composeKinds, []string{r.files.namespace}, partOfLabel+"="+d.record.id()); err != nil {
		return err
	}
	live := d.state()
	if err := live.forbidden[secretKind]; err != nil {
		return explainForbidden(err)
	}
	// With the key of the last deploy, unchanged Secrets keep their names.
	r.files.compose.Key = []byte(rand.Text())
	if stored := live.objects[key{secretKind, r.files.namespace, compose.KeySecret}]; stored != nil {
		r.files.compose.Key = dataOf(stored)[compose.KeyField]
	}
	v := &r.version
	if v.selection, err = selectServices(r.files.compose, r.Services, live); err != nil {
		return err
	}
	r.builder.IsSelected = v.selection.has
	if err := runSteps(ctx, r.builder.Build, r.inspectImages, r.translate); err != nil {
		return err
	}
	v.lacksRules = d.hasRules != nil && !*d.hasRules
	if !r.Update {
		v.reruns = r.Services
	}
	r.releaseSecrets, err = d.convertReleases(v.files, live)
	return err
}

// translate fills in the objects of a Compose project, once its images are known.
func (r *renderer) translate(ctx context.Context) error {
	pinned := maps.Clone(r.deployed.record.pins)
	for service, built := range r.builder.Results() {
		pinned[service] = built.Pinned
	}
	stages, err := r.files.stages(pinned)
	if err != nil {
		return err
	}
	v := composeVersion(r.files.compose, stages, r.version.selection)
	r.version = v
	if err := r.setNamespaces(ctx, v.objects()); err != nil {
		return err
	}
	return r.pinImages(ctx, v.objects())
}

func (r *renderer) setNamespaces(ctx context.Context, objects []object) error {
	chosen := r.files.namespace
	if err := r.deployed.cluster.SetNamespaces(ctx, objects, cmp.Or(chosen, r.Namespace)); err != nil {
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

// composeVersion returns the selected part of a Compose project's stages.
func composeVersion(files *compose.Project, stages [][]object, selected selection) version {
	v := version{stages: stages, isCompose: true, files: files, selection: selected, claims: map[string][]key{}}
	for _, u := range v.objects() {
		if isWorkload(u) {
			v.claims[serviceName(u)] = mountedClaims(u)
		}
	}
	selected.filter(files, stages)
	return v
}
