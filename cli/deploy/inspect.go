package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/imagebuild"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
)

// inspectImages reads the settings of a Compose project's images, pins them for an update, and translates the project again.
func (r *renderer) inspectImages(ctx context.Context) error {
	r.dropOutdatedPins()
	services := r.version.selection.services(r.files.compose)
	live := r.state()
	found := make([]holtapi.ImageSettings, len(services))
	failures := make([]error, len(services))
	_ = together(services, func(i int, s compose.Service) error {
		found[i], failures[i] = r.settingsOf(ctx, s, live.activePods(live.service(r.files.namespace, s.Workload)))
		return nil
	})
	if err := r.reportLookups(services, failures); err != nil {
		return err
	}
	settings := map[string]holtapi.ImageSettings{}
	r.version.plannedVolumes = map[string][]string{}
	for i, s := range services {
		settings[s.Name] = found[i]
		r.version.plannedVolumes[s.Workload] = found[i].Volumes
		if r.updates(s) {
			r.pinTag(s, found[i].Digest)
		}
	}
	translated, err := r.files.compose.WithImages(ctx, settings)
	if err != nil {
		return err
	}
	r.files.compose = translated
	r.files.Notes = slices.Concat(r.files.recalled, translated.Notes)
	return nil
}

// dropOutdatedPins forgets the digest of each service whose image has changed in the files. A pin cannot name any other image.
func (r *renderer) dropOutdatedPins() {
	current := map[string]string{}
	for _, s := range r.files.compose.Services() {
		current[s.Name] = s.Image
	}
	maps.DeleteFunc(r.record.pins, func(service, pinned string) bool {
		image, isActive := current[service]
		return isActive && !strings.HasPrefix(pinned, image+"@sha256:")
	})
}

// updates reports whether the deploy looks for a newer image of a service. Pushed images are pinned by every deploy.
func (r *renderer) updates(s compose.Service) bool {
	_, isPushed := images.Parse(s.Image)
	return r.Update && s.BuiltBy == "" && !isPushed && !strings.Contains(s.Image, "@")
}

func (r *renderer) pinTag(s compose.Service, digest string) {
	pinned := s.Image + "@" + digest
	if r.record.pins[s.Name] == pinned {
		r.say("%s is up to date: %s", s.Name, pinned)
	} else {
		r.say("%s will run %s", s.Name, pinned)
	}
	r.record.pins[s.Name] = pinned
}

// settingsOf returns the settings of the image that a service is going to run. pods are its present pods.
func (r *renderer) settingsOf(ctx context.Context, s compose.Service, pods []*corev1.Pod) (holtapi.ImageSettings, error) {
	switch built, isBuilt := r.builder.Results()[s.BuiltBy]; {
	case !isBuilt:
	case built.Settings != nil:
		return *built.Settings, nil
	case !strings.Contains(built.Pinned, "@"): // it has never been built, as the note of a dry run says
		return holtapi.ImageSettings{}, nil
	default:
		return r.images.Settings(ctx, r.files.namespace, imagebuild.Query{Image: built.Pinned})
	}
	if r.updates(s) {
		return r.images.Settings(ctx, r.files.namespace, imagebuild.Query{Image: s.Image, Latest: true})
	}
	q := imagebuild.Query{Image: cmp.Or(r.record.pins[s.Name], s.Image), Node: s.Node, Latest: s.AlwaysPulls}
	if q.Node == "" && len(pods) > 0 {
		q.Node = pods[0].Spec.NodeName
	}
	settings, err := r.images.Settings(ctx, r.files.namespace, q)
	// Pods on other nodes may have other versions of the tag. If those cannot be read, checkPlannedVolumes gets another chance.
	sameTag := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Spec.Containers[0].Image != q.Image })
	running, _ := r.images.VolumesOf(ctx, sameTag)
	settings.Volumes = sets.List(sets.New(settings.Volumes...).Insert(running...))
	return settings, err
}

// reportLookups warns about the images that could not be read. It fails if the deploy cannot do without them.
func (r *renderer) reportLookups(services []compose.Service, failures []error) error {
	var unread []string
	var firstErr error
	for i, s := range services {
		switch {
		case failures[i] == nil:
		case r.updates(s):
			return fmt.Errorf("cannot look up the latest %s, so nothing was changed: %w; to leave out the service %s, name the others",
				s.Image, failures[i], s.Name)
		case !s.IsJob:
			unread = append(unread, s.Name)
			if firstErr == nil {
				firstErr = failures[i]
			}
		}
	}
	if firstErr != nil {
		r.say("Warning: a VOLUME gets no new PVC in the images of %s, because they cannot be read: %v", strings.Join(unread, ", "), firstErr)
	}
	return nil
}
