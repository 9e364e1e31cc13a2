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
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/podrules"
)

// showPullError is how long the first failed pull shows as ErrImagePull. Clients wait for either reason.
const showPullError = 3 * time.Second

// puller pulls the images of one pod, one at a time. It pulls in the background, so the worker can look after the pod's
// other containers meanwhile.
type puller struct {
	images Images
	timing Timing
	auth   func(ctx context.Context, pod *corev1.Pod, ref string) credentials
	ran    func(*corev1.Container) bool
	event  func(about, kind, reason, message string)
	wakeUp func()
	group  *sync.WaitGroup // waits for the running pull

	current *pull // nil if no pull is running
	states  map[string]*pullState
}

// pull is an image pull in progress.
type pull struct {
	container string
	began     time.Time
	cancel    context.CancelFunc
	done      chan struct{} // closed when img and err are set
	img       image.Image
	err       error
}

// pullState is the history of a container's pulls of one image.
type pullState struct {
	ref            string
	retryDelay     time.Duration // the delay after the last failed pull; zero after a success
	neededSince    time.Time     // when the missing image was first needed
	retryAt        time.Time     // the end of the backoff
	failure        string        // the last pull's error
	showErrorUntil time.Time     // the waiting reason is ErrImagePull before, and ImagePullBackOff after
	auth           credentials   // the credentials of the last lookup, so that containers can restart without a server
	fresh          *image.Image  // pulled for the next attempt
}

// state returns the container's pull state. A changed image gets a new state, without the old image's pull or backoff.
func (p *puller) state(container, ref string) *pullState {
	s := p.states[container]
	if s == nil || s.ref != ref {
		p.abandon(container)
		s = &pullState{ref: ref, auth: credentials{all: []image.Auth{{}}}}
		p.states[container] = s
	}
	return s
}

// used notes that the container has consumed its image, so the next attempt looks the image up again.
func (p *puller) used(container string) {
	if s := p.states[container]; s != nil {
		s.fresh = nil
		s.neededSince = time.Time{}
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
		p.abandon(c.Name) // another pod's pull or an import may have been faster
		return img, nil, 0
	}
	if wait := time.Until(state.showErrorUntil); wait > 0 {
		return nil, waitFor("ErrImagePull", state.failure), wait
	}
	never := pullPolicy(c) == corev1.PullNever
	if wait := time.Until(state.retryAt); wait > 0 {
		if never {
			return nil, p.absent(c), wait
		}
		message := fmt.Sprintf("Back-off pulling image %q: ErrImagePull: %s", c.Image, state.failure)
		p.event(c.Name, corev1.EventTypeNormal, "BackOff", fmt.Sprintf("Back-off pulling image %q", c.Image))
		return nil, waitFor("ImagePullBackOff", message), wait
	}
	if state.neededSince.IsZero() {
		state.neededSince = time.Now()
	}
	if p.current != nil {
		return nil, nil, forever
	}
	// auth skips a pull secret that it cannot read, so the pull is still tried.
	state.auth = p.auth(ctx, pod, c.Image)
	if img := p.present(c, state.auth); img != nil {
		return img, nil, 0
	}
	if never {
		state.retryAt = time.Now().Add(p.timing.Pull)
		return nil, p.absent(c), p.timing.Pull
	}
	p.begin(ctx, c, state.auth)
	return nil, nil, forever
}

// present returns an image that is already on the node, if the pull policy and the credentials allow the container to use
// it. Otherwise it returns nil and the pod pulls the image, so that the registry checks the credentials.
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

// collect moves the result of the container's finished pull into state. A failed pull is reported in an Event and retried
// with a backoff, unless it was canceled or an image on the node can be reused.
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
	case done.err == nil:
		state.fresh = &done.img
		state.failure = ""
		state.retryDelay = 0
		p.event(c.Name, corev1.EventTypeNormal, "Pulled", fmt.Sprintf("Successfully pulled image %q in %s (%s including waiting). Image size: %d bytes.",
			c.Image, time.Since(done.began).Round(time.Millisecond), time.Since(state.neededSince).Round(time.Millisecond), done.img.Size))
	case errors.Is(done.err, context.Canceled):
	case p.reuse(c, state, done.err):
	default:
		state.retryDelay = p.timing.pullBackoff().Next(state.retryDelay)
		if errors.Is(done.err, image.ErrNoServer) { // the servers are starting, or are restoring the image from a backup
			state.retryDelay = min(state.retryDelay, 2*p.timing.Pull)
		}
		state.retryAt = time.Now().Add(state.retryDelay)
		if state.failure == "" {
			state.showErrorUntil = time.Now().Add(min(p.timing.Pull/2, showPullError))
		}
		state.failure = problem.Tag(done.err)
		p.event(c.Name, corev1.EventTypeWarning, "Failed", fmt.Sprintf("Failed to pull image %q: %s", c.Image, done.err))
	}
}

// abandon cancels the container's pull, if it has one. Nothing would collect that pull anymore, so the pod's other images
// would wait for their turn forever.
func (p *puller) abandon(container string) {
	if p.current == nil || p.current.container != container {
		return
	}
	p.current.cancel()
	p.current = nil
	p.wakeUp()
}

// begin starts a pull in the background. The image or the error is stored in p.current, where collect picks it up.
func (p *puller) begin(ctx context.Context, c *corev1.Container, auth credentials) {
	p.event(c.Name, corev1.EventTypeNormal, "Pulling", fmt.Sprintf("Pulling image %q", c.Image))
	ctx, cancel := context.WithCancel(ctx)
	ref := c.Image
	started := &pull{container: c.Name, began: time.Now(), cancel: cancel, done: make(chan struct{})}
	p.current = started
	p.group.Go(func() {
		defer p.wakeUp()
		defer close(started.done)
		defer cancel()
		started.img, started.err = auth.pull(ctx, p.images, ref)
	})
}

// pullPolicy returns the container's pull policy, or else the default for its image.
func pullPolicy(c *corev1.Container) corev1.PullPolicy {
	return cmp.Or(c.ImagePullPolicy, podrules.PullPolicy(c.Image))
}

func waitFor(reason, message string) *corev1.ContainerStateWaiting {
	return &corev1.ContainerStateWaiting{Reason: reason, Message: message}
}

// imageID identifies a container's image. It prefers the registry digest, if the image came from a registry.
func imageID(img image.Image) string {
	for _, name := range img.Names {
		if strings.Contains(name, "@") {
			return name
		}
	}
	return img.ID
}
