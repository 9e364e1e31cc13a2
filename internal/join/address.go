package join

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/pki"
)

// RenewAddress is the query parameter of PathRenew by which an agent asks for another address.
const RenewAddress = "address"

// originalTimeout bounds the wait for an answer from a former address.
const originalTimeout = 2 * time.Second

// Address returns the address that a server or an agent had when it got its certificate, or the zero value.
func Address(id pki.Identity) netip.Addr {
	cert, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return netip.Addr{}
	}
	at := 0
	if slices.Contains(cert.Subject.Organization, pki.ServersGroup) {
		at = 2 // after the loopback address and the address of the API's Service
	}
	if at >= len(cert.IPAddresses) {
		return netip.Addr{}
	}
	// This cannot fail, because the addresses in a parsed certificate have 4 or 16 bytes.
	address, _ := netip.AddrFromSlice(cert.IPAddresses[at])
	return address.Unmap()
}

// CheckOriginal fails if a process at the other address presents a certificate with the same name as id. In that case,
// either dataDir or the data directory of that process is a copy.
// An address that cannot be reached, or that fails the TLS handshake, passes the check.
func CheckOriginal(ctx context.Context, id pki.Identity, dataDir string, other netip.AddrPort) error {
	own, err := pki.ParseCertificate(id.CertPEM)
	if err != nil {
		return err
	}
	config, err := id.PeerTLS()
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, originalTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(bounded, "tcp", other.String())
	if err != nil {
		return ctx.Err() // a failed dial counts as no original, so this is nil unless the caller gave up
	}
	defer conn.Close()
	name := own.Subject.CommonName
	peer := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	if peer.Subject.CommonName == name {
		return fmt.Errorf("%s is still running at %s, so one of the two data directories is a copy: shut the other machine down permanently, "+
			"or move %s aside and join with a different --name", name, other.Addr(), dataDir)
	}
	return nil
}
