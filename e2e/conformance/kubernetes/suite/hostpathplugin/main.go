package main

import (
	"errors"
	"flag"
	"io/fs"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"k8s.io/kubernetes/test/e2e/storage/drivers/csi-test/mock/service"
)

func main() {
	var config service.Config
	endpoint := flag.String("endpoint", "/csi/csi.sock", "the driver's socket")
	proxyEndpoint := flag.String("proxy-endpoint", "", "tcp://ADDRESS to which the suite's driver connects")
	attach := flag.Bool("enable-attach", false, "volumes need ControllerPublishVolume")
	flag.StringVar(&config.DriverName, "drivername", "hostpath.csi.k8s.io", "the driver's name")
	flag.BoolVar(&config.EnableTopology, "enable-topology", false, "the node and the volumes have a topology")
	flag.Int64Var(&config.AttachLimit, "attach-limit", 0, "the most volumes that the node can attach")
	flag.BoolVar(&config.NodeExpansionRequired, "node-expand-required", false, "volumes need NodeExpandVolume")
	for _, name := range []string{"v", "nodeid", "statedir"} {
		flag.String(name, "", "ignored")
	}
	flag.Parse()
	config.DisableAttach = !*attach

	socket := strings.TrimPrefix(*endpoint, "unix://")
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Fatal(err)
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close() // removes the socket
	go func() {
		var err error
		if *proxyEndpoint != "" {
			err = proxy(listener, strings.TrimPrefix(*proxyEndpoint, "tcp://"))
		} else {
			err = serveMock(listener, config)
		}
		if !errors.Is(err, net.ErrClosed) {
			log.Fatal(err)
		}
	}()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	<-stop
}
