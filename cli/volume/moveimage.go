package volume

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/plaintext"
)

const maxSkippedIDs = 1 << 20

// checkRoom fails unless the node can take a copy of the volume.
func checkRoom(record *copies.VolumeCopies, node *corev1.Node, all []copies.VolumeCopies) error {
	offer := copies.OfferOf(node)
	for _, other := range all {
		offer.Bytes -= other.Spec.ReservedOn(node.Name)
	}
	if why := offer.Refusal(&record.Spec); why != "" {
		return fmt.Errorf("node %s has room for %d MiB, and %s", node.Name, max(offer.Bytes, 0)>>20, why)
	}
	return nil
}

// moveImage moves a volume that has one copy.
func (c Cluster) moveImage(ctx context.Context, v stored, target *corev1.Node) error {
	source := v.node()
	// Ask the source to clean up after an earlier move. settle ignores failures, but awaitOneCopy checks the result.
	c.settle(ctx, v, time.Second, source)
	if err := c.awaitOneCopy(ctx, v.name); err != nil {
		return err
	}
	all, err := c.records(ctx, "")
	if err != nil {
		return err
	}
	if err := checkRoom(v.record, target, all); err != nil {
		return err
	}
	for _, other := range all {
		switch {
		case other.Spec.Source == v.name && other.Spec.Capacity == 0:
			return fmt.Errorf("the clone or snapshot %s is being copied from this volume; wait for the copy to finish, and then move the volume", other.Name)
		case other.Spec.Source == v.name && other.Spec.Snapshot && other.Spec.On(source) != nil:
			c.notef("The volume snapshot %s stays on node %s, so volumes that are restored from it will be created on that node.", other.Name, source)
		}
	}
	streamCtx, closeStream := context.WithCancel(ctx)
	defer closeStream()
	in, err := c.stream(streamCtx, source, v.request(http.MethodPost, source, "send", url.Values{"to": {target.Name}}))
	if err != nil {
		return err
	}
	// The source cancels an unfinished move when its stream closes, so release the stream only after the switch.
	err = c.copyAndSwitch(ctx, v, target.Name, func() error {
		request := v.request(http.MethodPut, target.Name, "receive", nil)
		return c.upload(streamCtx, target.Name, request, c.measure(in, "moving", in.Info.Bytes))
	})
	closeStream()
	// Clean up whether or not the move succeeded. A failure only prints a note, because the agent also cleans up by itself.
	c.settle(context.WithoutCancel(ctx), v, settleTimeout, source)
	return err
}

// copyAndSwitch creates a copy on the target node, calls upload to fill it, and then makes it the volume's Current copy.
// If it fails, the new copy may stay in the record, and the caller must close the source's stream to cancel the move.
func (c Cluster) copyAndSwitch(ctx context.Context, v stored, to string, upload func() error) error {
	arriving, err := c.addCopy(ctx, v, to)
	if err != nil {
		return err
	}
	if err := upload(); err != nil {
		return err
	}
	if err := c.checkVolumeUnused(ctx, v); err != nil {
		return err
	}
	return c.change(ctx, v.name, func(s *copies.Spec) error {
		if own := s.On(to); own != nil && own.ID == arriving && own.State == copies.Current {
			return nil // an earlier attempt succeeded
		}
		if s.Capacity != v.record.Spec.Capacity {
			return errors.New("the volume grew during the move")
		}
		if !s.FinishMove(arriving) {
			return errCanceled
		}
		return nil
	})
}

// awaitOneCopy waits until the agents have removed the copy that an earlier move has left.
func (c Cluster) awaitOneCopy(ctx context.Context, name string) error {
	return await(ctx, settleTimeout, func(ctx context.Context) error {
		record, err := c.record(ctx, name)
		if err != nil {
			return err
		}
		for _, other := range record.Spec.Copies {
			if other.State != copies.Current {
				return fmt.Errorf("another move is in progress, with a %s copy on node %s; wait for that move to finish, or start the node if it is down", other.State, other.Node)
			}
		}
		return nil
	})
}

// addCopy adds the Joining copy, and waits until the target has created its disk image.
// If it fails, the copy may stay in the record until the source cancels the move.
func (c Cluster) addCopy(ctx context.Context, v stored, to string) (id int64, err error) {
	err = c.change(ctx, v.name, func(s *copies.Spec) error {
		if s.Arriving() == nil {
			// A restore takes the IDs back. Skip ahead, so that no node confuses this move with one that the restore has undone.
			s.LastMove = s.NextID() + rand.Int64N(maxSkippedIDs)
		}
		s.BeginMove(to)
		if s.Arriving() == nil || s.Arriving().Node != to || !s.Serves(v.node()) {
			return errors.New("another command has changed the volume's copies")
		}
		id = s.Arriving().ID
		return nil
	})
	if err != nil {
		return 0, err
	}
	return id, await(ctx, stepTimeout, func(ctx context.Context) error {
		record, err := c.record(ctx, v.name)
		if err != nil {
			return err
		}
		arriving := record.Spec.Arriving()
		switch {
		case arriving == nil || arriving.ID != id:
			return finalError{errCanceled}
		case arriving.Size == 0 && arriving.Problem != "":
			return finalError{fmt.Errorf("node %s: %s", to, plaintext.OneLine(arriving.Problem))}
		case arriving.Size == 0:
			return fmt.Errorf("node %s has not created the disk image", to)
		}
		return nil
	})
}

// moveReplica asks the leader to replace one copy, and follows the resync. Pods keep running.
func (c Cluster) moveReplica(ctx context.Context, v stored, from string, target *corev1.Node) error {
	spec := &v.record.Spec
	to := target.Name
	// If the target has a copy and the source does not, an earlier command has started the move, and this one only follows it.
	sourceHasCopy := from != "" && isActive(spec, from)
	if !isActive(spec, to) || sourceHasCopy {
		if err := c.askLeader(ctx, v, from, target); err != nil {
			return err
		}
		c.notef("The leader is moving a copy of the %s to node %s. The move continues even if you stop this command.", v, to)
	}
	shown := ""
	// await polls again after an ordinary error, including the one that says that the move continues. A finalError stops it.
	err := await(ctx, math.MaxInt64, func(ctx context.Context) error {
		record, err := c.record(ctx, v.name)
		if err != nil {
			return err
		}
		old := record.Spec.On(from)
		next := record.Spec.On(to)
		stillRequested := old != nil && old.MoveTo == to
		switch {
		case record.DeletionTimestamp != nil, next == nil && !stillRequested:
			return finalError{errors.New("the move was canceled; see holt volume list")}
		case record.Spec.Serves(to):
			return nil
		}
		if state := describeCopies(&record.Spec); state != shown {
			shown = state
			c.Note(state)
		}
		return errors.New("the move continues in the background; run holt volume list to see its progress")
	})
	if err == nil {
		c.notef("The %s now has an up-to-date copy on node %s.", v, to)
	}
	return err
}

// isActive reports whether the node has a copy that is not Retired.
func isActive(s *copies.Spec, node string) bool {
	return s.On(node) != nil && s.On(node).State != copies.Retired
}

func (c Cluster) askLeader(ctx context.Context, v stored, from string, target *corev1.Node) error {
	all, err := c.records(ctx, copies.NodeField+"="+target.Name)
	if err != nil {
		return err
	}
	return c.change(ctx, v.name, func(s *copies.Spec) error {
		peer := s.PeerOf(from)
		switch {
		case !isActive(s, from):
			return fmt.Errorf("use --from to choose which copy to move: %s", describeCopies(s))
		case s.On(target.Name) != nil:
			return fmt.Errorf("node %s already has a copy; choose a third node", target.Name)
		case peer == nil || !s.Serves(peer.Node):
			return fmt.Errorf("cannot move this copy yet, because the other copy must be Current first: %s", describeCopies(s))
		case s.Mirror.Primary == from && s.Mirror.InUse:
			c.notef("A pod is using the copy on node %s and will be evicted first; if the eviction fails, see the claim's Events.", from)
		}
		s.On(from).MoveTo = target.Name
		return checkRoom(v.record, target, all)
	})
}
