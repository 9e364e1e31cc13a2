package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
)

// query runs one statement over a connection of its own, and returns the first column of its rows. It speaks version 3 of
// PostgreSQL's protocol, without a password. A statement has been committed when the server is ready for the next.
func query(ctx context.Context, address, statement string) ([]string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	in := bufio.NewReader(conn)
	exchange := func(kind, body string) ([]string, error) {
		if _, err := conn.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body))), body...)); err != nil {
			return nil, err
		}
		return readUntilReady(in)
	}
	if _, err := exchange("", "\x00\x03\x00\x00user\x00postgres\x00\x00"); err != nil {
		return nil, err
	}
	return exchange("Q", statement+"\x00")
}

func readUntilReady(in io.Reader) (rows []string, err error) {
	for {
		var head [5]byte // the type, and a length that counts itself
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return nil, err
		}
		body, err := io.ReadAll(io.LimitReader(in, int64(binary.BigEndian.Uint32(head[1:]))-4))
		const beforeValue = 6 // the number of columns, and the length of the first
		switch {
		case err != nil:
			return nil, err
		case head[0] == 'Z':
			return rows, nil
		case head[0] == 'E':
			return nil, fmt.Errorf("the database answers: %s", bytes.ReplaceAll(body, []byte{0}, []byte{' '}))
		case head[0] == 'D' && len(body) >= beforeValue:
			rows = append(rows, string(body[beforeValue:]))
		}
	}
}
