package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
)

// Identity is everything that a TLS connection needs: a certificate, its key, and the CAs to verify peers with.
type Identity struct {
	Pair
	// AuthorityPEM and Lineage are the fields of Trust.
	AuthorityPEM, Lineage []byte
}

// NewIdentity combines a certificate and its key with the trusted CAs.
func NewIdentity(p Pair, t Trust) Identity { return Identity{p, t.AuthorityPEM, t.Lineage} }

// Trust returns the CAs that the identity knows.
func (id Identity) Trust() Trust { return Trust{id.AuthorityPEM, id.Lineage} }

// ServerTLS returns a configuration that accepts TLS 1.3 connections. It verifies a client certificate if there is one. A
// client without one is anonymous, and the caller decides what it may do.
func (id Identity) ServerTLS() (*tls.Config, error) {
	c, err := id.config()
	if err != nil {
		return nil, err
	}
	c.ClientAuth = tls.VerifyClientCertIfGiven
	return c, nil
}

// ClientTLS returns a configuration for dialing the cluster's servers with this certificate. It rejects a peer that is not a
// server, even if its certificate is valid for the address, because the same CA signs the certificates of agents.
func (id Identity) ClientTLS() (*tls.Config, error) {
	c, err := id.config()
	if err != nil {
		return nil, err
	}
	c.VerifyConnection = OnlyServers
	return c, nil
}

// PeerTLS is like ClientTLS, but accepts any node of the cluster.
func (id Identity) PeerTLS() (*tls.Config, error) { return id.config() }

// OnlyServers is a VerifyConnection function that rejects every peer but a server. It runs in addition to the normal
// verification of the chain.
func OnlyServers(c tls.ConnectionState) error {
	if len(c.PeerCertificates) == 0 || !slices.Contains(c.PeerCertificates[0].Subject.Organization, ServersGroup) {
		return errors.New("the peer is not one of the cluster's servers")
	}
	return nil
}

func (id Identity) config() (*tls.Config, error) {
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	if err != nil {
		return nil, err
	}
	chain, err := id.Trust().chain(cert.Leaf)
	if err != nil {
		return nil, err
	}
	cert.Certificate = append(cert.Certificate, chain...)
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(id.AuthorityPEM) {
		return nil, errors.New("the CA certificate is not valid PEM")
	}
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{cert},
		RootCAs:      pool,
		ClientCAs:    pool,
	}, nil
}
