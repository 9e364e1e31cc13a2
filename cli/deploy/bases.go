package deploy

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/engine"
)

// linkBuilds handles Dockerfiles that use the image of another service. It moves that service's build to an earlier place, and
// points the builder to its result. Otherwise the builder would take whatever old image has that name in the engine.
func (r *run) linkBuilds(context.Context) error {
	if r.DryRun { // it has no consent to read the Dockerfiles
		return nil
	}
	for _, b := range r.builds {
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
			return fmt.Errorf("the service %s builds on images that build on each other: change a Dockerfile, or rename an image", remaining[0].Service)
		}
		ordered = append(ordered, remaining[next])
		remaining = slices.Delete(remaining, next, next+1)
	}
	r.builds = ordered
	return nil
}

// findBases fills b.bases, and adds a named build context for each of them.
func (r *run) findBases(b *build) error {
	dockerfile := b.Inline
	if b.Dockerfile != "" {
		content, err := os.ReadFile(b.Dockerfile)
		if err != nil {
			return fmt.Errorf("cannot read the Dockerfile of the service %s: %w", b.Service, err)
		}
		dockerfile = string(content)
	}
	for _, name := range engine.ImagesUsed(dockerfile, b.Args) {
		if strings.Contains(name, "=") { // the builder would take the rest for the path of the context
			continue
		}
		flag := "--build-context=" + name + "="
		isOwnContext := slices.ContainsFunc(b.Flags, func(other string) bool { return strings.HasPrefix(other, flag) })
		at := slices.IndexFunc(r.builds, func(other *build) bool { return compose.SameImage(other.Image, name) })
		if at < 0 || isOwnContext || compose.SameImage(b.Image, name) {
			continue
		}
		base := r.builds[at]
		b.bases = append(b.bases, base)
		b.Flags = append(slices.Clip(b.Flags), flag+"docker-image://"+r.project.imageOf(base.Build).String())
		r.say("Note: the Dockerfile of %s uses %s, so it gets the new image of the service %s.", b.Service, name, base.Service)
	}
	return nil
}
