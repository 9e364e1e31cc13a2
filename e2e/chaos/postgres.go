package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path/filepath"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// postgresImage describes an image of the PostgreSQL that Debian has installed on this machine.
func postgresImage() (ociarchive.Spec, error) {
	spec := ociarchive.Spec{Name: "holt.local/postgres:1"}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(found) == 0 {
		return spec, errors.New("this machine has no PostgreSQL; make chaos installs it")
	}
	home := filepath.Dir(filepath.Dir(found[len(found)-1]))
	layer := ociarchive.Layer{
		"/etc/passwd": {Data: []byte("postgres:x:999:999::/:/bin/sh\n")},
		"/bin/sh":     {Link: "/usr/bin/dash"},
		"/tmp/":       {Mode: 0o1777},

		"/var/run/postgresql/": {Mode: 0o1777},
	}
	failures := []error{debianimage.AddPrograms(layer, "dash")}
	for _, name := range []string{"bin/postgres", "bin/initdb", "bin/pg_isready", "lib/plpgsql.so", "lib/dict_snowball.so"} {
		file := filepath.Join(home, name)
		layer[file] = ociarchive.File{Source: file, Mode: 0o755}
		failures = append(failures, debianimage.AddLibraries(layer, file))
	}
	// Debian's build reads the system's time zones.
	layer["/usr/share/zoneinfo/UTC"] = ociarchive.File{Source: "/usr/share/zoneinfo/UTC"}
	err := filepath.WalkDir("/usr/share/postgresql/"+filepath.Base(home), func(file string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			layer[file] = ociarchive.File{Source: file}
		}
		return err
	})
	spec.Layers = []ociarchive.Layer{layer}
	spec.Config = ociv1.ImageConfig{User: "999:999", Env: []string{"PATH=" + home + "/bin", "TZ=UTC"}}
	return spec, errors.Join(append(failures, err)...)
}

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
