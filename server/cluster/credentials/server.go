package credentials

import (
	"log/slog"
	"net/netip"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/cluster/serverdir"
)

// Server describes the server that the credentials belong to.
type Server struct {
	Name string
	Dir  serverdir.Dir
	// Keyring is the file with the keys that encrypt Dir.
	Keyring string
	// ClusterRecord is the file outside Dir that records the server's cluster. If it is empty, the server keeps no record.
	ClusterRecord string

	// Bind and Port are the address of the API.
	Bind netip.Addr
	Port uint16
	// SharedIP is the virtual or floating IP, and ExternalIP is the machine's public address. Both are optional. The
	// certificate includes them, along with the names and addresses in TLSSANs.
	SharedIP, ExternalIP netip.Addr
	TLSSANs              []string
	// Ranges are the cluster's address ranges. Open uses them only if it creates the cluster.
	Ranges ranges.Ranges

	// Join lists the base URLs of servers in the cluster to join with Token. If it is empty, the server creates a cluster.
	Join  []string
	Token string

	Log *slog.Logger
}

// Address returns the server's address as IP:PORT.
func (s *Server) Address() string { return netip.AddrPortFrom(s.Bind, s.Port).String() }

// clientURL is the URL in the kubeconfig's default context.
func (s *Server) clientURL() string {
	if s.SharedIP.IsValid() {
		return "https://" + netip.AddrPortFrom(s.SharedIP, s.Port).String()
	}
	return "https://" + s.Address()
}

// Subject returns all names and addresses under which clients reach the server.
func (s *Server) Subject() pki.Subject {
	subject := membership.ServerSubject(s.Name, s.Bind, s.Ranges.APIAddress())
	if s.SharedIP.IsValid() {
		subject.IPs = append(subject.IPs, s.SharedIP.AsSlice())
	}
	if s.ExternalIP.IsValid() && s.ExternalIP != s.Bind {
		subject.IPs = append(subject.IPs, s.ExternalIP.AsSlice())
	}
	for _, name := range s.TLSSANs {
		if ip, err := netip.ParseAddr(name); err == nil {
			subject.IPs = append(subject.IPs, ip.AsSlice())
		} else {
			subject.DNS = append(subject.DNS, name)
		}
	}
	return subject
}
