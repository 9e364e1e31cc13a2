package transfer

import (
	"context"
	"fmt"
	"io"

	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// ensureRoom fails unless a directory of this size fits on the disk. It takes the room from the trash if that is both
// necessary and enough.
func (s *Service) ensureRoom(ctx context.Context, needed int64) error {
	var free int64
	var err error
	enough := func() bool {
		var available uint64
		available, _, err = datadir.Space(s.Dir)
		free = int64(available)
		return err != nil || free >= needed
	}
	if !enough() && free+s.Inventory.Bytes(s.Dir) >= needed {
		s.Inventory.MakeRoom(ctx, s.Dir, enough)
	}
	if err != nil {
		return fmt.Errorf("measure the free space in %s: %w", s.Dir, err)
	}
	if free < needed {
		return transfer.Conflictf("the volume needs %d MiB, but node %s has only %d MiB free", needed>>20, s.Node, free>>20)
	}
	return nil
}

// roomMaker reads an archive whose extracted size is unknown, and erases trash whenever the disk is about to fill up.
type roomMaker struct {
	archive  io.Reader
	enough   func() bool
	makeRoom func()
	// exhausted is set once the trash has no more room to give, so that not every read asks a server.
	exhausted bool
}

// makingRoom wraps the archive of an import into a local volume.
func (s *Service) makingRoom(ctx context.Context, archive io.Reader) io.Reader {
	// The margin covers what is written between two reads. A disk that cannot be measured counts as having room.
	const margin = 16 << 20
	enough := func() bool {
		free, size, err := datadir.Space(s.Dir)
		return err != nil || free >= max(size/100, min(margin, size/4))
	}
	return &roomMaker{archive: archive, enough: enough, makeRoom: func() { s.Inventory.MakeRoom(ctx, s.Dir, enough) }}
}

func (r *roomMaker) Read(p []byte) (int, error) {
	if !r.exhausted && !r.enough() {
		r.makeRoom()
		r.exhausted = !r.enough()
	}
	return r.archive.Read(p)
}
