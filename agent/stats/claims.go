package stats

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// claimIdleIntervals is how many intervals PVCs are still measured after the last request.
const claimIdleIntervals = 60

// Claim is a pod's volume that is backed by a PersistentVolumeClaim (PVC).
type Claim struct {
	Volume, Name string
	// Dir is where the volume is mounted. The claim is not measured while nothing is mounted there.
	Dir string
	// Whole means that the volume has its own file system, even if Dir shows only a subdirectory of it.
	Whole bool
	// Usage asks the volume's driver instead. It is nil for a volume without a driver.
	Usage func(context.Context) (*nodestats.FS, error)
}

// claims measures the volumes of claims in the background, and only while clients ask for them.
type claims struct {
	cfg      *Config
	log      *slog.Logger
	requests chan struct{}                                    // holds one request
	last     atomic.Pointer[map[types.UID][]nodestats.Volume] // nil while nothing is measured
	busy     sync.Map                                         // the directories of PVCs whose last call is still blocked

	// The rest belongs to run.
	sizes    map[volumeID]size
	nextWalk time.Time
}

// volumeID identifies a volume by its root directory, because several pods may mount the same one.
type volumeID struct{ device, inode uint64 }

// latest returns the last measurement without waiting, and keeps the background measurements running.
func (c *claims) latest() map[types.UID][]nodestats.Volume {
	select {
	case c.requests <- struct{}{}:
	default:
	}
	if all := c.last.Load(); all != nil {
		return *all
	}
	return nil
}

// run measures until ctx is canceled.
func (c *claims) run(ctx context.Context) {
	var due <-chan time.Time // nil while nothing is measured
	var until time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.requests:
			until = time.Now().Add(claimIdleIntervals * c.cfg.Interval)
			if due != nil {
				continue
			}
		case <-due:
			if time.Now().After(until) {
				due = nil
				c.sizes = nil
				c.last.Store(nil)
				continue
			}
		}
		// The free space is published first, because a walk may take long.
		shared := c.measure(ctx)
		if len(shared) > 0 && !time.Now().Before(c.nextWalk) {
			c.walk(ctx, shared)
			c.measure(ctx)
		}
		due = time.After(diskIntervals * c.cfg.Interval)
	}
}

// measure publishes the file system statistics of all PVCs. It returns the volumes that share their file system with other
// data. Their usage comes from the last walk.
func (c *claims) measure(ctx context.Context) (shared map[volumeID]string) {
	shared = map[volumeID]string{}
	all := map[types.UID][]nodestats.Volume{}
	var whole map[uint64]bool
	for _, pod := range c.cfg.Pods() {
		for _, claim := range c.cfg.Claims(pod) {
			found := c.inspect(ctx, claim)
			fs := found.fs
			if fs == nil {
				continue
			}
			mayShare := claim.Usage == nil && !claim.Whole
			if whole == nil && mayShare {
				whole = c.wholeFileSystems()
			}
			if mayShare && !whole[found.mount] {
				shared[found.id] = claim.Dir
				fs.UsedBytes = nil
				fs.InodesUsed = nil
				if s, ok := c.sizes[found.id]; ok {
					used := s.toFS(metav1.Time{})
					fs.UsedBytes = used.UsedBytes
					fs.InodesUsed = used.InodesUsed
				}
			}
			ref := &nodestats.ClaimRef{Name: claim.Name, Namespace: pod.Namespace}
			all[pod.UID] = append(all[pod.UID], nodestats.Volume{FS: *fs, Name: claim.Volume, Claim: ref})
		}
	}
	c.last.Store(&all)
	return shared
}

// claimTimeout is how long one claim may delay the measuring of the others.
const claimTimeout = 5 * time.Second

// mounted is a claim's file system. fs is nil if that is unknown.
type mounted struct {
	fs    *nodestats.FS
	id    volumeID
	mount uint64
}

// inspect gets a PVC's statistics from its driver or its file system. A PVC that hangs is skipped until its last call
// returns. After any failure, the PVC has no statistics. A timeout or an error from the driver is logged, but a failed
// statx or statfs is not.
func (c *claims) inspect(ctx context.Context, claim Claim) mounted {
	if _, busy := c.busy.LoadOrStore(claim.Dir, true); busy {
		return mounted{}
	}
	waitCtx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	found, err := mounts.Await(waitCtx, func() (mounted, error) {
		defer c.busy.Delete(claim.Dir)
		if claim.Usage != nil {
			fs, err := claim.Usage(ctx)
			return mounted{fs: fs}, err
		}
		var st unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, claim.Dir, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_MNT_ID|unix.STATX_TYPE, &st)
		isMountedDir := err == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && st.Mode&unix.S_IFMT == unix.S_IFDIR
		// A failed statx counts as not mounted, which is not worth a warning.
		if !isMountedDir {
			return mounted{}, nil
		}
		id := volumeID{device: unix.Mkdev(st.Dev_major, st.Dev_minor), inode: st.Ino}
		return mounted{fs: fileSystem(claim.Dir), id: id, mount: st.Mnt_id}, nil
	})
	if err != nil && ctx.Err() == nil {
		c.log.Warn("cannot measure a PVC", "claim", claim.Name, "error", err)
	}
	return found
}

// wholeFileSystems returns the IDs of the mounts that show all of their file system. If the mount table cannot be read, it
// logs that and returns an empty map.
func (c *claims) wholeFileSystems() map[uint64]bool {
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		c.log.Warn("cannot read the mount table; measuring all PVCs file by file", "error", err)
	}
	whole := map[uint64]bool{}
	for _, m := range table {
		whole[uint64(m.ID)] = m.Root == "/" || strings.HasPrefix(m.FSType, "nfs") // a walk would load the server
	}
	return whole
}

// walk adds up the files of the volumes, and plans the next walk. A volume that cannot be measured has no size until the
// next walk.
func (c *claims) walk(ctx context.Context, dirs map[volumeID]string) {
	start := time.Now()
	c.sizes = map[volumeID]size{}
	for id, dir := range dirs {
		s, err := measureTree(ctx, dir)
		var st unix.Stat_t
		switch {
		case err != nil && ctx.Err() == nil:
			c.log.Warn("cannot measure the files of a PVC", "error", err)
		case err == nil && unix.Lstat(dir, &st) == nil && id == volumeID{st.Dev, st.Ino}: // skip a volume that was unmounted during the walk
			c.sizes[id] = s
		}
	}
	c.nextWalk = time.Now().Add(walkPauseFactor * time.Since(start))
}

func volumeDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("kubelet_volume_stats_"+name, help, []string{"namespace", "persistentvolumeclaim"}, nil)
}

var (
	volumeCapacity   = volumeDesc("capacity_bytes", "Size of the file system that holds the volume.")
	volumeAvailable  = volumeDesc("available_bytes", "Bytes that can still be written to the volume.")
	volumeUsed       = volumeDesc("used_bytes", "Bytes used by the volume's files.")
	volumeInodes     = volumeDesc("inodes", "Inodes of the file system that holds the volume.")
	volumeInodesFree = volumeDesc("inodes_free", "Free inodes available to the volume.")
	volumeInodesUsed = volumeDesc("inodes_used", "Inodes used by the volume's files.")
)

// Describe sends no descriptions, because deriving them from Collect would start the measurements.
func (m *Meter) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector with the volumes of claims, which a kubelet serves at /metrics.
func (m *Meter) Collect(out chan<- prometheus.Metric) {
	byClaim := map[nodestats.ClaimRef]nodestats.FS{}
	for _, volumes := range m.claims.latest() {
		for _, v := range volumes {
			byClaim[*v.Claim] = v.FS
		}
	}
	for claim, fs := range byClaim {
		for d, value := range map[*prometheus.Desc]*uint64{
			volumeCapacity: fs.CapacityBytes, volumeAvailable: fs.AvailableBytes, volumeUsed: fs.UsedBytes,
			volumeInodes: fs.Inodes, volumeInodesFree: fs.InodesFree, volumeInodesUsed: fs.InodesUsed,
		} {
			if value != nil {
				out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(*value), claim.Namespace, claim.Name)
			}
		}
	}
}
