package drbd

import (
	"cmp"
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

// Engine is the DRBD of this machine.
type Engine struct {
	// Handler is the script that the kernel runs, and CallDir has its pipes. The first Attach makes both.
	Handler, CallDir string

	mu        sync.Mutex
	installed bool            // guarded by mu
	waiting   map[string]bool // the pipes of the Calls without an answer; guarded by mu
}

// Resource describes one copy of a volume.
type Resource struct {
	Minor int
	// Image is the disk image, of Size bytes. The metadata is in the same folder.
	Image string
	Size  int64
	// Seed is what Attach writes if the metadata is missing. Without a Seed, that is an error.
	Seed *Seed
	Link Link
	// SharedSize is the size that the images of both copies have.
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

// Command is a change of a device.
type Command string

const (
	// Attach makes the device, with its disk. It is StandAlone then.
	Attach Command = "attach"
	// Connect makes a StandAlone device look for its peer.
	Connect Command = "connect"
	// Disconnect closes the connection without asking the peer. A primary on either side freezes.
	Disconnect Command = "disconnect"
	// Promote makes the device a primary. Without its peer, the kernel makes a Call first, unless it knows the peer to be Outdated.
	Promote Command = "promote"
	// ForcePromote declares the disk UpToDate, and promotes the device.
	ForcePromote Command = "promote by force"
	// Demote ends the role of primary. It fails while the device is open.
	Demote Command = "demote"
	// Abandon takes the disk from a frozen primary, and lets its requests end. Those that were under way end without an error.
	Abandon Command = "abandon"
	// Remove removes the device and its loop devices. It fails while the device is open.
	Remove Command = "remove"
	// Extend follows an image that has become longer.
	Extend Command = "extend"
	// Resize grows a connected primary to SharedSize, after Extend on both sides. The new part must be zeros on both.
	Resize Command = "resize"
)

var (
	// ErrDisk marks the errors of a copy's files.
	ErrDisk = errors.New("its disk image or its metadata cannot be used")
	// ErrPeerSmaller is the error of a Resize that has come before the peer's Extend.
	ErrPeerSmaller = errors.New("the other copy has not grown yet")
)

// Do runs a command. It may wait for a disk, for the peer, or for the answer to a Call.
func (e *Engine) Do(command Command, r Resource) error {
	minor := strconv.Itoa(r.Minor)
	switch command {
	case Attach:
		return e.attach(r)
	case Connect:
		// A silent peer is given up after 6 s. A peer that answers pings and completes no write is given up after 42 s.
		return setup("connect", r.name(), address(r.Link.Local), address(r.Link.Peer), "--protocol=C",
			"--cram-hmac-alg=sha256", "--shared-secret="+r.Link.Secret, "--ping-int=3", "--ping-timeout=30", "--connect-int=2", "--max-buffers=8192")
	case Disconnect:
		return disconnect(r)
	case Promote:
		return setup("primary", minor)
	case ForcePromote:
		return setup("primary", minor, "--force")
	case Demote:
		return setup("secondary", minor)
	case Abandon:
		return abandon(r)
	case Remove:
		return e.remove(r)
	case Extend:
		return extend(r)
	case Resize:
		return resize(r)
	}
	return fmt.Errorf("DRBD has no command %q", command)
}

func setup(args ...string) error { return diskimage.Run("drbdsetup", args...) }

func address(a netip.AddrPort) string {
	if a.Addr().Is6() {
		return "ipv6:" + a.String()
	}
	return "ipv4:" + a.String()
}

func (e *Engine) attach(r Resource) error {
	minor := strconv.Itoa(r.Minor)
	if err := e.install(); err != nil {
		return err
	}
	if err := cmp.Or(setup("new-resource", r.name()), setup("new-minor", r.name(), minor, "0")); err != nil {
		return err
	}
	var disk, metadata string
	err := prepareMetadata(r)
	if err == nil {
		disk, err = loop.Attach(r.Image)
	}
	if err == nil {
		metadata, err = loop.Attach(r.metadata())
	}
	if err == nil {
		err = cmp.Or(loop.Resize(disk), meta(r, metadata, "apply-al")) // after a crash, the kernel demands it
	}
	if err == nil {
		// A resync keeps 1 MiB in flight, and slows down to 4 MiB/s beside other requests.
		err = setup("attach", minor, disk, metadata, "flexible", "--fencing=resource-and-stonith", "--on-io-error=detach",
			"--c-fill-target=2048", "--c-min-rate=4096", "--c-max-rate=1048576")
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDisk, err)
	}
	return nil
}

// disconnect asks the kernel for the addresses, which may differ from the Link's.
func disconnect(r Resource) error {
	text, err := diskimage.Output("drbdsetup", "show", r.name())
	if err != nil {
		return fmt.Errorf("drbdsetup show: %w", err) // its output has the secret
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
		return setup("disconnect", local, peer, "--force")
	}
	return nil
}

// abandon lets the requests end also if the disk does not go, because killed processes wait for them.
func abandon(r Resource) error {
	minor := strconv.Itoa(r.Minor)
	if err := cmp.Or(disconnect(r), setup("detach", minor, "--force")); err != nil {
		return err
	}
	return errors.Join(awaitDiskless(minor), setup("resume-io", minor))
}

// awaitDiskless polls, because a forced detach returns while the disk is only Failed. On such a disk, drbd_adm_resume_io begins
// a new generation of data, and the next connection reports a split brain.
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
	return fmt.Errorf("the disk still hangs after %s, so DRBD may report a split brain later; read dmesg", limit)
}

func (e *Engine) remove(r Resource) error {
	devices, err := e.Status()
	if _, exists := devices[r.Minor]; exists {
		err = setup("down", r.name())
	}
	if err != nil {
		return err
	}
	return loop.DetachBelow(filepath.Dir(r.Image))
}

func extend(r Resource) error {
	if err := reserveMetadata(r.metadata(), r.Size); err != nil {
		return err
	}
	disk, err := loop.Find(r.Image)
	if disk == "" {
		return err
	}
	return loop.Resize(disk)
}

func resize(r Resource) error {
	if size, err := diskimage.Size(r.Device()); err != nil || size >= r.SharedSize {
		return err
	}
	if err := setup("resize", strconv.Itoa(r.Minor), "--assume-clean"); err != nil {
		return err
	}
	return ErrPeerSmaller // the device grows with the peer's answer
}
