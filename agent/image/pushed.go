package image

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// Namespace is the namespace of a pod. The UID distinguishes it from an earlier namespace of the same name.
type Namespace struct{ Name, UID string }

// access returns the entry that lets only this namespace use the image. It has the form of a Secret's entry.
func (n Namespace) access(ref name.Reference) access {
	return access{Repository: repoName(ref), Secret: "namespace " + n.UID, Sum: n.UID}
}

// confine gives the image a record and layers that only this namespace can reach, regardless of what other manifests claim.
// Chain IDs get a suffix instead of a new hash, because a manifest can claim any hash for its lowest layer.
func (n Namespace) confine(p *plan, ref name.Reference) {
	suffix := "-" + digest.FromString(n.UID).Encoded()[:32]
	p.id = digest.FromString(p.id + suffix).String() // no configuration has this digest, because the text is not JSON
	for i := range p.chain {
		p.chain[i] += suffix
	}
	p.access = []access{n.access(ref)}
}

// mayPull returns nil if the servers may be asked for an image on behalf of this namespace.
func (n Namespace) mayPull(full string) error {
	pushed, ok := images.Parse(full)
	switch {
	case !ok:
		return problem.Errorf(problem.ImageNotImported,
			"%w on this node; load it with holt image import, or upload it with holt push and use the name %s/NAMESPACE/NAME",
			ErrNotFound, images.Host)
	case n.Name == "":
		return fmt.Errorf("%w: a node may pull a pushed image only for a pod on that node; start a pod that uses the image in the namespace %s",
			ErrUnauthorized, pushed.Namespace)
	case n.Name != pushed.Namespace:
		return problem.Errorf(problem.ImageInOtherNamespace,
			"%w: its name belongs to a different namespace; run holt push -n %s SOURCE and use the name that it prints",
			ErrUnauthorized, n.Name)
	case n.UID == "":
		return problem.Errorf(problem.RegistryUnavailable, "%w; see holt status", ErrNoServer)
	}
	return nil
}

func isClusterImage(ref name.Reference) bool {
	return hostKey(ref.Context().RegistryStr()) == images.Host
}

// pullPushed fetches an image from the cluster's servers. An imported image keeps its names, because all namespaces use them.
func (s *Store) pullPushed(ctx context.Context, ref name.Reference, namespace Namespace, p *progress) (Image, error) {
	if img, ok := s.imported(fullName(ref)); ok {
		return img, nil
	}
	if err := namespace.mayPull(fullName(ref)); err != nil {
		return Image{}, err
	}
	f := &fetch{store: s, ref: ref, progress: p}
	if err := f.login(ctx, authn.Anonymous, newFailover(s.opts)); err != nil {
		return Image{}, err
	}
	plan, err := f.plan(ctx, ref)
	if err != nil {
		return Image{}, withoutURL(err)
	}
	namespace.confine(plan, ref)
	plan.names = slices.DeleteFunc(plan.names, func(name string) bool {
		_, taken := s.imported(name)
		return taken
	})
	img, err := s.install(ctx, plan)
	return img, withoutURL(err)
}

// withoutURL strips an error down to the servers' responses, so that a pod's status begins with the next step.
func withoutURL(err error) error {
	if answers, ok := errors.AsType[allServersError](err); ok {
		return answers
	}
	return err
}
