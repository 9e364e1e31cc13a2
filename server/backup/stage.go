package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/amend"
)

const (
	// pieceSize is how many bytes of a backup one log entry carries. It is small enough not to hold up a slow follower.
	pieceSize = 512 << 10
	// slowPiece is how long a piece may take before the restore slows down. It is a quarter of the default heartbeat timeout.
	slowPiece = 100 * time.Millisecond
	// pieceTimeout is longer than the timeout of other writes, because a late piece costs the whole upload.
	pieceTimeout = time.Minute
)

// amender returns the changes to a backup, given the objects that amend.Needs selects. It is called once, and only after the
// whole file has been verified.
type amender func(held map[fsm.Key][]byte) (changes map[fsm.Key][]byte, err error)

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

// stageObjects writes the objects of the body to the log in pieces, and those that may need changes last. Every server decodes
// each piece as it arrives. If it succeeds, it has read and verified the whole file, and returns the size for fsm.Replace. After
// an error, the pieces that were staged stay until the caller drops them.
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
