package siteprocess

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/fxamacker/cbor/v2"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

// order is a message from the agent to the child. It has one field set.
type order struct {
	Update   *update     `cbor:",omitempty"`
	Listen   uint16      `cbor:",omitempty"` // the port of the listener that comes with the message
	Client   bool        `cbor:",omitempty"` // a client's connection comes with the message
	Scrape   bool        `cbor:",omitempty"` // a socket for the metrics comes with the message
	Counters bool        `cbor:",omitempty"` // a socket for the counters comes with the message
	Dialed   *dialResult `cbor:",omitempty"` // the connection comes with the message
	Drain    bool        `cbor:",omitempty"`
	// EndpointsOf makes Counters ask for the counters of the endpoints in that namespace, instead of those of the routes.
	EndpointsOf string `cbor:",omitempty"`
	// ActivityOf asks for the activity of these targets. A socket for the answer comes with the message.
	ActivityOf []appsleep.Target `cbor:",omitempty"`
	// Check asks for Holt's own requests. A socket for the results comes with the message.
	Check *nodestats.Check `cbor:",omitempty"`
}

// update has the changes since the last update. An entry without data removes its key.
type update struct {
	Table        []byte // nil if the table and the next two fields stay
	Settings     httpproxy.Settings
	Challenges   map[string][]byte
	Certificates map[string]KeyPair
	Users        map[string][]byte
	Endpoints    map[routing.EndpointsKey][]netip.AddrPort
	Marks        map[types.NamespacedName]appsleep.Mark
	ClosedPorts  []uint16
	Silence      *silence.Nodes // nil if it stays
}

type dialResult struct {
	ID    uint64
	Error string
}

// report is a message from the child to the agent. It has one field set.
type report struct {
	Applied bool                  `cbor:",omitempty"` // the last update has been applied
	Taken   bool                  `cbor:",omitempty"` // the child has the next client, and has read none of its bytes
	Dial    *dialRequest          `cbor:",omitempty"`
	Wake    *appsleep.WakeRequest `cbor:",omitempty"`
	Suspect *netip.Addr           `cbor:",omitempty"` // an answer from this endpoint is overdue
}

// dialRequest has the arguments of Config.DialExternal.
type dialRequest struct {
	ID                 uint64
	Namespace, Address string
	Timeout            time.Duration
}

const (
	noFD = -1
	// maxReport bounds a message of the child.
	maxReport = 4 << 10
)

// The options are valid, so there is no error.
var (
	agentDecoding, _ = cbor.DecOptions{MaxArrayElements: math.MaxInt32, MaxMapPairs: math.MaxInt32, UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	childDecoding, _ = cbor.DecOptions{MaxArrayElements: 16, MaxMapPairs: 64, UTF8: cbor.UTF8DecodeInvalid}.DecMode()
)

// frame encodes a message and prefixes it with its length.
func frame(message any) ([]byte, error) {
	body, err := cbor.Marshal(message)
	if err != nil {
		return nil, err
	}
	data := make([]byte, 0, 4+len(body))
	data = binary.BigEndian.AppendUint32(data, uint32(len(body)))
	return append(data, body...), nil
}

// writeOrder attaches a copy of fd to the first byte.
func writeOrder(conn *net.UnixConn, o order, fd int) error {
	data, err := frame(o)
	if err != nil {
		return err
	}
	var rights []byte
	if fd != noFD {
		rights = unix.UnixRights(fd)
	}
	n, _, err := conn.WriteMsgUnix(data, rights, nil)
	if err == nil && n < len(data) {
		_, err = conn.Write(data[n:])
	}
	return err
}

// readOrder returns a nil file if none was sent, or if this process has no descriptor left. It may return a file along with
// an error. The child then exits, which closes the file.
func readOrder(conn *net.UnixConn) (o order, file *os.File, err error) {
	var header [4]byte
	rights := make([]byte, unix.CmsgSpace(4))
	n, rightsLen, _, _, err := conn.ReadMsgUnix(header[:], rights)
	if err != nil {
		return o, nil, err
	}
	if messages, _ := unix.ParseSocketControlMessage(rights[:rightsLen]); len(messages) > 0 { // the kernel wrote them
		if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) > 0 {
			file = os.NewFile(uintptr(fds[0]), "passed socket")
		}
	}
	if _, err := io.ReadFull(conn, header[n:]); err != nil {
		return o, file, err
	}
	body := make([]byte, binary.BigEndian.Uint32(header[:]))
	if _, err := io.ReadFull(conn, body); err != nil {
		return o, file, err
	}
	err = agentDecoding.Unmarshal(body, &o)
	return o, file, err
}

var errBadReport = errors.New("it sent an invalid message")

// readReport uses plain reads, so the kernel discards any descriptors that the child attaches.
func readReport(from io.Reader) (r report, err error) {
	var size uint32
	if err := binary.Read(from, binary.BigEndian, &size); err != nil {
		return r, err
	}
	if size > maxReport {
		return r, fmt.Errorf("%w of %d bytes", errBadReport, size)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(from, body); err != nil {
		return r, err
	}
	if childDecoding.Unmarshal(body, &r) != nil { // the decoder's error is dropped, because it may quote the untrusted child
		return r, errBadReport
	}
	return r, nil
}

// socketPair returns this process's end, and the descriptor of the child's end.
func socketPair() (*net.UnixConn, int, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, noFD, err
	}
	conn, err := connOf(os.NewFile(uintptr(fds[0]), "socket"))
	if err != nil {
		closeFD(fds[1])
		return nil, noFD, err
	}
	return conn.(*net.UnixConn), fds[1], nil
}

// connOf turns a file into a connection and closes the file. A nil file means that no descriptor was left to receive it.
func connOf(file *os.File) (net.Conn, error) {
	if file == nil {
		return nil, unix.EMFILE
	}
	defer file.Close()
	return net.FileConn(file)
}

// detach closes a socket and returns a duplicate of its descriptor that Go's poller does not know. Otherwise the poller
// would wake the agent for every event on the socket.
func detach(socket io.Closer) (int, error) {
	defer socket.Close()
	conn, ok := socket.(syscall.Conn)
	if !ok {
		return noFD, fmt.Errorf("%T is not a socket", socket)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return noFD, err
	}
	fd := noFD
	controlErr := raw.Control(func(original uintptr) { fd, err = copyFD(int(original)) })
	return fd, errors.Join(controlErr, err)
}

func copyFD(fd int) (int, error) { return unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0) }

func closeFD(fd int) {
	if fd != noFD {
		_ = unix.Close(fd) // nothing was written through it
	}
}
