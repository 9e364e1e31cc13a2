package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ledger:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "collect":
		listener, err := net.Listen("tcp", args[1])
		if err != nil {
			return err
		}
		return collect(ctx, listener, args[2])
	case len(args) == 5 && args[0] == "write":
		return write(ctx, args[1], args[2], args[3], args[4])
	case len(args) == 2 && args[0] == "judge":
		log, err := os.ReadFile(args[1])
		if err != nil {
			return err
		}
		summary, err := judge(string(log))
		fmt.Print(summary)
		return err
	}
	return errors.New("usage: ledger collect ADDRESS FOLDER | write ADDRESS NAME NODE FILE | judge LOG")
}
