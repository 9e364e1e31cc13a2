package sshinstall

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"
)

const (
	// probeTimeout allows for two lost SYN packets.
	probeTimeout = 4 * time.Second
	// apiName is in the certificate of every server.
	apiName = "kubernetes.default.svc"
)

var errOtherMachine = errors.New("another machine or program answers there")

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// target is an address, and the proof that the expected machine answers there. An open port proves nothing, because the same
// private address exists in many networks.
type target struct {
	Address string `json:"address"`
	// Nonce is what a machine without Holt sends to every client.
	Nonce string `json:"nonce"`
	// AuthorityPEM has signed the certificate of a running server.
	AuthorityPEM []byte `json:"authorityPEM"`
}

// probe connects to the target, and returns the local address of that connection.
func probe(ctx context.Context, dial DialFunc, t target) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", t.Address)
	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		err = opErr.Err // the caller's message has the address
	}
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(probeTimeout)); err != nil {
		return netip.Addr{}, err
	}
	if !t.answers(conn) {
		return netip.Addr{}, errOtherMachine
	}
	local, err := netip.ParseAddrPort(conn.LocalAddr().String())
	return local.Addr().Unmap(), err
}

func (t target) answers(conn net.Conn) bool {
	if t.Nonce != "" {
		answer := make([]byte, len(t.Nonce))
		_, err := io.ReadFull(conn, answer)
		return err == nil && string(answer) == t.Nonce
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(t.AuthorityPEM)
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: apiName, NextProtos: []string{"http/1.1"}}
	return tls.Client(conn, config).Handshake() == nil
}

// answerProbes sends the nonce to every client, until the listener is closed.
func answerProbes(listener net.Listener, nonce string) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		_, _ = io.WriteString(conn, nonce) // it fits into the socket's buffer, and a failure only fails that probe
		_ = conn.Close()
	}
}
