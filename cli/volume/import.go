package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/volumearchive"
)

// Import describes one import.
type Import struct {
	Namespace, Claim string
	// Node is where the volume is created if the claim is Pending.
	Node      string
	Overwrite bool
	Archive   io.Reader
	// Bytes is the size of the archive, or zero.
	Bytes int64

	// fallbackNode and annotations are for the claim that replaces one whose data is gone.
	fallbackNode string
	annotations  map[string]string
	// followsPod leaves the choice of that claim's node to the scheduler, unless Node is set.
	followsPod bool
}

// Import fills a claim from an archive. A new volume and a Block volume stay marked as incomplete until an import succeeds.
// A claim whose data is gone gets a new volume.
func (c Cluster) Import(ctx context.Context, o Import) error {
	claim, err := c.claimToFill(ctx, o.Namespace, o.Claim)
	if err != nil {
		return err
	}
	if err := c.checkUnused(ctx, o.Namespace, o.Claim); err != nil {
		return err
	}
	if o.Archive, err = checkMode(claim, o.Archive); err != nil {
		return err
	}
	if claim, err = c.replaceIfLost(ctx, claim, &o); err != nil {
		return err
	}
	marked := claim.Annotations[transfer.IncompleteAnnotation] != ""
	if claim.Status.Phase == corev1.ClaimPending {
		marked, err = c.provision(ctx, claim, o.Node)
		if err == nil {
			err = c.fill(ctx, o, &marked)
		}
	} else {
		err = c.replacing(ctx, claim, func() error { return c.fill(ctx, o, &marked) })
	}
	if err == nil && marked {
		err = await(ctx, stepTimeout, func(ctx context.Context) error {
			// The import has taken the place of any restore, which would otherwise come back when the claim is next marked.
			return c.annotate(ctx, claim, map[string]any{transfer.IncompleteAnnotation: nil, volumebackup.RestoreAnnotation: nil,
				volumebackup.WaitForNodesAnnotation: nil})
		})
	}
	if err != nil && marked {
		return fmt.Errorf("%w\nNo pod can use claim %s until an import succeeds. To use the claim with its current data, run: kubectl annotate pvc -n %s %[2]s %[4]s-",
			err, o.Claim, o.Namespace, transfer.IncompleteAnnotation)
	}
	return err
}

func isBlockClaim(claim *corev1.PersistentVolumeClaim) bool {
	return ptr.Deref(claim.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock
}

// checkMode fails if the archive is for another volumeMode than the claim's, so that no volume is created or marked for it.
// It reads the start of the archive, and returns a reader of the whole archive.
func checkMode(claim *corev1.PersistentVolumeClaim, archive io.Reader) (io.Reader, error) {
	var start bytes.Buffer
	in, err := volumearchive.NewReader(io.TeeReader(archive, &start))
	if err == nil { // the agent reports what is wrong with an unreadable archive
		if err := in.CheckMode(isBlockClaim(claim)); err != nil {
			return nil, fmt.Errorf("PVC %s: %w", claim.Name, err)
		}
	}
	return io.MultiReader(&start, archive), nil
}

// fill uploads the archive into the volume of a bound claim. It keeps *marked up to date with whether the claim may carry
// the annotation that marks it as incomplete, which keeps pods from using it.
func (c Cluster) fill(ctx context.Context, o Import, marked *bool) error {
	claim, err := c.claim(ctx, o.Namespace, o.Claim)
	if err != nil {
		return err
	}
	v, err := c.volumeOf(ctx, claim)
	if err != nil {
		return err
	}
	node := v.node()
	if o.Node != "" && o.Node != node && !v.replicated() {
		return fmt.Errorf("the volume of claim %s is already on node %s; omit --node, or run holt volume move", o.Claim, node)
	}
	if _, err := c.readyNode(ctx, node); err != nil {
		return err
	}

	// Ask the agent whether it would accept the import, before marking the claim or sending any data.
	query := url.Values{"overwrite": {strconv.FormatBool(o.Overwrite)}, "check": {"true"}}
	if err := c.API.Do(ctx, v.request(http.MethodPut, node, "import", query), nil); err != nil {
		return explainAgentError(node, err)
	}
	wasMarked := *marked
	if isBlockClaim(claim) && !wasMarked {
		*marked = true
		if err := c.annotate(ctx, claim, map[string]any{transfer.IncompleteAnnotation: "true"}); err != nil {
			return err
		}
	}
	query.Del("check")
	err = c.upload(ctx, node, v.request(http.MethodPut, node, "import", query), c.measure(o.Archive, "importing", o.Bytes))
	if apierrors.IsConflict(err) && *marked && !wasMarked {
		// The agent has written nothing, so the old data is intact and the mark can be removed again.
		// If that fails, *marked stays true, and Import tells the user how to remove the mark.
		unmarkErr := c.annotate(ctx, claim, map[string]any{transfer.IncompleteAnnotation: nil})
		*marked = unmarkErr != nil
	}
	return err
}

// provision selects the node for a Pending claim, as the scheduler would, and waits for the volume.
// marked reports whether the claim is known to be marked as incomplete, even if there is an error.
func (c Cluster) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim, node string) (marked bool, err error) {
	marked = claim.Annotations[transfer.IncompleteAnnotation] != ""
	if node == "" {
		node = claim.Annotations[selectednode.Annotation]
	}
	if node == "" {
		return marked, fmt.Errorf("claim %s is Pending; choose the node for its volume with --node", claim.Name)
	}
	if _, err := c.readyNode(ctx, node); err != nil {
		return marked, err
	}
	if err := c.checkRights(ctx, rightsToFill(claim, node)); err != nil {
		return marked, err
	}
	if err := c.annotate(ctx, claim, map[string]any{transfer.IncompleteAnnotation: "true", selectednode.Annotation: node}); err != nil {
		return marked, err
	}
	c.notef("Creating the volume of claim %s on node %s.", claim.Name, node)
	return true, await(ctx, stepTimeout, func(ctx context.Context) error {
		now, err := c.claim(ctx, claim.Namespace, claim.Name)
		if err != nil {
			return err
		}
		v, err := c.volumeOf(ctx, now)
		if err == nil && v.record != nil { // a replicated volume has no Capacity before its first use
			if own := v.record.Spec.On(v.node()); own == nil || own.Size == 0 {
				err = errors.New("the disk image has not been created yet")
			}
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%w; see holt why -n %s pvc/%s", err, claim.Namespace, claim.Name)
		// The leader removes the annotation if it rejects the node.
		if now.Status.Phase == corev1.ClaimPending && now.Annotations[selectednode.Annotation] == "" {
			return finalError{err}
		}
		return err
	})
}

// annotate sets annotations, and removes each one whose value is nil.
func (c Cluster) annotate(ctx context.Context, claim *corev1.PersistentVolumeClaim, annotations map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": claim.UID, "annotations": annotations}})
	if err != nil {
		return err
	}
	return c.API.Patch(ctx, claims, claim.Namespace, claim.Name, "", types.MergePatchType, patch, &corev1.PersistentVolumeClaim{})
}
