package main

import (
	"io"
	"net"
)

// proxy pairs each client with a connection to the TCP address. The suite opens these in advance, through port forwarding.
func proxy(clients net.Listener, address string) error {
	drivers, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer drivers.Close()
	for {
		client, err := clients.Accept()
		if err != nil {
			return err
		}
		driver, err := drivers.Accept()
		if err != nil {
			return err
		}
		go forward(driver, client)
		go forward(client, driver)
	}
}

func forward(to, from net.Conn) {
	defer to.Close()
	_, _ = io.Copy(to, from) // the peers see a failure as the end of the connection
}
