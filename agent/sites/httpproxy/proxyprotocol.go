package httpproxy

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net/netip"
	"strconv"
	"strings"
)

const (
	proxySignature = "\r\n\r\n\x00\r\nQUIT\n"
	maxProxyLine   = 107
)

var errProxyHeader = errors.New("the peer sent no valid PROXY header; turn the PROXY protocol on in the load balancer")

// proxyHeader describes the connection that a load balancer has accepted.
type proxyHeader struct {
	client netip.Addr
	port   uint16 // the port that the client connected to, or 0 if it is unknown
}

// readProxyHeader reads a PROXY header of version 1 or 2. It also returns the bytes that it read beyond the header. The
// client is peer if the header contains no address, as in a health check.
func readProxyHeader(conn io.Reader, peer netip.Addr) (header proxyHeader, rest []byte, err error) {
	r := bufio.NewReaderSize(conn, maxProxyLine)
	start, err := r.Peek(len(proxySignature))
	if err != nil {
		return proxyHeader{}, nil, err
	}
	read := readProxyLine
	if string(start) == proxySignature {
		read = readProxyBlock
	}
	header, ok := read(r, peer)
	if !ok {
		return proxyHeader{}, nil, errProxyHeader
	}
	header.client = plainAddr(header.client)
	rest, err = r.Peek(r.Buffered())
	return header, rest, err
}

// readProxyLine reads a header of version 1. It returns false if the read fails or the header is malformed.
func readProxyLine(r *bufio.Reader, peer netip.Addr) (proxyHeader, bool) {
	raw, err := r.ReadSlice('\n')
	line, ended := strings.CutSuffix(string(raw), "\r\n")
	words := strings.Split(line, " ")
	if err != nil || !ended || len(words) < 2 || words[0] != "PROXY" {
		return proxyHeader{}, false
	}
	if len(words) != 6 || (words[1] != "TCP4" && words[1] != "TCP6") {
		return proxyHeader{client: peer}, words[1] == "UNKNOWN"
	}
	source, sourceErr := netip.ParseAddr(words[2])
	_, targetErr := netip.ParseAddr(words[3])
	_, sourcePortErr := strconv.ParseUint(words[4], 10, 16)
	targetPort, targetPortErr := strconv.ParseUint(words[5], 10, 16)
	valid := errors.Join(sourceErr, targetErr, sourcePortErr, targetPortErr) == nil && source.Is4() == (words[1] == "TCP4")
	return proxyHeader{client: source, port: uint16(targetPort)}, valid
}

// readProxyBlock reads a header of version 2. It returns false if a read fails or the header is malformed.
func readProxyBlock(r *bufio.Reader, peer netip.Addr) (proxyHeader, bool) {
	const (
		commandLocal = 0x20
		commandProxy = 0x21
		tcp4         = 0x11
		tcp6         = 0x21
	)
	var head [16]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return proxyHeader{}, false
	}
	command := head[12]
	family := head[13]
	length := int(binary.BigEndian.Uint16(head[14:]))
	header := proxyHeader{client: peer}
	if command == commandProxy && (family == tcp4 || family == tcp6) {
		size := 4
		if family == tcp6 {
			size = 16
		}
		// The block begins with the source address, the target address, the source port and the target port.
		end := 2*size + 4
		block, err := r.Peek(min(end, length))
		if err != nil || length < end {
			return proxyHeader{}, false
		}
		header.client, _ = netip.AddrFromSlice(block[:size]) // cannot fail, because size is 4 or 16
		header.port = binary.BigEndian.Uint16(block[end-2:])
	}
	_, err := r.Discard(length)
	return header, err == nil && (command == commandLocal || command == commandProxy)
}
