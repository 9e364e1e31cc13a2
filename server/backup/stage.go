package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/amend"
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

// amender returns the changes to a backup, given the objects that amend.Needs selects. It is called once, and only after the
// whole file has been verified.
type amender func(held map[fsm.Key][]byte) (changes map[fsm.Key][]byte, err error)

// stage writes the amended body to the Raft log in pieces, and returns the size for fsm.Replace. If it succeeds, it has read
// and verified the whole file.
//
// A small backup is staged as plain bytes, a format that older releases can read, so the format does not prevent a
// rollback. The restore itself may: while any restore is in the log, package consensus rejects a binary that lacks any
// of this build's kinds, whether or not the backup contains that kind (see kindGate.checkLog).
func (r *Restorer) stage(ctx context.Context, id string, body io.Reader, changes amender) (uint64, error) {
	head, err := io.ReadAll(io.LimitReader(body, smallBody))
	if err != nil {
		return 0, err
	}
	body = io.MultiReader(bytes.NewReader(head), body)
	log := pacedLog{r.log}
	if isSmall(head) {
		return stageBytes(ctx, log, id, body, changes)
	}
	unsupported := r.log.TakesLarge(ctx)
	if unsupported == nil {
		return stageObjects(ctx, log, id, body, changes)
	}
	// Some server may be too old for staged objects. Plain bytes still work, up to fsm.MaxStaged.
	size, err := stageBytes(ctx, log, id, body, changes)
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

// stageBytes stages the body as one snapshot. Every server holds all of it, and decodes it in one step. A snapshot must be in
// key order, so the leader reads all of it before it stages anything. After an error, the pieces that were staged stay until
// the caller drops them.
func stageBytes(ctx context.Context, log Log, id string, body io.Reader, changes amender) (uint64, error) {
	snapshot, err := amendedBytes(body, changes)
	if err != nil {
		return 0, err
	}
	var size uint64
	for piece := range slices.Chunk(snapshot, pieceSize) {
		if _, err := propose(ctx, log, fsm.Stage{ID: id, Offset: size, Data: piece}); err != nil {
			return size, err
		}
		size += uint64(len(piece))
	}
	return size, nil
}

// amendedBytes reads the whole body, and returns it with the changes. Without changes, the bytes stay as they are.
func amendedBytes(body io.Reader, changes amender) ([]byte, error) {
	snapshot, err := io.ReadAll(io.LimitReader(body, fsm.MaxStaged+1))
	if err != nil {
		return nil, err
	}
	if len(snapshot) > fsm.MaxStaged {
		return nil, fsm.ErrStagedTooLarge
	}
	held, err := fsm.ReadObjects(bytes.NewReader(snapshot), amend.Needs)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsuitable, err)
	}
	changed, err := changes(held)
	if err != nil || len(changed) == 0 {
		return snapshot, err
	}
	var rewritten bytes.Buffer
	rewritten.Grow(len(snapshot) + pieceSize)
	if err := fsm.RewriteSnapshot(&rewritten, bytes.NewReader(snapshot), changed); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsuitable, err)
	}
	return rewritten.Bytes(), nil
}

// stageObjects stages the objects of the body, and those that may need changes last. Every server decodes each piece as it
// arrives. After an error, the pieces that were staged stay until the caller drops them.
func stageObjects(ctx context.Context, log Log, id string, body io.Reader, changes amender) (uint64, error) {
	verifyAndAmend := func(held map[fsm.Key][]byte) (map[fsm.Key][]byte, error) {
		if _, err := io.Copy(io.Discard, body); err != nil { // reading to the end verifies the checksum
			return nil, err
		}
		return changes(held)
	}
	count, err := fsm.SplitAmended(body, id, pieceSize, amend.Needs, verifyAndAmend, func(piece fsm.Stage, resources []string) error {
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
	return count, err
}

// readForAmending reads and verifies a whole body, and keeps only the objects that amend.Needs selects.
func readForAmending(body io.Reader) (map[fsm.Key][]byte, error) {
	held, err := fsm.ReadObjects(body, amend.Needs)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	_, err = io.Copy(io.Discard, body) // reading to the end verifies the checksum
	return held, err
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
