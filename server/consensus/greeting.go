package consensus

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/hashicorp/raft"
)

// maxGreeting bounds a greeting on the wire, in bytes. Names have at most 253.
const maxGreeting = 1024

// greeting follows the first byte of a raft connection. It is encoded as a two-byte length and then JSON.
type greeting struct {
	// To is the ID of the server that the connection is meant for. Lineage is the Raft lineage of the server that opened
	// it.
	To      string `json:"to"`
	Lineage string `json:"lineage"`
}

func (g greeting) encode() ([]byte, error) {
	text, err := json.Marshal(g)
	if err != nil {
		return nil, err
	}
	if len(text) > maxGreeting {
		return nil, fmt.Errorf("the handshake message is too long: %d bytes", len(text))
	}
	size := binary.BigEndian.AppendUint16(nil, uint16(len(text)))
	return append(size, text...), nil
}

func readGreeting(from io.Reader) (g greeting, err error) {
	var size [2]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return g, err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxGreeting {
		return g, fmt.Errorf("the handshake message is too long: %d bytes", n)
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(from, text); err != nil {
		return g, err
	}
	err = json.Unmarshal(text, &g)
	return g, err
}

// destination returns ID@address, which the library dials and uses as the key of its connection pool. That is how mux.Dial
// learns the receiver's ID.
func destination(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + string(address))
}

func parseDestination(to raft.ServerAddress) (id, address string, err error) {
	at := strings.LastIndexByte(string(to), '@')
	if at < 0 {
		return "", "", &net.AddrError{Err: "missing server ID in address", Addr: string(to)}
	}
	return string(to[:at]), string(to[at+1:]), nil
}
