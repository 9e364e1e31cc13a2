package imagebuild

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/engine"
)

// linkBuilds reads the Dockerfiles. If one uses the image of another service, it moves that service's build to an earlier place,
// and points the builder to its result. Otherwise the builder would take whatever old image has that name in the engine.
func (r *Builder) linkBuilds() error {
	if r.DryRun { // it has no consent to read the Dockerfiles
		return nil
	}
	for _, b := range r.builds {
		if err := b.readDockerfile(); err != nil {
			return err
		}
		if err := r.findBases(b); err != nil {
			return err
		}
	}
	var ordered []*build
	remaining := r.builds
	isUnbuilt := func(b *build) bool { return !slices.Contains(ordered, b) }
	for len(remaining) > 0 {
		next := slices.IndexFunc(remaining, func(b *build) bool { return !slices.ContainsFunc(b.bases, isUnbuilt) })
		if next < 0 {
			return fmt.Errorf("cannot build the service %s, because the Dockerfiles use each other's images in a cycle: "+
				"change a Dockerfile, or rename an image", remaining[0].Service)
		}
		ordered = append(ordered, remaining[next])
		remaining = slices.Delete(remaining, next, next+1)
	}
	r.builds = ordered
	return nil
}

// readDockerfile fills b.text.
func (b *build) readDockerfile() error {
	if b.Dockerfile == "" {
		b.text = b.Inline
		return nil
	}
	content, err := os.ReadFile(b.Dockerfile)
	if err != nil {
		return fmt.Errorf("cannot read the Dockerfile of the service %s: %w", b.Service, err)
	}
	b.text = string(content)
	return nil
}

// produces reports whether image is a name of a build's result: one from the Compose file, or Holt's own.
func (r *Builder) produces(b *build, image string) bool {
	return b.Images.Contains(image) || compose.SameImage(Name(r.Project, b.Build).String(), image)
}

// buildProducing returns the first build that produces an image, or nil.
func (r *Builder) buildProducing(image string) *build {
	for _, b := range r.builds {
		if r.produces(b, image) {
			return b
		}
	}
	return nil
}

// findBases fills b.bases and b.replacedImages.
func (r *Builder) findBases(b *build) error {
	b.replacedImages = map[engine.ImageUse]string{}
	var replacedFlags []string
	for _, use := range engine.ImagesUsed(b.text, b.Args) {
		image, flag := b.imageBehind(use)
		if image == "" || r.produces(b, image) {
			continue
		}
		base := r.buildProducing(image)
		if base == nil {
			r.warnOfInactiveBase(b, image)
			continue
		}
		if use.IsAlsoStage {
			return fmt.Errorf("in the Dockerfile of %s, %s is both a stage and the image of the service %s: rename the stage",
				b.Service, use.Name, base.Service)
		}
		if !slices.Contains(b.bases, base) {
			b.bases = append(b.bases, base)
			r.Say("Note: the Dockerfile of %s uses %s, so it gets the new image of the service %s.", b.Service, image, base.Service)
		}
		b.replacedImages[use] = Name(r.Project, base.Build).String()
		replacedFlags = append(replacedFlags, flag)
	}
	b.Flags = slices.DeleteFunc(slices.Clone(b.Flags), func(flag string) bool { return slices.Contains(replacedFlags, flag) })
	return nil
}

// imageSchemes mark a build context that is an image. Docker knows only the first.
var imageSchemes = []string{"docker-image", "container-image", "docker"}

// imageBehind returns the image that a name in the Dockerfile stands for, or "" if it is not an image. If the Compose file
// defines that name under additional_contexts, flag is the definition.
func (b *build) imageBehind(use engine.ImageUse) (image, flag string) {
	if strings.Contains(use.Text+use.Name, "=") { // the builder would take the rest for the path of a context
		return "", ""
	}
	for _, flag := range b.Flags {
		source, definesIt := strings.CutPrefix(flag, "--build-context="+use.Name+"=")
		if !definesIt {
			continue
		}
		scheme, image, _ := strings.Cut(source, "://")
		if slices.Contains(imageSchemes, scheme) {
			return image, flag
		}
		return "", flag
	}
	return use.Name, ""
}

// warnOfInactiveBase prints a warning if the image belongs to a service that no profile selects. Such a service is not built,
// because the user has not agreed to what its build needs.
func (r *Builder) warnOfInactiveBase(b *build, image string) {
	inactive := r.Project.InactiveImages
	for _, service := range slices.Sorted(maps.Keys(inactive)) {
		if inactive[service].Contains(image) {
			r.Say("Warning: the Dockerfile of %s uses %s, which may be outdated, because the service %s is not built. "+
				"To build it, select it with --profile.", b.Service, image, service)
		}
	}
}
