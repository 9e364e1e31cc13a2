package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// say prints numbered lines. Its arguments are the total in megabytes, and the rate in megabytes per second.
func say(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 2 {
		return errUsage
	}
	all, err := number(args[:1], 1<<20)
	if err != nil {
		return err
	}
	rate, err := number(args[1:], 1<<20)
	if err != nil || rate == 0 {
		return errors.Join(err, errUsage)
	}
	const perMegabyte = 10_000 // each line has 100 bytes
	text := strings.Repeat("x", 88)
	to := bufio.NewWriterSize(out, 64<<10)
	begun := time.Now()
	for i := range all * perMegabyte {
		if i%perMegabyte == 0 {
			due := begun.Add(time.Duration(i/perMegabyte) * time.Second / time.Duration(rate))
			if !pause(ctx, time.Until(due)) {
				return nil
			}
		}
		if _, err := fmt.Fprintf(to, "%010d %s\n", i, text); err != nil {
			return err
		}
	}
	return to.Flush()
}

// fill writes the given number of megabytes of zeros to a file, and then waits for SIGTERM.
func fill(ctx context.Context, args []string, _ io.Writer) error {
	if len(args) != 2 {
		return errUsage
	}
	n, err := number(args[1:], 1<<20)
	if err != nil {
		return err
	}
	f, err := os.Create(args[0])
	if err != nil {
		return err
	}
	defer f.Close()
	for range n {
		if _, err := f.Write(make([]byte, 1<<20)); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// echo runs a TCP echo server. It prints a line once it is listening.
func echo(ctx context.Context, args []string, out io.Writer) error {
	port, err := number(args, 1<<16-1)
	if err != nil {
		return err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	fmt.Fprintln(out, "listening on", listener.Addr())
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
			_, _ = io.Copy(conn, conn) // the client notices any missing data
		}()
	}
}
