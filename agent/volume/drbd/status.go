package drbd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"sync"
)

const statusFile = "/proc/drbd"

// Connection is the state of a device's connection. The states are ordered.
type Connection uint8

const (
	// Down devices have neither a disk nor a connection, or do not exist.
	Down Connection = iota
	// StandAlone devices do not try to reach their peer.
	StandAlone
	// Connecting devices wait for their peer, or have just lost it.
	Connecting
	// Syncing devices are connected, and prepare or run a resync.
	Syncing
	// Connected devices are connected, and no resync is in progress.
	Connected
)

// Disk is the state of a disk, in the kernel's order.
type Disk uint8

const (
	// Diskless devices have no disk, or a disk that has failed.
	Diskless Disk = iota
	// Inconsistent disks are new, or half resynced.
	Inconsistent
	// Outdated disks are known to lack writes.
	Outdated
	// Unknown is the state of a disconnected peer's disk.
	Unknown
	// Consistent disks have just been attached, and may be missing writes.
	Consistent
	// UpToDate disks lack no write that the kernel knows of.
	UpToDate
)

// Status is what the kernel knows about a device. The zero value is a device that does not exist.
type Status struct {
	Connection           Connection
	Disk, PeerDisk       Disk
	Primary, PeerPrimary bool
	// Frozen is true while the device's I/O is suspended.
	Frozen bool
	// Received is true if data has arrived from the peer since the disk was attached.
	Received bool
}

// Linked reports whether the device reaches its peer.
func (s Status) Linked() bool { return s.Connection >= Syncing }

// Status returns the devices by their minor numbers. A machine without the module has none.
func (*Engine) Status() (map[int]Status, error) {
	text, err := os.ReadFile(statusFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return parseStatus(string(text))
}

// parseStatus reads the format of drbd_seq_show, in the kernel's drbd_proc.c.
func parseStatus(text string) (map[int]Status, error) {
	devices := map[int]Status{}
	for _, m := range deviceLines().FindAllStringSubmatch(text, -1) {
		minor, _ := strconv.Atoi(m[1]) // the pattern matches only digits
		if m[2] == "Unconfigured" {
			devices[minor] = Status{}
			continue
		}
		if m[3] == "" {
			return nil, fmt.Errorf("cannot parse %s: the status of device %d is in an unknown format", statusFile, minor)
		}
		devices[minor] = Status{
			Connection:  connectionOf(m[2]),
			Primary:     m[3] == "Primary",
			PeerPrimary: m[4] == "Primary",
			Disk:        diskOf(m[5]),
			PeerDisk:    diskOf(m[6]),
			Frozen:      m[7] == "s",
			Received:    m[8] != "0",
		}
	}
	return devices, nil
}

var deviceLines = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^ *(\d{1,7}): cs:(\w+)(?: ro:(\w+)/(\w+) ds:(\w+)/(\w+) . ([rs]).*\n +ns:\d+ nr:(\d+))?`)
})

func connectionOf(word string) Connection {
	switch word {
	case "StandAlone":
		return StandAlone
	case "Connected", "VerifyS", "VerifyT":
		return Connected
	case "StartingSyncS", "StartingSyncT", "WFBitMapS", "WFBitMapT", "WFSyncUUID", "SyncSource", "SyncTarget", "PausedSyncS", "PausedSyncT":
		return Syncing
	}
	return Connecting
}

func diskOf(word string) Disk {
	switch word {
	case "Diskless", "Failed":
		return Diskless
	case "Inconsistent":
		return Inconsistent
	case "Outdated":
		return Outdated
	case "Consistent":
		return Consistent
	case "UpToDate":
		return UpToDate
	}
	return Unknown // also while a disk is being attached
}
