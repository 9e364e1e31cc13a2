package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus/disk"
)

// DefaultDiskReserve is the Config.DiskReserve of a real server. It holds several thousand deletions.
const DefaultDiskReserve = 32 << 20

const (
	// spaceInterval is how often a server measures its disk and refills its reserve.
	spaceInterval = time.Second
	// fullHandoverDelay follows a failed handover, because each attempt holds writes back.
	fullHandoverDelay = 10 * time.Second
)

// FreeSpaceAdvice tells the operator how to free space on a server through the API.
const FreeSpaceAdvice = "delete images or PersistentVolumeClaims on that machine that you do not need, including the PVCs' evicted pods, " +
	"and then run \"holt volume trash empty --node NODE\""

// MakeRoomToStart frees a little of the reserve in dataDir if its disk is full. A server that writes files before it calls
// Open calls this first.
func MakeRoomToStart(dataDir string) { disk.MakeRoomToStart(dataDir) }

// DiskPressure returns the pressure that limits the cluster's writes. Only the leader knows about the other servers' disks, so a
// follower returns the pressure on its own.
func (s *Server) DiskPressure() disk.Pressure {
	if _, _, isLeader := s.Leader(); !isLeader {
		return s.space.own().Pressure
	}
	pressure, _ := s.space.shortage() // the error only describes the pressure
	return pressure
}

// withDiskAdvice adds the next step to an error that stops the server, if a full disk has caused it.
func withDiskAdvice(err error, dataDir string) error {
	if !datadir.IsFull(err) {
		return err
	}
	return fmt.Errorf("%w; the disk is full: free some space on it without deleting anything in %s, and start the server again",
		err, dataDir)
}

// diskSpace keeps this server's reserve filled, and decides which writes the leader rejects for lack of space.
type diskSpace struct {
	cfg     Config
	reserve *disk.Reserve // nil if the server keeps none
	store   *fsm.Store
	members *membership
}

// keepReserve creates the reserve, and returns nil if the server keeps none. A failure is only logged, because a server
// without a reserve is better than no server.
func keepReserve(cfg Config, storage disk.Storage) *disk.Reserve {
	if cfg.DiskReserve == 0 || storage.Reserve == nil {
		return nil
	}
	if err := storage.Reserve.Keep(cfg.DiskReserve); err != nil {
		cfg.Log.Warn("cannot reserve disk space for the Raft log", "error", err)
	}
	return storage.Reserve
}

// own returns the latest measurement of this server's disk.
func (d *diskSpace) own() disk.Space {
	if d.reserve == nil {
		return disk.Space{}
	}
	return d.reserve.Space()
}

// refillLoop refills the reserve and logs changes of the pressure, until the server closes.
func (d *diskSpace) refillLoop() {
	logged := disk.NoPressure
	failing := false
	for sleep.UntilBeat(d.members.life.ctx, spaceInterval) {
		err := d.reserve.Refill()
		if err != nil && !failing {
			d.cfg.Log.Warn("cannot reserve disk space for the Raft log", "error", err)
		}
		failing = err != nil

		space := d.own()
		if space.Pressure == logged {
			continue
		}
		logged = space.Pressure
		if space.Pressure == disk.NoPressure {
			d.cfg.Log.Info("the disk has free space again")
			continue
		}
		d.cfg.Log.Warn("the disk is full, so the server is using its reserve; "+FreeSpaceAdvice,
			"dir", d.cfg.DataDir, "reserveMiB", space.Reserved>>20)
	}
}

// handoverLoop gives leadership to a voter with free space while this server leads with a full disk. It runs until the
// server closes.
func (d *diskSpace) handoverLoop(h *handover) {
	delay := sleep.ToBeat(spaceInterval)
	for sleep.For(h.life.ctx, delay) {
		delay = sleep.ToBeat(spaceInterval)
		if d.own().Pressure == disk.NoPressure || !h.leadership.leads() || d.members.isNewLeader() {
			continue
		}
		if !slices.ContainsFunc(d.liveVoters(), func(v voterDisk) bool { return v.pressure == disk.NoPressure }) {
			continue
		}
		err := h.tryCandidates(h.life.ctx, func(ctx context.Context, target raft.Server) error {
			if h.peers.diskPressure(target.ID) != disk.NoPressure {
				return fmt.Errorf("the disk of %s is full too", nameOf(target.ID))
			}
			return h.transferTo(ctx, target)
		})
		if err != nil {
			d.cfg.Log.Warn("failed to hand leadership to a server with free disk space", "error", err)
			delay = fullHandoverDelay
		}
	}
}

// voterDisk is the state of one voter's disk.
type voterDisk struct {
	name     string
	pressure disk.Pressure
}

// liveVoters returns this server, which must be the leader, and the voters that it is in contact with. A new leader counts
// all voters. Otherwise it would reject writes if the full server that it took over from was the first to answer.
func (d *diskSpace) liveVoters() []voterDisk {
	var live []voterDisk
	for _, v := range d.members.voters() {
		if v.ID == d.members.leadership.self.id {
			live = append(live, voterDisk{d.cfg.Name, d.own().Pressure})
		} else if d.members.inContact(v.ID) || d.members.isNewLeader() {
			live = append(live, voterDisk{nameOf(v.ID), d.members.peers.diskPressure(v.ID)})
		}
	}
	return live
}

// shortage returns the pressure that limits the leader's writes. Unless that is NoPressure, it also returns an ErrDiskFull
// that lists the full disks.
//
// The limit is the pressure on the best majority of the voters. The cluster survives if the others use up their reserves
// and exit, and a leader among them is about to hand over. If that handover keeps failing, the leader protects the second
// half of its own reserve.
func (d *diskSpace) shortage() (disk.Pressure, error) {
	own := d.own().Pressure
	allHaveRoom := own == disk.NoPressure && !d.members.peers.anyDiskIsFull()
	if d.reserve == nil || allHaveRoom {
		return disk.NoPressure, nil
	}
	live := d.liveVoters()
	slices.SortStableFunc(live, func(a, b voterDisk) int { return int(a.pressure - b.pressure) })
	majority := live[:min(len(live), quorum(len(d.members.voters())))]
	pressure := own
	if len(majority) > 0 && own != disk.ReserveLow {
		pressure = majority[len(majority)-1].pressure
	}
	if pressure == disk.NoPressure {
		return disk.NoPressure, nil
	}

	var full []string
	for _, v := range live {
		if v.pressure != disk.NoPressure {
			full = append(full, v.name)
		}
	}
	return pressure, fmt.Errorf("%w on %s, so the cluster accepts only deletions and essential updates; %s",
		ErrDiskFull, strings.Join(full, " and "), FreeSpaceAdvice)
}

// check returns ErrDiskFull, keyed by position in ops, for each op that may not use the reserve. The map is nil if no op is
// rejected.
func (d *diskSpace) check(ops []fsm.Op) (rejected map[int]error) {
	pressure, diskFull := d.shortage()
	if diskFull == nil {
		return nil
	}
	rule := reserveRule{view: d.store.View(), decode: d.cfg.Decode, reserveIsLow: pressure == disk.ReserveLow}
	for i, op := range ops {
		if rule.accepts(op) {
			continue
		}
		if rejected == nil {
			rejected = map[int]error{}
		}
		rejected[i] = diskFull
	}
	return rejected
}

// checkCommand rejects the pieces of a restore while the disk is full.
func (d *diskSpace) checkCommand(c fsm.Encoder) error {
	stage, isStage := c.(fsm.Stage)
	if !isStage || stage.Drop {
		return nil
	}
	_, diskFull := d.shortage()
	return diskFull
}
