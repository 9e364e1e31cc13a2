package recovery

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/cluster/bootstrap"
)

// oldServerTimeout bounds the connection to one server of the backup, and then the handshake.
const oldServerTimeout = 2 * time.Second

// oldServers returns the addresses of the servers that were alive when the backup was saved.
func oldServers(v fsm.View) (addresses []string) {
	o, ok := v.Get(bootstrap.EndpointsKey)
	if !ok {
		return nil
	}
	slice := o.Value.(*discoveryv1.EndpointSlice)
	for _, e := range slice.Endpoints {
		if len(e.Addresses) > 0 && len(slice.Ports) > 0 && slice.Ports[0].Port != nil {
			addresses = append(addresses, net.JoinHostPort(e.Addresses[0], strconv.Itoa(int(*slice.Ports[0].Port))))
		}
	}
	return addresses
}

// checkGone fails if one of the old servers is still running, or may be. Agents would trust both it and the restored server,
// and so follow two different states.
func (r *restore) checkGone(ctx context.Context, addresses []string) error {
	config, err := r.identity.ClientTLS()
	if err != nil {
		return err
	}
	for _, address := range addresses {
		listens, handshakeErr := probeOldServer(ctx, address, config)
		switch {
		case ctx.Err() != nil: // a failed connection proves nothing
			return ctx.Err()
		case !listens:
		case handshakeErr == nil || isServerOf(r.cluster.Trust, handshakeErr):
			return fmt.Errorf("a server of this cluster is still running at %s and may have newer state: use holt snapshot restore FILE, "+
				"use holt server recover if the cluster has lost its majority, or stop that server", address)
		case !slices.Contains(r.target.IgnoredListeners, address):
			return fmt.Errorf("a program that cannot be identified (%w) is listening at %s, where this cluster had a server: if it is "+
				"holt server, stop it, because it may have newer state; otherwise repeat the command with --ignore-listener %[2]s",
				handshakeErr, address)
		}
	}
	return nil
}

// probeOldServer reports whether something accepts connections at the address, and if so, how the TLS handshake ends. A
// machine that cannot be reached looks the same as one that is gone.
func probeOldServer(ctx context.Context, address string, config *tls.Config) (listens bool, handshakeErr error) {
	dialer := net.Dialer{Timeout: oldServerTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false, nil
	}
	defer conn.Close()
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the address is valid, because it was dialed
	ctx, cancel := context.WithTimeout(ctx, oldServerTimeout)
	defer cancel()
	return true, tls.Client(conn, config).HandshakeContext(ctx)
}

// isServerOf reports whether a handshake has failed on the certificate of one of the cluster's servers, such as an expired
// one. After a rotation of the CA, a server also sends cross certificates, which the earlier CAs have signed.
func isServerOf(trust pki.Trust, handshakeErr error) bool {
	var rejected *tls.CertificateVerificationError
	if !errors.As(handshakeErr, &rejected) {
		return false
	}
	chain := rejected.UnverifiedCertificates
	hasServerRole := pki.OnlyServers(tls.ConnectionState{PeerCertificates: chain}) == nil
	return hasServerRole && slices.ContainsFunc(chain, trust.EverTrusted)
}
