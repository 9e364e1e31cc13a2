package csi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/sleep"
)

// ErrAttachLimit means that the node can take no more volumes of the driver. The pod must fail, so that it is replaced
// elsewhere.
var ErrAttachLimit = errors.New("the node has reached its limit of attached volumes")

// attachTimeout is how long a volume waits to be attached before it reports an error.
const attachTimeout = 30 * time.Second

// awaitAttachment lists the volume as in use, waits until it is attached, and returns the publish context. Package
// attachment explains why it must happen in that order.
// If it fails, the volume stays listed as in use until it is unstaged, which follows the last pod's Unpublish.
func (n *Node) awaitAttachment(ctx context.Context, p *publication) (map[string]string, error) {
	// Take the turn, or an unstaging that began before this pod arrived could clear the mark again.
	// This fails only if ctx is done before the turn is free.
	if err := p.shared.turn.with(ctx, func() error {
		n.setInUse(p.shared, true)
		return nil
	}); err != nil {
		return nil, err
	}
	if err := n.reportInUse(ctx); err != nil {
		return nil, fmt.Errorf("cannot add the volume to the Node's volumesInUse: %w", err)
	}
	began := time.Now()
	for {
		// If the VolumeAttachment does not exist yet, a stays empty, and the loop polls until attachTimeout.
		var a storagev1.VolumeAttachment
		err := n.cfg.API.Get(ctx, attachmentsGVR, "", p.record.Attachment, &a)
		waited := time.Since(began)
		switch {
		case err != nil && !apierrors.IsNotFound(err):
			return nil, err
		case attachment.Usable(&a):
			return a.Status.AttachmentMetadata, nil
		case a.Status.AttachError != nil:
			return nil, n.attachError(ctx, p, a.Status.AttachError)
		case waited > attachTimeout && err != nil:
			return nil, errors.New("it is not attached to this node yet; it may still be attached to another node")
		case waited > attachTimeout:
			return nil, fmt.Errorf("the VolumeAttachment %s is not ready yet; check that the attacher of the CSI driver %s is running", a.Name, p.driver.name)
		}
		pollDelay := min(max(waited/4, 10*time.Millisecond), 2*time.Second)
		if !sleep.For(ctx, pollDelay) {
			return nil, ctx.Err()
		}
	}
}

// attachError converts the attacher's error. If the node has run out of attachment slots and the driver supports updating
// its limit, it updates the limit and returns ErrAttachLimit. After any other error, the attacher tries again.
func (n *Node) attachError(ctx context.Context, p *publication, failure *storagev1.VolumeError) error {
	outOfSlots := failure.ErrorCode != nil && grpc.Code(*failure.ErrorCode) == grpc.ResourceExhausted
	if !outOfSlots || p.spec.NodeAllocatableUpdatePeriodSeconds == nil {
		return fmt.Errorf("the CSI driver %s cannot attach it: %s", p.driver.name, failure.Message)
	}
	// The volume cannot be attached either way, so a failed update is only logged.
	if err := n.announcing.with(ctx, func() error { return n.updateLimit(ctx, p.driver) }); err != nil {
		n.cfg.Log.Warn("cannot update the node's limit of attached volumes", "driver", p.driver.name, "error", err)
	}
	return fmt.Errorf("%w: %s", ErrAttachLimit, failure.Message)
}

func (n *Node) setInUse(v *nodeVolume, inUse bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	v.inUse = inUse
}

func (n *Node) volumesInUse() []corev1.UniqueVolumeName {
	n.mu.Lock()
	defer n.mu.Unlock()
	var names []corev1.UniqueVolumeName
	for id, v := range n.volumes {
		if v.inUse {
			names = append(names, attachment.VolumeName(&corev1.CSIPersistentVolumeSource{Driver: id.Driver, VolumeHandle: id.Handle}))
		}
	}
	slices.Sort(names)
	return names
}

// reportInUse writes the Node's status.volumesInUse. One write serves all volumes that wait for it.
func (n *Node) reportInUse(ctx context.Context) error {
	return n.reporting.with(ctx, func() error {
		_, err := n.changeNode(ctx, "status", func(node *corev1.Node) error {
			node.Status.VolumesInUse = n.volumesInUse()
			return nil
		})
		return err
	})
}

func (n *Node) syncInUse(ctx context.Context, cached *corev1.Node) error {
	if slices.Equal(cached.Status.VolumesInUse, n.volumesInUse()) {
		return nil
	}
	return n.reportInUse(ctx)
}
