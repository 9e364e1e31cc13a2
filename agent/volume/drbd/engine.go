package drbd

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/loop"
)

// Engine controls DRBD on this machine.
type Engine struct {
	// Handler is the path of the script that the kernel runs, and CallDir holds its named pipes. The first Attach creates
	// both.
	Handler, CallDir string

	mu        sync.Mutex
	installed bool            // guarded by mu
	waiting   map[string]bool // the pipes of the Calls without an answer; guarded by mu
}

// Resource describes one copy of a volume.
type Resource struct {
	Minor int
	// Image is the disk image, of Size bytes. The metadata is in the same directory.
	Image string
	Size  int64
	// Seed is what Attach writes if the metadata is missing. If Seed is nil, missing metadata is an error.
	Seed *Seed
	Link Link
	// SharedSize is the size of the smaller of the two copies' images.
	SharedSize int64
}

// Link is the connection between two copies.
type Link struct {
	Local, Peer netip.AddrPort
	Secret      string
}

// Device returns the block device. Only a primary can open it.
func (r Resource) Device() string { return "/dev/drbd" + strconv.Itoa(r.Minor) }

func (r Resource) name() string { return "holt-" + strconv.Itoa(r.Minor) }

// Command is an operation on a device.
type Command string

const (
	// Attach creates the device and attaches its disk. The device is then StandAlone.
	Attach Command = "attach"
	// Connect makes a StandAlone device look for its peer.
	Connect Command = "connect"
	// Disconnect closes the connection without asking the peer. A primary on either side freezes.
	Disconnect Command = "disconnect"
	// Promote makes the device a primary. Without its peer, the kernel makes a Call first, unless it knows the peer to be
	// Outdated.
	Promote Command = "promote"
	// ForcePromote declares the disk UpToDate, and promotes the device.
	ForcePromote Command = "promote by force"
	// Demote makes the device a secondary. It fails while the device is open.
	Demote Command = "demote"
	// Abandon detaches the disk of a frozen primary and unblocks its I/O. Writes that were in flight report success
	// although they may be lost, so the processes that use the device must be killed first.
	Abandon Command = "abandon"
	// Remove removes the device and its loop devices. It fails while the device is open.
	Remove Command = "remove"
	// Extend makes the metadata and the loop device match an image that has grown.
	Extend Command = "extend"
	// Resize grows a connected primary to SharedSize, after Extend on both sides. The new part must be zeros on both.
	Resize Command = "resize"
)

var (
	// ErrDisk is wrapped by errors that concern a copy's disk image or metadata.
	ErrDisk = errors.New("its disk image or its metadata cannot be used")
	// ErrPeerSmaller means that Resize must be repeated, because the peer has not confirmed the new size yet.
	ErrPeerSmaller = errors.New("the volume's other copy has not been expanded yet")
)

// Do runs a command. It may wait for a disk, for the peer, or for the answer to a Call.
func (e *Engine) Do(command Command, r Resource) error {
	// Both commands can lead to a resync, which only the handler guards. SELinux's mode can change at any time.
	if command == Attach || command == Connect {
		if err := CheckSELinux(); err != nil {
			return err
		}
	}
	minor := strconv.Itoa(r.Minor)
	switch command {
	case Attach:
		return e.attach(r)
	case Connect:
		// DRBD gives up on a silent peer after 6 s, and on a peer that answers pings but completes no write after 42 s.
		return drbdsetup("connect", r.name(), address(r.Link.Local), address(r.Link.Peer), "--protocol=C",
			"--cram-hmac-alg=sha256", "--shared-secret="+r.Link.Secret, "--ping-int=3", "--ping-timeout=30", "--connect-int=2", "--max-buffers=8192")
	case Disconnect:
		return disconnect(r)
	case Promote:
		return drbdsetup("primary", minor)
	case ForcePromote:
		return drbdsetup("primary", minor, "--force")
	case Demote:
		return drbdsetup("secondary", minor)
	case Abandon:
		return abandon(r)
	case Remove:
		return e.remove(r)
	case Extend:
		return extend(r)
	case Resize:
		return resize(r)
	}
	return fmt.Errorf("unknown DRBD command %q", command)
}

func drbdsetup(args ...string) error { return diskimage.Run("drbdsetup", args...) }

func address(a netip.AddrPort) string {
	if a.Addr().Is6() {
		return "ipv6:" + a.String()
	}
	return "ipv4:" + a.String()
}

// attach creates the device and gives it its disk. If it fails, whatever it has set up stays in the kernel, and the Remove
// command takes it down.
func (e *Engine) attach(r Resource) error {
	minor := strconv.Itoa(r.Minor)
	if err := e.install(); err != nil {
		return err
	}
	if err := drbdsetup("new-resource", r.name()); err != nil {
		return err
	}
	if err := drbdsetup("new-minor", r.name(), minor, "0"); err != nil {
		return err
	}
	if err := attachDisk(r); err != nil {
		return fmt.Errorf("%w: %w", ErrDisk, err)
	}
	return nil
}

// attachDisk gives an existing device its disk image and its metadata, each through a loop device.
// If it fails, the loop devices stay attached. The next attempt reuses them, and the Remove command detaches them.
func attachDisk(r Resource) error {
	if err := prepareMetadata(r); err != nil {
		return err
	}
	disk, err := loop.Attach(r.Image)
	if err != nil {
		return err
	}
	metadata, err := loop.Attach(r.metadata())
	if err != nil {
		return err
	}
	if err := loop.Resize(disk); err != nil {
		return err
	}
	// After a crash, the kernel rejects the disk until its activity log has been applied.
	if err := drbdmeta(r, metadata, "apply-al"); err != nil {
		return err
	}
	// A resync keeps 1 MiB in flight, and slows down to 4 MiB/s while there is other I/O.
	return drbdsetup("attach", strconv.Itoa(r.Minor), disk, metadata, "flexible", "--fencing=resource-and-stonith",
		"--on-io-error=detach", "--c-fill-target=2048", "--c-min-rate=4096", "--c-max-rate=1048576")
}

// disconnect closes the device's connection, if it has one. It asks the kernel for the addresses, because they may differ
// from those in r.Link.
func disconnect(r Resource) error {
	text, err := diskimage.Output("drbdsetup", "show", r.name())
	if err != nil {
		return fmt.Errorf("drbdsetup show: %w", err) // leave out the output, which contains the shared secret
	}
	find := func(host string) string {
		if m := regexp.MustCompile(host + ` \{\s+address\s+(\w+) (\S+);`).FindStringSubmatch(text); m != nil {
			return m[1] + ":" + m[2]
		}
		return ""
	}
	local := find("_this_host")
	peer := find("_remote_host")
	if peer != "" {
		return drbdsetup("disconnect", local, peer, "--force")
	}
	return nil
}

// abandon implements the Abandon command.
func abandon(r Resource) error {
	minor := strconv.Itoa(r.Minor)
	// Detach the disk even if the disconnect fails, but resume I/O only if both have succeeded.
	disconnectErr := disconnect(r)
	detachErr := drbdsetup("detach", minor, "--force")
	if disconnectErr != nil {
		return disconnectErr
	}
	if detachErr != nil {
		return detachErr
	}

	// Resume I/O even if the disk hangs, because the killed processes cannot exit until their requests complete.
	waitErr := awaitDiskless(minor)
	resumeErr := drbdsetup("resume-io", minor)
	return errors.Join(waitErr, resumeErr)
}

// awaitDiskless waits for a forced detach to finish, because the command returns while the disk is still in the state
// Failed. Resuming I/O in that state (drbd_adm_resume_io) would start a new data generation, and the next connection would
// report a split brain.
func awaitDiskless(minor string) error {
	const limit = 30 * time.Second
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		state, err := diskimage.Output("drbdsetup", "dstate", minor)
		if err != nil {
			return fmt.Errorf("drbdsetup dstate: %w: %s", err, strings.TrimSpace(state))
		}
		if !strings.HasPrefix(state, "Failed") {
			return nil
		}
	}
	return fmt.Errorf("the disk is still hanging after %s, so DRBD may report a split brain later; check dmesg", limit)
}

func (e *Engine) remove(r Resource) error {
	devices, err := e.Status()
	if err != nil {
		return err
	}
	if _, exists := devices[r.Minor]; exists {
		if err := drbdsetup("down", r.name()); err != nil {
			return err
		}
	}
	return loop.DetachBelow(filepath.Dir(r.Image))
}

func extend(r Resource) error {
	if err := reserveMetadata(r.metadata(), r.Size); err != nil {
		return err
	}
	disk, err := loop.Find(r.Image)
	if err != nil {
		return err
	}
	if disk == "" {
		return nil // there is no loop device to resize
	}
	return loop.Resize(disk)
}

func resize(r Resource) error {
	if size, err := diskimage.Size(r.Device()); err != nil || size >= r.SharedSize {
		return err
	}
	if err := drbdsetup("resize", strconv.Itoa(r.Minor), "--assume-clean"); err != nil {
		return err
	}
	return ErrPeerSmaller // the device grows only when the peer has answered
}
