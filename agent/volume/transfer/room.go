package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// maxExpansion is about the most that gzip can expand its input.
	maxExpansion = 1024
	// minRead is the smallest limit that a roomGuard puts on a read.
	minRead = 512
)

var errNoRoom = errors.New("the disk has no room left")

// takeRoom returns the bytes that local volumes may still take, which may be negative. If they are fewer than needed, it
// first takes the rest from the trash, provided that the trash has enough.
func (s *Service) takeRoom(ctx context.Context, needed int64) (room int64, err error) {
	enough := func() bool {
		room, _, err = datadir.Room(s.Dir, s.Headroom)
		return err != nil || room >= needed
	}
	if !enough() && room+s.Inventory.Bytes(s.Dir) >= needed {
		s.Inventory.MakeRoom(ctx, s.Dir, enough)
	}
	return room, err
}

// ensureRoom fails unless a directory of this size fits on the disk.
func (s *Service) ensureRoom(ctx context.Context, needed int64) error {
	room, err := s.takeRoom(ctx, needed)
	if err != nil {
		return err
	}
	if room < needed {
		return s.noRoomError(fmt.Sprintf("the volume needs %d MiB", mebibytes(needed)), room)
	}
	return nil
}

// mebibytes rounds up.
func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// noRoomError completes problem with the room that the node has, and with the next steps. The caller has tried takeRoom, which
// would have erased the trash if that helped.
func (s *Service) noRoomError(problem string, room int64) error {
	advice := fmt.Sprintf("free up space on the disk of %s, or use another node", s.Dir)
	trash := s.Inventory.Bytes(s.Dir)
	if trash > 0 {
		advice += fmt.Sprintf(". Erasing the %d MiB in its trash would not be enough", trash>>20)
	}
	return transfer.Conflictf("%s, but node %s has room for only %d MiB before it gets too close to its eviction threshold; %s",
		problem, s.Node, max(room, 0)>>20, advice)
}

// fillLocal fills a local volume, and gives up before the data takes the disk's headroom.
func (s *Service) fillLocal(ctx context.Context, c content, archive io.Reader) error {
	guard := &roomGuard{archive: archive, room: func() (int64, error) { return s.takeRoom(ctx, 0) }}
	err := c.fill(ctx, guard)
	if err == nil || guard.err == nil {
		return err
	}
	// fill has blamed the archive for the failed read, and has removed what it had extracted.
	if !errors.Is(guard.err, errNoRoom) {
		return guard.err
	}
	room, _, err := datadir.Room(s.Dir, s.Headroom)
	if err != nil {
		return err
	}
	return s.noRoomError("the new data must fit beside any old data", room)
}

// roomGuard reads an archive for as long as the disk has room.
type roomGuard struct {
	archive io.Reader
	room    func() (int64, error)
	// err is why the guard has stopped reading.
	err error
}

func (g *roomGuard) Read(p []byte) (int, error) {
	if g.err != nil {
		return 0, g.err
	}
	room, err := g.room()
	if err == nil && room < 0 {
		err = errNoRoom
	}
	if err != nil {
		g.err = err
		return 0, err
	}
	// Read so little that even a compressed archive cannot go far beyond the room before the next check.
	limit := max(room/maxExpansion, minRead)
	return g.archive.Read(p[:min(int64(len(p)), limit)])
}
