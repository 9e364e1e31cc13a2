package neighbor

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// frameType is the first of IEEE 802's EtherTypes for local use.
const frameType = 0x88b5

// A frame has frameHeader, the kind, the multicast flag, the grace period in milliseconds, the target and the sender.
// The header ends with the version. Receivers ignore further bytes.
const (
	frameHeader = "holt\x01"
	frameLength = len(frameHeader) + 4 + 2*16
)

func (m Message) encodeFrame() []byte {
	fields := []byte{byte(m.Kind), 0}
	if m.Multicast {
		fields[1] = 1
	}
	fields = binary.BigEndian.AppendUint16(fields, uint16(m.Grace.Milliseconds()))
	target := m.Target.As16()
	sender := m.Sender.As16()
	return slices.Concat([]byte(frameHeader), fields, target[:], sender[:])
}

// decodeFrame returns the zero message for any other packet.
func decodeFrame(packet []byte) Message {
	p, ok := bytes.CutPrefix(packet, []byte(frameHeader))
	if !ok || len(packet) < frameLength || Kind(p[0]) < Request || Kind(p[0]) > Pause {
		return Message{}
	}
	return Message{
		Kind:      Kind(p[0]),
		Frame:     true,
		Multicast: p[1] == 1,
		Grace:     time.Duration(binary.BigEndian.Uint16(p[2:])) * time.Millisecond,
		Target:    netip.AddrFrom16([16]byte(p[4:])).Unmap(),
		Sender:    netip.AddrFrom16([16]byte(p[20:])).Unmap(),
	}
}
