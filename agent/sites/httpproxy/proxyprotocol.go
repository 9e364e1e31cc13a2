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

// readProxyHeader reads a PROXY header of version 1 or 2. It returns the client, and the bytes that it read beyond the
// header. The client is peer if the header contains no address, as in a health check.
func readProxyHeader(conn io.Reader, peer netip.Addr) (client netip.Addr, rest []byte, err error) {
	r := bufio.NewReaderSize(conn, maxProxyLine)
	start, err := r.Peek(len(proxySignature))
	if err != nil {
		return peer, nil, err
	}
	read := readProxyLine
	if string(start) == proxySignature {
		read = readProxyBlock
	}
	client, ok := read(r, peer)
	if !ok {
		return peer, nil, errProxyHeader
	}
	rest, err = r.Peek(r.Buffered())
	return plainAddr(client), rest, err
}

// readProxyLine reads a header of version 1. It returns false if the read fails or the header is malformed.
func readProxyLine(r *bufio.Reader, peer netip.Addr) (netip.Addr, bool) {
	raw, err := r.ReadSlice('\n')
	line, ended := strings.CutSuffix(string(raw), "\r\n")
	words := strings.Split(line, " ")
	if err != nil || !ended || len(words) < 2 || words[0] != "PROXY" {
		return peer, false
	}
	if len(words) != 6 || (words[1] != "TCP4" && words[1] != "TCP6") {
		return peer, words[1] == "UNKNOWN"
	}
	source, sourceErr := netip.ParseAddr(words[2])
	_, targetErr := netip.ParseAddr(words[3])
	_, sourcePortErr := strconv.ParseUint(words[4], 10, 16)
	_, targetPortErr := strconv.ParseUint(words[5], 10, 16)
	return source, errors.Join(sourceErr, targetErr, sourcePortErr, targetPortErr) == nil && source.Is4() == (words[1] == "TCP4")
}

// readProxyBlock reads a header of version 2. It returns false if a read fails or the header is malformed.
func readProxyBlock(r *bufio.Reader, peer netip.Addr) (netip.Addr, bool) {
	const (
		commandLocal = 0x20
		commandProxy = 0x21
		tcp4         = 0x11
		tcp6         = 0x21
	)
	var head [16]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return peer, false
	}
	command := head[12]
	family := head[13]
	length := int(binary.BigEndian.Uint16(head[14:]))
	if command == commandProxy && (family == tcp4 || family == tcp6) {
		size := 4
		if family == tcp6 {
			size = 16
		}
		source, err := r.Peek(min(size, length))
		if err != nil || length < 2*size+4 {
			return peer, false
		}
		peer, _ = netip.AddrFromSlice(source) // cannot fail, because source has 4 or 16 bytes
	}
	_, err := r.Discard(length)
	return peer, err == nil && (command == commandLocal || command == commandProxy)
}
