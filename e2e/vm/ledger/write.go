package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	// A record is a line with the name of its writer and its number, which counts from 1.
	writerLength = 8
	recordSize   = 32
	// pause leaves an emulated processor some time for the agent.
	pause = 50 * time.Millisecond
)

func record(writer string, number int) []byte {
	return fmt.Appendf(nil, "%s %0*d\n", writer, recordSize-writerLength-2, number)
}

// write appends records to a file until ctx ends.
func write(ctx context.Context, address, name, node, file string) error {
	f, err := openLocked(file)
	if err != nil {
		return err
	}
	defer f.Close()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, name); err != nil {
		return err
	}
	writer := rand.Text()[:writerLength]
	report := func(text string) error {
		if _, err := fmt.Fprintln(conn, writer, node, text); err != nil {
			return err
		}
		_, err := conn.Read(make([]byte, 1))
		return err
	}
	if err := report("start"); err != nil {
		return err
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	runs, count := scan(data)
	for err = report("found" + runs); err == nil && ctx.Err() == nil; time.Sleep(pause) {
		if _, err := f.WriteAt(record(writer, count+1), int64(count)*recordSize); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		count++
		err = report(fmt.Sprint("ack ", count))
	}
	return err
}

// openLocked waits for other writers of the same kernel, because ReadWriteOnce allows two pods on one node.
func openLocked(file string) (*os.File, error) {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	folder, err := os.Open(filepath.Dir(file))
	if err == nil {
		defer folder.Close()
		err = folder.Sync()
	}
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// scan returns the runs of a file as the report has them, and the number of records. It stops at the first damaged record.
func scan(data []byte) (runs string, count int) {
	var last string
	endRun := func() {
		if count > 0 {
			runs += fmt.Sprintf(" %s:%d", last, count)
		}
	}
	for line := range slices.Chunk(data, recordSize) {
		writer := string(line[:min(writerLength, len(line))])
		if !bytes.Equal(line, record(writer, count+1)) {
			break
		}
		if writer != last {
			endRun()
		}
		last = writer
		count++
	}
	endRun()
	return runs, count
}
