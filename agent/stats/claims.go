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

	"github.com/holt-project/holt/internal/contract/nodestats"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// claimsLinger is how many intervals the claims are measured after the last request.
const claimsLinger = 60

// Claim is a volume of a pod that is made of a PersistentVolumeClaim.
type Claim struct {
	Volume, Name string
	// Dir is where the volume is mounted. The claim is not measured while nothing is mounted there.
	Dir string
	// Whole says that the volume has a file system of its own, also if Dir shows only a folder of it.
	Whole bool
	// Usage asks the volume's driver instead. It is nil for a volume without a driver.
	Usage func(context.Context) (*nodestats.FS, error)
}

// claims measures the volumes of claims in the background, and only while clients ask for them.
type claims struct {
	cfg   *Config
	log   *slog.Logger
	asked chan struct{}                                    // holds one request
	last  atomic.Pointer[map[types.UID][]nodestats.Volume] // nil while nothing is measured
	busy  sync.Map                                         // the folders of claims whose call has not returned

	// The rest belongs to run.
	sizes    map[folder]size
	nextWalk time.Time
}

// folder identifies a volume, which several pods may mount.
type folder struct{ device, inode uint64 }

// latest returns the last measurement at once, and keeps the measuring going.
func (c *claims) latest() map[types.UID][]nodestats.Volume {
	select {
	case c.asked <- struct{}{}:
	default:
	}
	if all := c.last.Load(); all != nil {
		return *all
	}
	return nil
}

// run measures until ctx ends.
func (c *claims) run(ctx context.Context) {
	var due <-chan time.Time // nil while nothing is measured
	var until time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.asked:
			until = time.Now().Add(claimsLinger * c.cfg.Interval)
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
		if shared := c.measure(ctx); len(shared) > 0 && !time.Now().Before(c.nextWalk) {
			c.walk(ctx, shared)
			c.measure(ctx)
		}
		due = time.After(diskRounds * c.cfg.Interval)
	}
}

// measure publishes the file systems of all claims. It returns the volumes that are only a folder of their file system.
// These use what the last walk has found.
func (c *claims) measure(ctx context.Context) (shared map[folder]string) {
	shared = map[folder]string{}
	all := map[types.UID][]nodestats.Volume{}
	var whole map[uint64]bool
	for _, pod := range c.cfg.Pods() {
		for _, claim := range c.cfg.Claims(pod) {
			found := c.look(ctx, claim)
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
					used := s.told(metav1.Time{})
					fs.UsedBytes = used.UsedBytes
					fs.InodesUsed = used.InodesUsed
				}
			}
			all[pod.UID] = append(all[pod.UID],
				nodestats.Volume{FS: *fs, Name: claim.Volume, Claim: &nodestats.ClaimRef{Name: claim.Name, Namespace: pod.Namespace}})
		}
	}
	c.last.Store(&all)
	return shared
}

// claimWait is how long one claim may delay the measuring of the others.
const claimWait = 5 * time.Second

// mounted is a claim's file system. fs is nil if that is unknown.
type mounted struct {
	fs    *nodestats.FS
	id    folder
	mount uint64
}

// look asks the claim's driver or its file system. A claim that hangs is left out until its last call has returned.
func (c *claims) look(ctx context.Context, claim Claim) mounted {
	if _, busy := c.busy.LoadOrStore(claim.Dir, true); busy {
		return mounted{}
	}
	wait, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	found, err := mounts.Await(wait, func() (mounted, error) {
		defer c.busy.Delete(claim.Dir)
		if claim.Usage != nil {
			fs, err := claim.Usage(ctx)
			return mounted{fs: fs}, err
		}
		var st unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, claim.Dir, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_MNT_ID|unix.STATX_TYPE, &st)
		if err != nil || st.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 || st.Mode&unix.S_IFMT != unix.S_IFDIR {
			return mounted{}, nil
		}
		return mounted{fileSystem(claim.Dir), folder{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}, st.Mnt_id}, nil
	})
	if err != nil && ctx.Err() == nil {
		c.log.Warn("a claim is not measured", "claim", claim.Name, "error", err)
	}
	return found
}

// wholeFileSystems returns the IDs of the mounts that show all of their file system.
func (c *claims) wholeFileSystems() map[uint64]bool {
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		c.log.Warn("all claims are measured file by file", "error", err)
	}
	whole := map[uint64]bool{}
	for _, m := range table {
		whole[uint64(m.ID)] = m.Root == "/" || strings.HasPrefix(m.FSType, "nfs") // a walk would load the server
	}
	return whole
}

// walk adds up the files of the volumes, and plans the next walk.
func (c *claims) walk(ctx context.Context, dirs map[folder]string) {
	begun := time.Now()
	c.sizes = map[folder]size{}
	for id, dir := range dirs {
		s, err := measureTree(ctx, dir)
		var st unix.Stat_t
		switch {
		case err != nil && ctx.Err() == nil:
			c.log.Warn("the files of a claim are not measured", "error", err)
		case err == nil && unix.Lstat(dir, &st) == nil && id == folder{st.Dev, st.Ino}: // or its pod has ended meanwhile
			c.sizes[id] = s
		}
	}
	c.nextWalk = time.Now().Add(diskShare * time.Since(begun))
}

func volumeDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("kubelet_volume_stats_"+name, help, []string{"namespace", "persistentvolumeclaim"}, nil)
}

var (
	volumeCapacity   = volumeDesc("capacity_bytes", "Size of the file system that holds the volume.")
	volumeAvailable  = volumeDesc("available_bytes", "Bytes that can still be written to the volume.")
	volumeUsed       = volumeDesc("used_bytes", "Bytes that the volume's files take.")
	volumeInodes     = volumeDesc("inodes", "Inodes of the file system that holds the volume.")
	volumeInodesFree = volumeDesc("inodes_free", "Inodes that the volume can still get.")
	volumeInodesUsed = volumeDesc("inodes_used", "Inodes that the volume's files take.")
)

// Describe describes nothing, because a call of Collect would start the measuring.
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
