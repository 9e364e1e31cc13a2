package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// pieceSize is how many bytes of a backup one log entry carries. It is small enough not to hold up a slow follower.
	pieceSize = 512 << 10
	// A backup is small if its body is below smallBody bytes, and its decoded objects are below smallState bytes. A single
	// log entry can decode that in about a second.
	smallBody  = 8 << 20
	smallState = 32 << 20
	// slowPiece is how long a piece may take before the restore slows down. It is a quarter of the default heartbeat timeout.
	slowPiece = 100 * time.Millisecond
	// pieceTimeout is longer than the timeout of other writes, because a late piece costs the whole upload.
	pieceTimeout = time.Minute
)

// stage writes the body to the Raft log in pieces, and returns the size for fsm.Replace. If it succeeds, it has read and
// verified the whole file.
//
// A small backup is staged as plain bytes, a format that older releases can read, so the format does not prevent a
// rollback. The restore itself may: while any restore is in the log, package consensus rejects a binary that lacks any
// of this build's kinds, whether or not the backup contains that kind (see kindGate.checkLog).
func (r *Restorer) stage(ctx context.Context, id string, body io.Reader) (uint64, error) {
	head, err := io.ReadAll(io.LimitReader(body, smallBody))
	if err != nil {
		return 0, err
	}
	body = io.MultiReader(bytes.NewReader(head), body)
	log := pacedLog{r.log}
	if isSmall(head) {
		return stageBytes(ctx, log, id, body)
	}
	unsupported := r.log.TakesLarge(ctx)
	if unsupported == nil {
		return stageObjects(ctx, log, id, body)
	}
	// Some server may be too old for staged objects. Plain bytes still work, up to fsm.MaxStaged.
	size, err := stageBytes(ctx, log, id, body)
	if errors.Is(err, fsm.ErrStagedTooLarge) {
		err = fmt.Errorf("%w: %w", ErrTooLarge, unsupported)
	}
	return size, err
}

// pacedLog sleeps after a slow piece for as long as the piece took. Raft's heartbeats share CPUs, disks and network links
// with the pieces, and would otherwise starve on a slow machine.
type pacedLog struct{ Log }

func (l pacedLog) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, pieceTimeout)
	defer cancel()
	res, err := l.Log.ProposeCommand(bounded, c)
	took := time.Since(began)
	if err == nil && took > slowPiece {
		sleep.For(ctx, took) // if ctx ends, the next command fails
	}
	return res, err
}

func isSmall(head []byte) bool {
	if len(head) == smallBody {
		return false
	}
	contents, _ := fsm.ReadContents(bytes.NewReader(head)) // staging reports the damage
	var size int64
	for _, u := range contents.Usage {
		size += u.Bytes
	}
	return size < smallState
}

// stageBytes stages the body as it is. Every server holds all of it, and decodes it in one step. After an error, the pieces
// that were staged stay until the caller drops them.
func stageBytes(ctx context.Context, log Log, id string, body io.Reader) (uint64, error) {
	piece := make([]byte, pieceSize)
	var size uint64
	for {
		n, err := io.ReadFull(body, piece)
		if n > 0 {
			if _, err := propose(ctx, log, fsm.Stage{ID: id, Offset: size, Data: piece[:n]}); err != nil {
				return size, err
			}
			size += uint64(n)
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF): // from ReadFull: this was the last piece
			return size, nil
		case err != nil:
			return size, err
		}
	}
}

// stageObjects stages the objects of the body. Every server decodes each piece as it arrives. After an error, the pieces
// that were staged stay until the caller drops them.
func stageObjects(ctx context.Context, log Log, id string, body io.Reader) (uint64, error) {
	count, err := fsm.SplitSnapshot(body, id, pieceSize, func(piece fsm.Stage, resources []string) error {
		for _, resource := range resources {
			if err := log.Stores(ctx, resource); err != nil {
				return err
			}
		}
		_, err := propose(ctx, log, piece)
		return err
	})
	if errors.Is(err, fsm.ErrBadSnapshot) && !errors.Is(err, ErrUnsuitable) {
		return 0, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return count, err
	}
	_, err = io.Copy(io.Discard, body) // reading to the end verifies the checksum
	return count, err
}

// propose commits one command of a restore. It fails with ErrUnsuitable if the state machine rejects the content.
func propose(ctx context.Context, log Log, c fsm.Encoder) (fsm.Result, error) {
	res, err := log.ProposeCommand(ctx, c)
	switch {
	case err != nil:
		return res, err
	case res.Err == nil, errors.Is(res.Err, fsm.ErrNotStaged):
		return res, res.Err
	}
	return res, fmt.Errorf("%w: %w", ErrUnsuitable, res.Err)
}
