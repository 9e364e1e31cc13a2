package volume

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// Promote makes the copy on a node the Current copy of a replicated volume, and discards the other copy. It is allowed only
// if the volume is Unavailable, or if the other copy cannot be resynced. Without acceptLoss, it only explains what would
// be lost.
func (c Cluster) Promote(ctx context.Context, namespace, name, node string, acceptLoss bool) error {
	claim, err := c.claim(ctx, namespace, name)
	if err != nil {
		return err
	}
	v, err := c.volumeOf(ctx, claim)
	if err != nil {
		return err
	}
	if !v.replicated() {
		return fmt.Errorf("claim %s is not replicated, so it has no other copy to promote", name)
	}
	disks, err := c.survey(ctx)
	if err != nil {
		return err
	}
	spec := &v.record.Spec
	health := spec.Health(disks.Ready).Health
	c.notef("The %s is %s: %s.", v, health, describeCopies(spec))
	actual := disks.Actual(v.records())
	own := spec.On(node)
	peer := spec.PeerOf(node)
	stuckPeer := spec.Serves(node) && peer != nil && peer.State != copies.Current && peer.Problem != "" // as after a split brain
	if health != copies.Unavailable && !stuckPeer {
		return errors.New("the volume has a usable Current copy, so nothing needs to be promoted")
	}
	switch {
	case !isActive(spec, node) || peer == nil:
		return errors.New("choose which of these copies to promote by passing its node with --node")
	case own.Size == 0 || actual.On(node).Failed:
		return fmt.Errorf("the copy on node %s has no usable disk image; bring node %s back, or see holt volume list for other data", node, peer.Node)
	case !disks.Ready(node):
		return fmt.Errorf("node %s is not Ready; start it first", node)
	}
	c.notef("Promoting the copy on node %s discards the copy on node %s, including all writes that exist only there.", node, peer.Node)
	switch own.State {
	case copies.Stale:
		c.Note("The copy is Stale: it is missing every write made since it disconnected. If it was never synced, it has no data at all.")
	case copies.Joining:
		c.Note("WARNING: the copy is Joining. It is only partly synced, so it may contain a broken file system. Restore a backup instead if you can.")
	}
	if !acceptLoss {
		return fmt.Errorf("nothing was changed; if node %s does not return, run the command with --accept-loss", peer.Node)
	}
	secret := make([]byte, 16)
	rand.Read(secret)
	spec.AcceptLoss(node, hex.EncodeToString(secret))
	// Do not retry after a conflict, because the user's decision applies only to the state that was printed above.
	if err := c.API.Update(ctx, copies.Resource, v.record, ""); err != nil {
		return fmt.Errorf("%w; run the command again to see the current state", err)
	}
	c.notef("The volume now uses the copy on node %s.", node)
	return nil
}
