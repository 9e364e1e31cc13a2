package csi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// Publish asks the driver to mount a volume for its pod, and returns the path. It is safe to repeat. The caller must call
// Unpublish in the end, even if Publish failed.
func (n *Node) Publish(ctx context.Context, v *Volume) (string, error) {
	p, err := n.prepare(ctx, v)
	if err != nil {
		return "", err
	}
	if err := n.publish(ctx, p, p.record.Staging != ""); err != nil {
		return "", err
	}
	if p.needsFSGroup() {
		if err := v.ApplyFSGroup(ctx, p.record.Target); err != nil {
			return "", fmt.Errorf("cannot apply fsGroup: %w", err)
		}
	}
	// A failed expansion does not keep the pod from running, and Refresh tries again.
	if err := n.expand(ctx, v); err != nil && ctx.Err() == nil {
		n.cfg.Log.Warn("cannot expand a volume; will retry", "volume", v.Name(), "error", err)
	}
	return p.record.Target, nil
}

// Refresh publishes a published volume again if its driver requires that, and expands it if its claim has grown.
func (n *Node) Refresh(ctx context.Context, v *Volume) error {
	spec, err := n.driverSpec(ctx, v.id().Driver)
	if err == nil && ptr.Deref(spec.RequiresRepublish, false) {
		var p *publication
		p, err = n.prepare(ctx, v)
		if err == nil {
			err = n.publish(ctx, p, false)
		}
	}
	// The expansion does not depend on the calls above, so try it even if one of them has failed.
	expandErr := n.expand(ctx, v)
	return errors.Join(err, expandErr)
}

// publish waits for the attachment, stages the volume if stage is true, and publishes it. If it fails, the earlier steps are
// not undone. Unpublish, and the unstaging that follows it, clean up after them.
func (n *Node) publish(ctx context.Context, p *publication, stage bool) (err error) {
	if p.record.Attachment != "" {
		if p.context, err = n.awaitAttachment(ctx, p); err != nil {
			return err
		}
	}
	return p.shared.turn.with(ctx, func() error {
		if stage {
			if err := n.stage(ctx, p); err != nil {
				return err
			}
		}
		request, err := n.publishRequest(ctx, p)
		if err != nil {
			return err
		}
		dir := n.publishDir(p.Pod.UID, p.Name())
		fresh, err := p.record.write(dir)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(p.record.Target), 0o750); err != nil {
			return err
		}
		failpoint.Here(failpoint.PublishNoted)
		err = p.driver.change(ctx, "NodePublishVolume", request)
		// If the driver has rejected the first attempt, there is nothing to undo, so remove the record. After any other
		// failure the volume may be mounted, and Unpublish needs the record.
		if fresh && isFinalError(err) {
			return errors.Join(err, n.forget(dir, p.record.Target))
		}
		failpoint.Here(failpoint.Published)
		return err
	})
}

// Unpublish asks the drivers to unmount all of a pod's volumes, including those that a previous agent published. It needs
// no server, and is safe to repeat.
func (n *Node) Unpublish(ctx context.Context, pod types.UID) error {
	// errs collects all failures, starting with that of the listing, so that one volume does not block the others. The pod
	// is released only if there were none.
	entries, errs := os.ReadDir(n.publishDir(pod, ""))
	if errors.Is(errs, fs.ErrNotExist) {
		errs = nil
	}
	for _, e := range entries {
		if err := n.unpublish(ctx, pod, n.publishDir(pod, e.Name())); err != nil {
			errs = errors.Join(errs, fmt.Errorf("volume %q: %w", e.Name(), err))
		}
	}
	if errs == nil {
		n.release(pod)
	}
	return errs
}

func (n *Node) unpublish(ctx context.Context, pod types.UID, dir string) error {
	r, err := readRecord(dir)
	switch {
	case err != nil:
		return err
	case r == nil: // the agent has died before it wrote the record, or after it removed it
		return n.forget(dir, filepath.Join(dir, "mount"))
	}
	return n.use(r.volumeID, pod).turn.with(ctx, func() error {
		return n.undo(ctx, "NodeUnpublishVolume", r, dir, r.Target, failpoint.Unpublished)
	})
}
