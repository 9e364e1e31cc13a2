package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

// collect logs the reports of writers until ctx ends.
func collect(ctx context.Context, listener net.Listener, folder string) error {
	root, err := os.OpenRoot(folder)
	if err != nil {
		return err
	}
	defer root.Close()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			if err := logReports(conn, root); err != nil {
				fmt.Fprintln(os.Stderr, "ledger:", err)
			}
		}()
	}
}

// logReports reads the name of a log, and then reports. It answers each logged report with one byte.
func logReports(conn net.Conn, root *os.Root) error {
	in := bufio.NewReader(conn)
	name, err := in.ReadString('\n')
	if err != nil {
		return err
	}
	log, err := root.OpenFile(strings.TrimSpace(name)+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	for {
		report, err := in.ReadString('\n')
		if err != nil {
			return nil // the writer has ended
		}
		if _, err := fmt.Fprintf(log, "%d %s", time.Now().UnixMilli(), report); err != nil {
			return err
		}
		if _, err := conn.Write([]byte{'\n'}); err != nil {
			return err
		}
	}
}
