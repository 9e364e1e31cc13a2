package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/podrules"
)

// showPullError is how long the first failed pull shows as ErrImagePull. Clients wait for either reason.
const showPullError = 3 * time.Second

// puller gets the images of one pod's containers, one at a time, while the pod's other containers are looked after.
type puller struct {
	images Images
	timing Timing
	auth   func(ctx context.Context, pod *corev1.Pod, ref string) credentials
	ran    func(*corev1.Container) bool
	event  func(about, kind, reason, message string)
	wakeUp func()
	group  *sync.WaitGroup // joins the pull at work

	current *pull // nil if none is at work
	states  map[string]*pullState
}

// pull is a transfer at work.
type pull struct {
	container string
	ref       string
	began     time.Time
	done      chan struct{} // closed when img and err are set
	img       image.Image
	err       error
}

// pullState is how a container's pulls of one image have fared.
type pullState struct {
	ref            string
	retryDelay     time.Duration // the delay after the last failed pull; zero after a success
	asked          time.Time     // when the image was first wanted that is not there yet
	until          time.Time     // no pull before
	failure        string        // the last pull's error
	showErrorUntil time.Time     // the waiting reason is ErrImagePull before, and ImagePullBackOff after
	auth           credentials   // the pod's when it last looked: its containers begin again also while no server answers
	fresh          *image.Image  // pulled for the next attempt
}

// state returns the container's pull state. A changed image gets a new state, without the old image's backoff.
func (p *puller) state(container, ref string) *pullState {
	s := p.states[container]
	if s == nil || s.ref != ref {
		s = &pullState{ref: ref, auth: credentials{all: []image.Auth{{}}}}
		p.states[container] = s
	}
	return s
}

// used tells that the container has begun with its image: the next attempt looks for one of its own.
func (p *puller) used(container string) {
	if s := p.states[container]; s != nil {
		s.fresh = nil
		s.asked = time.Time{}
	}
}

// need returns the image for a container's next attempt. Without an image, it returns the waiting state and the time to wait.
func (p *puller) need(ctx context.Context, pod *corev1.Pod, c *corev1.Container) (*image.Image, *corev1.ContainerStateWaiting, time.Duration) {
	state := p.state(c.Name, c.Image)
	p.collect(c, state)
	if state.fresh != nil {
		return state.fresh, nil, 0
	}
	if _, err := image.Normalize(c.Image); err != nil {
		message := fmt.Sprintf("Failed to apply default image tag %q: %s", c.Image, err)
		p.event(c.Name, corev1.EventTypeWarning, "InspectFailed", message)
		return nil, waitFor("InvalidImageName", message), forever
	}
	if img := p.present(c, state.auth); img != nil {
		return img, nil, 0
	}
	if wait := time.Until(state.showErrorUntil); wait > 0 {
		return nil, waitFor("ErrImagePull", state.failure), wait
	}
	never := pullPolicy(c) == corev1.PullNever
	if wait := time.Until(state.until); wait > 0 && !never {
		message := fmt.Sprintf("Back-off pulling image %q: ErrImagePull: %s", c.Image, state.failure)
		p.event(c.Name, corev1.EventTypeNormal, "BackOff", fmt.Sprintf("Back-off pulling image %q", c.Image))
		return nil, waitFor("ImagePullBackOff", message), wait
	} else if wait > 0 {
		return nil, p.absent(c), wait
	}
	if state.asked.IsZero() {
		state.asked = time.Now()
	}
	if p.current != nil {
		return nil, nil, forever
	}
	state.auth = p.auth(ctx, pod, c.Image)
	if img := p.present(c, state.auth); img != nil {
		return img, nil, 0
	}
	if never {
		state.until = time.Now().Add(p.timing.Pull)
		return nil, p.absent(c), p.timing.Pull
	}
	p.begin(ctx, c, state.auth)
	return nil, nil, forever
}

// present gives an image that is there already, if the container takes such a one and may have it with these credentials.
// Otherwise the pod pulls the image, so that the registry checks its credentials.
func (p *puller) present(c *corev1.Container, auth credentials) *image.Image {
	if pullPolicy(c) == corev1.PullAlways {
		return nil
	}
	for _, one := range auth.all {
		if img, ok := p.images.LookupFor(c.Image, one); ok {
			p.event(c.Name, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Container image %q already present on machine and can be accessed by the pod", c.Image))
			return &img
		}
	}
	return nil
}

// absent returns the waiting state of a container with the pull policy Never and no usable image. It does not reveal whether
// other pods have the image.
func (p *puller) absent(c *corev1.Container) *corev1.ContainerStateWaiting {
	message := fmt.Sprintf("Container image %q is not present with pull policy of Never", c.Image)
	p.event(c.Name, corev1.EventTypeWarning, "ErrImageNeverPull", message)
	return waitFor("ErrImageNeverPull", message)
}

// collect moves the result of the container's finished pull into state.
func (p *puller) collect(c *corev1.Container, state *pullState) {
	if p.current == nil || p.current.container != c.Name {
		return
	}
	select {
	case <-p.current.done:
	default:
		return
	}
	done := p.current
	p.current = nil
	p.wakeUp() // another container may wait for its turn
	switch {
	case done.ref != c.Image: // the pod wants another image by now
	case done.err == nil:
		state.fresh = &done.img
		state.failure = ""
		state.retryDelay = 0
		p.event(c.Name, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Successfully pulled image %q in %s (%s including waiting). Image size: %d bytes.",
			c.Image, time.Since(done.began).Round(time.Millisecond), time.Since(state.asked).Round(time.Millisecond), done.img.Size))
	case errors.Is(done.err, context.Canceled):
	case p.reuse(c, state, done.err):
	default:
		state.retryDelay = p.timing.pullBackoff().Next(state.retryDelay)
		state.until = time.Now().Add(state.retryDelay)
		if state.failure == "" {
			state.showErrorUntil = time.Now().Add(min(p.timing.Pull/2, showPullError))
		}
		state.failure = problem.Tag(done.err)
		p.event(c.Name, corev1.EventTypeWarning, "Failed", fmt.Sprintf("Failed to pull image %q: %s", c.Image, done.err))
	}
}

func (p *puller) begin(ctx context.Context, c *corev1.Container, auth credentials) {
	p.event(c.Name, corev1.EventTypeNormal, "Pulling", fmt.Sprintf("Pulling image %q", c.Image))
	now := &pull{container: c.Name, ref: c.Image, began: time.Now(), done: make(chan struct{})}
	p.current = now
	p.group.Go(func() {
		defer p.wakeUp()
		defer close(now.done)
		now.img, now.err = auth.pull(ctx, p.images, now.ref)
	})
}

// pullPolicy returns the container's pull policy, or else the default for its image.
func pullPolicy(c *corev1.Container) corev1.PullPolicy {
	return cmp.Or(c.ImagePullPolicy, podrules.PullPolicy(c.Image))
}

func waitFor(reason, message string) *corev1.ContainerStateWaiting {
	return &corev1.ContainerStateWaiting{Reason: reason, Message: message}
}

// imageID names a container's image, by its digest in a registry if it came from one.
func imageID(img image.Image) string {
	for _, name := range img.Names {
		if strings.Contains(name, "@") {
			return name
		}
	}
	return img.ID
}
