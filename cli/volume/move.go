package volume

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// settleTimeout bounds the wait for an agent's cleanup. The agent repeats the cleanup by itself.
const settleTimeout = 10 * time.Second

// Move moves a claim's volume to another node. from chooses the copy of a replicated volume; it may be empty otherwise.
func (c Cluster) Move(ctx context.Context, namespace, name, from, to string) error {
	claim, err := c.claim(ctx, namespace, name)
	if err != nil {
		return err
	}
	v, err := c.volumeOf(ctx, claim)
	if err != nil {
		return err
	}
	return c.move(ctx, v, from, to)
}

// MoveAll moves each volume of a node, and continues with the others if one fails.
func (c Cluster) MoveAll(ctx context.Context, from, to string) error {
	if err := c.API.Get(ctx, nodes, "", from, &corev1.Node{}); err != nil {
		return err
	}
	if _, err := c.readyNode(ctx, to); err != nil {
		return err
	}
	all, err := c.storedOn(ctx, from)
	if err != nil {
		return err
	}
	failed := 0
	var forbidden error // is returned, so that the caller can explain which rights are missing
	for _, v := range all {
		if v.snapshot() {
			c.notef("The %s stays on node %s, and will be lost if the node is removed. To keep its data, run holt volume export --snapshot.", v, from)
			continue
		}
		err := c.move(ctx, v, from, to)
		if ctx.Err() != nil && err != nil {
			return err
		}
		if ctx.Err() != nil { // this move has finished, but the command must not look like a success
			return fmt.Errorf("interrupted, so node %s may still have volumes; run the command again: %w", from, ctx.Err())
		}
		if err != nil {
			c.notef("The %s could not be moved off node %s: %v", v, from, err)
			failed++
		}
		if apierrors.IsForbidden(err) {
			forbidden = err
		}
	}
	if failed > 0 {
		summary := fmt.Errorf("%d of the volumes are still on node %s; fix the problems above and run the command again", failed, from)
		return errors.Join(summary, forbidden)
	}
	return c.reportLeftovers(ctx, from)
}

// reportLeftovers says what a node still has after its volumes have moved. It fails if a claim needs some of that data, because
// the next step is often to erase the machine.
func (c Cluster) reportLeftovers(ctx context.Context, node string) error {
	disks, err := c.survey(ctx)
	if apierrors.IsForbidden(err) { // a move does not need the permission to list nodes
		c.notef("Node %s has no volume left. Ask a cluster administrator whether it has unclaimed data.", node)
		return nil
	}
	if err != nil {
		return err
	}
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return err
	}
	onNode := func(f volumedata.Found) bool { return f.Node == node }
	var needed []string
	for _, v := range all {
		if disks.Lost(v.records()) && slices.ContainsFunc(disks.Unused(v.records()), onNode) {
			needed = append(needed, v.String())
		}
	}
	if len(needed) > 0 {
		return errDataStays(node, needed)
	}
	c.notef("Node %s has no volume left.", node)
	rows, _ := unusedRows(disks, all)
	if slices.ContainsFunc(rows, func(r Row) bool { return r.isOn(node) }) {
		c.notef("It still has unclaimed or trashed data, which is lost if you erase the machine. See: holt volume list --node %s", node)
	}
	return nil
}

// errDataStays lists the volumes that need data on a node to which they do not point.
func errDataStays(node string, needed []string) error {
	const maxShown = 20
	slices.Sort(needed)
	shown := strings.Join(needed[:min(len(needed), maxShown)], "\n  ")
	if len(needed) > maxShown {
		shown += fmt.Sprintf("\n  and %d more", len(needed)-maxShown)
	}
	return fmt.Errorf("node %s still has the data of the following volumes, which point to another node:\n  %s\n"+
		"Run holt volume list --node %[1]s, adopt the data that it shows, and run this command again", node, shown)
}

func (c Cluster) move(ctx context.Context, v stored, from, to string) error {
	target, err := c.readyNode(ctx, to)
	if err != nil {
		return err
	}
	if err := c.checkDisks(ctx, v, to); err != nil {
		return err
	}
	if v.replicated() {
		return c.moveReplica(ctx, v, from, target)
	}
	source := v.node()
	if v.record == nil {
		// Let the nodes of the previous move clean up first, because this move replaces the annotation that lists them.
		last := localvolume.MoveOf(v.pv)
		// settle ignores failures, because the agents also clean up by themselves.
		c.settle(ctx, v, time.Second, last.From, last.To)
	}
	switch {
	case source == to:
		c.notef("The %s is already on node %s.", v, to)
		return nil
	case from != "" && from != source:
		return fmt.Errorf("the %s is on node %s, not on %s", v, source, from)
	case v.record != nil && v.record.Spec.Capacity == 0:
		return fmt.Errorf("the %s is still being created or copied; see holt volume list", v)
	}
	if _, err := c.readyNode(ctx, source); err != nil {
		return err
	}
	if err := c.checkVolumeUnused(ctx, v); err != nil {
		return err
	}
	if v.record == nil {
		err = c.moveDirectory(ctx, v, target)
	} else {
		err = c.moveImage(ctx, v, target)
	}
	if err != nil {
		return fmt.Errorf("%w\nThis move has not deleted any data. "+
			"Run holt volume list to see which node the PVC points to, and repeat the move if needed", err)
	}
	c.notef("Moved the %s from node %s to node %s.", v, source, to)
	return nil
}

// checkDisks fails if the volume's data is missing, or if the target has other data under the volume's name. The agents would
// reject such a move too, but cannot say where the data is.
func (c Cluster) checkDisks(ctx context.Context, v stored, to string) error {
	disks, err := c.survey(ctx)
	if apierrors.IsForbidden(err) { // a move does not need the permission to list nodes
		return nil
	}
	if err != nil {
		return err
	}
	records := v.records()
	if disks.Lost(records) {
		return fmt.Errorf("the %s cannot be moved, because %s", v, explain(disks.Health(records)))
	}
	if v.record == nil {
		if last := localvolume.MoveOf(v.pv); last.Kept && last.To == to {
			return nil // only the target can tell the copy of that canceled move, which it replaces, from other data
		}
	}
	for _, f := range disks.Unused(records) {
		if f.Node == to {
			return c.errInTheWay(ctx, disks, v, f)
		}
	}
	return nil
}

// errInTheWay explains how to get rid of the data f, which blocks a move to its node. It advises erasing that data only if the
// volume's own node has confirmed that it has a copy.
func (c Cluster) errInTheWay(ctx context.Context, disks survey, v stored, f volumedata.Found) error {
	records := v.records()
	verdict := disks.Judge(records, f)
	blocked := fmt.Sprintf("a move does not overwrite data, and node %s has %s", f.Node, verdict.Reason)
	_, reported := disks.Report(v.node())
	if !reported || !disks.Usable(records) || disks.Health(records).Health == volumedata.Unknown {
		return fmt.Errorf("%s\nKeep that data until node %s has confirmed that it has the volume; see holt volume list", blocked, v.node())
	}
	return fmt.Errorf("%s\nTo use that data instead of the volume's, run:\n  %s\nIf you are sure that you do not need it, erase it, "+
		"and then repeat the move:\n  %s", blocked, verdict.Command, strings.Join(c.eraseCommands(ctx, f), "\n  "))
}

// eraseCommands returns the commands that erase an unused copy of an existing volume. A node keeps such a copy, even in its
// trash, until it has been discarded. Discarding erases it only if the trash is off.
func (c Cluster) eraseCommands(ctx context.Context, f volumedata.Found) []string {
	discard := fmt.Sprintf("holt volume discard %s --node %s", f.Volume, f.Node)
	empty := fmt.Sprintf("holt volume trash empty %s --node %s", f.Volume, f.Node)
	if f.InTrash() && f.Discarded {
		return []string{empty}
	}
	keep, err := c.trashKeep(ctx)
	switch {
	case err != nil:
		return []string{discard, empty + "  # only if the trash is on"}
	case keep == 0:
		return []string{discard}
	}
	return []string{discard, empty}
}

// explain returns a verdict's reason, and its next step on a second line.
func explain(verdict volumedata.Verdict) string {
	return verdict.Reason + "\nNext step: " + nextStep(verdict.Next, verdict.Command)
}

func (c Cluster) checkVolumeUnused(ctx context.Context, v stored) error {
	if ref := v.claim(); ref != nil {
		return c.checkUnused(ctx, ref.Namespace, ref.Name)
	}
	return nil
}

// moveDirectory moves a local volume. It keeps the source's stream open until the PersistentVolume points to the target,
// because the source cancels an unfinished move when that stream closes.
func (c Cluster) moveDirectory(ctx context.Context, v stored, target *corev1.Node) error {
	source := v.node()
	dir := target.Annotations[localvolume.PathAnnotation]
	if dir == "" {
		return fmt.Errorf("node %s does not report where it keeps local volumes; choose another node", target.Name)
	}
	streamCtx, closeStream := context.WithCancel(ctx)
	defer closeStream()
	in, err := c.stream(streamCtx, source, v.request(http.MethodPost, source, "send", url.Values{"to": {target.Name}}))
	if err != nil {
		return err
	}
	query := url.Values{"move": {in.Info.Move}, "bytes": {strconv.FormatInt(in.Info.Bytes, 10)}}
	err = c.upload(streamCtx, target.Name, v.request(http.MethodPut, target.Name, "receive", query), c.measure(in, "moving", in.Info.Bytes))
	if err == nil {
		err = await(ctx, stepTimeout, func(ctx context.Context) error { return c.switchDirectory(ctx, v, in.Info.Move, dir) })
	}
	// Clean up on both nodes whether or not the move succeeded, and only then return its error.
	closeStream()
	// A failed cleanup only prints a note, because the agents also clean up by themselves.
	c.settle(context.WithoutCancel(ctx), v, settleTimeout, source, target.Name)
	return err
}

// switchDirectory points the PersistentVolume to the new node, unless the source has canceled the move.
func (c Cluster) switchDirectory(ctx context.Context, v stored, id, dir string) error {
	v, err := c.volume(ctx, v.name)
	if err != nil {
		return err
	}
	m := localvolume.MoveOf(v.pv)
	switch {
	case m.ID == id && v.node() == m.To: // an earlier attempt succeeded
		return nil
	case m.ID != id || !m.Active:
		return finalError{errCanceled}
	}
	if err := c.checkVolumeUnused(ctx, v); err != nil { // a pod on the old node would wait for the volume forever
		return err
	}
	return c.API.Update(ctx, volumes, localvolume.Moved(v.pv, dir), "")
}

var errCanceled = errors.New("the source node canceled the move because it lost its connection to this command")

// settle asks the agents on the given nodes to clean up after a move right away. It retries for up to limit, because a
// request that has just finished may still hold the volume.
// A failure is at most shown as a note, because the agents also clean up by themselves.
func (c Cluster) settle(ctx context.Context, v stored, limit time.Duration, on ...string) {
	for _, node := range on {
		if node == "" {
			continue
		}
		err := await(ctx, limit, func(ctx context.Context) error {
			err := c.API.Do(ctx, v.request(http.MethodPost, node, "settle", nil), nil)
			if apierrors.IsNotFound(err) { // the node is gone
				return nil
			}
			return err
		})
		if err != nil && limit == settleTimeout {
			c.notef("Node %s has not cleaned up yet, but will do so automatically: %v", node, explainAgentError(node, err))
		}
	}
}
