package imagebuild

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/engine"
	"github.com/holt-project/holt/cli/push"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// build is an image that the deploy builds.
type build struct {
	compose.Build
	text     string // of the Dockerfile
	platform string
	// bases are the other builds whose images the Dockerfile uses, and replacedImages has their names in the engine.
	bases          []*build
	replacedImages map[engine.ImageUse]string
	// mixedPlatforms is set if the nodes have different platforms, so the image runs on only some of them.
	mixedPlatforms bool
	// pinned is the image reference that goes into the pod templates.
	pinned string
	image  *push.Image // nil if the image of the last deploy is reused
}

// Builder builds the images of one deploy. Call Close when it is done.
type Builder struct {
	Project *compose.Project
	Pusher  *push.Pusher
	// Engine is docker, podman or buildah. Empty means the first that works.
	Engine string
	// DryRun builds nothing, and uses the images of the last deploy.
	DryRun bool
	// IsSelected reports whether the deploy covers a service.
	IsSelected func(service string) bool
	// Allow is as in compose.Options.
	Allow func(requests []string) error
	// Say prints a line, and Progress gets the engine's output.
	Say      func(format string, args ...any)
	Progress io.Writer

	builds []*build
}

// Result is an image that a Builder has built, or has taken from the last deploy.
type Result struct {
	// Pinned is the reference that goes into the pod templates. It has no digest if the image has never been pushed.
	Pinned string
	// Architecture is that of the only nodes that can run the image. It is empty if all nodes can.
	Architecture string
	// Settings is nil unless the image has just been built.
	Settings *holtapi.ImageSettings
}

// Name returns the name that a built image has, both in the engine and in the cluster.
func Name(p *compose.Project, b compose.Build) images.Reference {
	return images.Reference{Namespace: p.Namespace, Name: b.Name, Tag: "latest"}
}

// Build builds the images that the selected services need.
func (r *Builder) Build(ctx context.Context) error {
	if err := r.choosePlatforms(ctx); err != nil {
		return err
	}
	if err := r.linkBuilds(); err != nil {
		return err
	}
	return r.buildImages(ctx)
}

// Results returns the image of each service that has a build.
func (r *Builder) Results() map[string]Result {
	all := map[string]Result{}
	for _, b := range r.builds {
		all[b.Service] = b.result()
	}
	return all
}

// ResultFor returns the built image to which a reference leads, with or without its digest.
func (r *Builder) ResultFor(image string) (Result, bool) {
	b := r.buildProducing(image)
	at := slices.IndexFunc(r.builds, func(b *build) bool { return b.pinned == image })
	if at >= 0 {
		b = r.builds[at]
	}
	if b == nil {
		return Result{}, false
	}
	return b.result(), true
}

func (b *build) result() Result {
	result := Result{Pinned: b.pinned}
	if b.mixedPlatforms {
		result.Architecture = architecture(b.platform)
	}
	if b.image != nil {
		result.Settings = new(b.image.Settings())
	}
	return result
}

// choosePlatforms gives each build one platform. The choice does not depend on this machine, so everyone who deploys
// the project gets the same one.
func (r *Builder) choosePlatforms(ctx context.Context) error {
	if len(r.Project.Builds) == 0 {
		return nil
	}
	nodes, err := r.Pusher.Platforms(ctx)
	if err != nil {
		return err
	}
	if len(nodes) == 0 {
		return errors.New("the cluster has no node to build for: add a node with holt install")
	}
	for _, b := range r.Project.Builds {
		platform := choosePlatform(b.Platforms, nodes)
		if platform == "" {
			return fmt.Errorf("the service %s specifies the platform %q, but the nodes run %q: correct or remove its platform", b.Service, b.Platforms, nodes)
		}
		r.builds = append(r.builds, &build{Build: b, platform: platform, mixedPlatforms: len(nodes) > 1})
	}
	return nil
}

func choosePlatform(requested, nodes []string) string {
	if len(requested) == 0 {
		return slices.Min(nodes)
	}
	for _, platform := range requested {
		if slices.ContainsFunc(nodes, func(node string) bool { return architecture(node) == architecture(platform) }) {
			return platform
		}
	}
	return ""
}

func architecture(platform string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(platform, "linux/"), "/")
	return name
}

func (r *Builder) buildImages(ctx context.Context) error {
	needed := r.neededBuilds()
	if err := r.assumeImages(ctx, needed); err != nil || len(needed) == 0 {
		return err
	}
	e, err := engine.Find(ctx, r.Engine)
	if err != nil {
		return err
	}
	if err := r.confirmMounts(ctx, e); err != nil {
		return err
	}
	for _, b := range needed {
		name := Name(r.Project, b.Build)
		r.Say("Building %s for %s with %s", b.Service, b.platform, e.Name)
		if err := r.buildImage(ctx, e, b, name); err != nil {
			return fmt.Errorf("cannot build the image of the service %s, so nothing was changed: %w", b.Service, err)
		}
		name.Tag = ""
		name.Digest = b.image.Digest()
		b.pinned = name.String()
	}
	return nil
}

// confirmMounts asks for consent if the engine may let a Dockerfile's mounts reach outside the project. Checking the mounts
// themselves would not do, because a link in a stage or an image can lead outside too.
func (r *Builder) confirmMounts(ctx context.Context, e engine.Engine) error {
	var requests []string
	for _, b := range r.builds {
		if e.MountsMayEscape(ctx, b.text) {
			requests = append(requests, fmt.Sprintf("the Dockerfile of %s has a RUN --mount, which can reach any of your files "+
				"unless %s is based on Buildah %s or later", b.Service, e.Name, engine.ConfinedMountsSince))
		}
	}
	if len(requests) == 0 {
		return nil
	}
	return r.Allow(requests)
}

// buildImage builds one image under the given name, and opens it as b.image. Close closes the image.
//
// The name may still belong to an older image, or another deploy may take it, so the image is read through a second tag that
// only this build has. The name remains, which keeps the image and its layers in the engine's cache.
func (r *Builder) buildImage(ctx context.Context, e engine.Engine, b *build, name images.Reference) error {
	unique := name
	unique.Tag = "build-" + strings.ToLower(rand.Text())
	tag := unique.String()
	built := false
	defer func() {
		// A failed build has usually set no tag, so only an error after a successful one is worth a warning.
		if err := e.RemoveTag(ctx, tag); err != nil && built {
			r.Say("Warning: cannot remove a temporary tag: %v. To remove it, run: %s rmi %s", err, e.Name, tag)
		}
	}()
	err := e.Build(ctx, engine.Build{
		Tags:       []string{name.String(), tag},
		CacheFrom:  b.CacheFrom,
		CacheTo:    b.CacheTo,
		Platform:   b.platform,
		Context:    b.Context,
		Dockerfile: b.Dockerfile,
		Text:       b.text,
		Target:     b.Target,
		Args:       b.Args,
		Labels:     b.Labels,
		Flags:      b.Flags,
		Env:        b.Env,

		ReplacedImages: b.replacedImages,
	}, r.Progress)
	if err != nil {
		if architecture(b.platform) != runtime.GOARCH {
			return fmt.Errorf(`%w; "exec format error" means that the engine needs QEMU for %s`, err, b.platform)
		}
		return err
	}
	built = true
	b.image, err = push.Open(ctx, push.Source{Engine: e, Name: tag})
	return err
}

// assumeImages reuses the images of the last deploy for the builds that are not needed.
func (r *Builder) assumeImages(ctx context.Context, needed []*build) error {
	for _, b := range r.builds {
		if slices.Contains(needed, b) {
			continue
		}
		name := Name(r.Project, b.Build)
		// An image that was never pushed keeps its tag.
		if digest, err := r.Pusher.Resolve(ctx, name); err == nil {
			name.Tag = ""
			name.Digest = digest
		} else if !errors.Is(err, push.ErrNotFound) {
			return err
		}
		b.pinned = name.String()
		if r.DryRun && r.IsSelected(b.Service) {
			r.Say("Note: a dry run does not build %s, so the plan does not show changes to its code.", b.Service)
		}
	}
	return nil
}

// Push uploads the layers that the cluster lacks.
func (r *Builder) Push(ctx context.Context) error {
	for _, b := range r.builds {
		if b.image == nil {
			continue
		}
		result, err := r.Pusher.Push(ctx, b.image, Name(r.Project, b.Build))
		if err != nil {
			return err
		}
		r.Say("Pushed %s: sent %d of %d layers, %.1f MiB", b.Service, result.SentLayers, result.Layers, float64(result.SentBytes)/(1<<20))
	}
	return nil
}

// Close removes the temporary files of the built images.
func (r *Builder) Close() {
	for _, b := range r.builds {
		if b.image != nil {
			b.image.Close()
		}
	}
}

// neededBuilds returns the builds of the selected services and of their base images, each after its bases.
func (r *Builder) neededBuilds() []*build {
	if r.DryRun || len(r.builds) == 0 {
		return nil
	}
	needed := sets.New[string]()
	for _, s := range r.Project.Services() {
		if r.IsSelected(s.Name) {
			needed.Insert(s.Builders...)
		}
	}
	for _, b := range slices.Backward(r.builds) {
		for _, base := range b.bases {
			if needed.Has(b.Service) {
				needed.Insert(base.Service)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(r.builds), func(b *build) bool { return !needed.Has(b.Service) })
}
