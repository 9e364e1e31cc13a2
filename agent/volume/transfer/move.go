package transfer

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/sleep"
)

// send is the source's part of a move. It reads the volume only while the API shows the move, and holds it until the request
// ends. Once the response has begun, an error is sent at the end of the stream instead of being returned.
func (s *Service) send(w http.ResponseWriter, r *http.Request, v subject) error {
	ctx := r.Context()
	to := r.URL.Query().Get("to")
	if to == "" || to == s.Node {
		return apierrors.NewBadRequest("a move needs a target node other than the source node")
	}
	if err := s.checkUnused(ctx, v.name, nil); err != nil {
		return err
	}
	var info transfer.Info
	var err error
	source := content{path: filepath.Join(s.Dir, v.name)}
	if v.kind == transfer.Image {
		err = s.prepareImage(ctx, v)
	} else {
		if err := source.checkPaths(ctx); err != nil {
			return err
		}
		// The size is only an estimate, and leaves out the files that cannot be examined.
		info = transfer.Info{Move: rand.Text(), Bytes: source.bytes(ctx)}
		err = s.announce(ctx, v, localvolume.Move{ID: info.Move, From: s.Node, To: to, Active: true})
	}
	if err != nil {
		return err
	}
	out, err := transfer.NewSender(w, info)
	if err != nil {
		return nil // the command is gone
	}
	if v.kind == transfer.Image {
		err = s.awaitArrival(ctx, v.name)
		if err == nil {
			err = s.Images.SendImage(ctx, v.name, func(file string) error { return imageAt(file).writeArchive(out) })
		}
	} else {
		err = source.writeArchive(out)
	}
	// End sends err to the command. If End itself fails, the command notices the broken stream, so neither is returned.
	endErr := out.End(err)
	if err == nil && endErr == nil {
		<-ctx.Done() // keep holding the volume until the command has finished the move and closed the request
	}
	return nil
}

// announce records the start of a move on the PersistentVolume.
// If it fails after beginSending, Serve removes the work directory.
func (s *Service) announce(ctx context.Context, v subject, m localvolume.Move) error {
	pv, err := s.ownLocalVolume(ctx, v.name)
	if err != nil {
		return err
	}
	if err := checkNoMount(pv.Spec.Local.Path); err != nil {
		return err
	}
	if last := localvolume.MoveOf(pv); last.Kept {
		m.Supersedes = last.ID
	}
	if err := s.beginSending(v, m); err != nil {
		return err
	}
	err = s.API.Update(ctx, volumes, localvolume.WithMove(pv, m), "")
	if apierrors.IsForbidden(err) {
		return transfer.Conflictf("the servers rejected the move: %v", err)
	}
	return err
}

// prepareImage is the counterpart of announce for a disk image, whose move the command records.
func (s *Service) prepareImage(ctx context.Context, v subject) error {
	if _, err := s.placedRecord(ctx, v.name); err != nil {
		return err
	}
	return s.beginSending(v, localvolume.Move{})
}

func imageAt(file string) content { return content{path: file, block: true} }

// awaitArrival waits for the Joining copy, which the command adds when it has read the Info.
func (s *Service) awaitArrival(ctx context.Context, name string) error {
	for {
		record, err := s.record(ctx, name)
		switch {
		case err != nil:
			return err
		case !record.Spec.Serves(s.Node):
			return fmt.Errorf("node %s has no usable copy of the volume", s.Node)
		case record.Spec.Arriving() != nil:
			return nil
		case !sleep.For(ctx, pollInterval):
			return ctx.Err()
		}
	}
}

// receive is the target's part of a move.
// If it fails, Serve cleans up what it has created, or leaves that to Settle while the move is still active.
func (s *Service) receive(_ http.ResponseWriter, r *http.Request, v subject) error {
	ctx := r.Context()
	if v.kind == transfer.Image {
		record, err := s.record(ctx, v.name)
		if err != nil {
			return err
		}
		if c := record.Spec.Arriving(); c == nil || c.Node != s.Node || c.Size == 0 {
			return transfer.Conflictf("node %s has no copy of the volume in the Joining state", s.Node)
		}
		return s.Images.ReceiveImage(ctx, v.name, func(file string) error { return imageAt(file).fill(ctx, r.Body) })
	}
	pv, err := s.volume(ctx, v.name)
	if apierrors.IsForbidden(err) {
		return transfer.Conflictf("the servers rejected the move: %v", err)
	} else if err != nil {
		return err
	}
	target := content{path: filepath.Join(s.Dir, v.name), staging: s.stagingOf(v)}
	m := localvolume.MoveOf(pv)
	if !m.Active || m.To != s.Node || m.ID != r.URL.Query().Get("move") {
		return transfer.Conflictf("the move was cancelled")
	}
	if _, err := s.settleDir(ctx, v); err != nil { // a canceled move may have left its copy here
		return err
	}
	if exists(target.path) { // a path that cannot be examined counts as existing, and is kept
		return transfer.Conflictf("node %s already has a directory %s, which a move does not overwrite; "+
			"to see it and the next steps, run: holt volume list --node %[1]s", s.Node, target.path)
	}
	if err := s.beginMove(v, m); err != nil {
		return err
	}
	neededBytes, _ := strconv.ParseInt(r.URL.Query().Get("bytes"), 10, 64) // without an estimate, fillLocal still guards the disk
	if err := s.ensureRoom(ctx, neededBytes); err != nil {
		return err
	}
	return s.fillLocal(ctx, target, r.Body)
}
