package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/holt-project/holt/e2e/programs/csi/attacher"
	"github.com/holt-project/holt/e2e/programs/csi/driver"
	"github.com/holt-project/holt/e2e/programs/csi/registrar"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	flag.Int("v", 0, "ignored: every call is logged")
	run := driver.Run
	switch filepath.Base(os.Args[0]) {
	case "csi-node-driver-registrar":
		run = registrar.Run
	case "csi-attacher":
		run = attacher.Run
	}
	if err := run(ctx); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}
