package side

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/pki"
)

// Ports of the peers.
const (
	apiserverPort = 6443
	etcdPort      = 2379
	etcdPeerPort  = 2380
	// etcdHealthPort serves metrics and health, in clear text as kubeadm sets it.
	etcdHealthPort = 2381

	schedulerPort = 10259
	managerPort   = 10257
)

// advertised is an address of the range for documentation: kube-apiserver refuses to advertise loopback, and nobody
// follows what it advertises.
const advertised = "192.0.2.1"

const services = "10.96.0.0/12"

// kubernetes is some members of etcd and one kube-apiserver.
type kubernetes struct {
	apiserver, etcd string // binaries
	dir             string
	members         int
	admin           pki.Identity
	// scheduler and manager are binaries; empty if they are not to run.
	scheduler, manager string
	// accounts keeps the admission plug-in for service accounts.
	accounts bool
}

// Kubernetes makes a cluster of kube-apiserver and some members of etcd that keeps its files in dir; it does not run yet.
// The certificates are there before it starts, as kubeadm makes them.
func Kubernetes(apiserver, etcd, dir string, members int) (*Cluster, error) {
	k := &kubernetes{apiserver: apiserver, etcd: etcd, dir: dir, members: members}
	if err := k.certify(); err != nil {
		return nil, err
	}
	return newCluster(dir, k), nil
}

// KubernetesWithAccounts is Kubernetes with one member of etcd and all default admission plug-ins. It refuses pods until
// the caller has created their service account.
func KubernetesWithAccounts(apiserver, etcd, dir string) (*Cluster, error) {
	k := &kubernetes{apiserver: apiserver, etcd: etcd, dir: dir, members: 1, accounts: true}
	if err := k.certify(); err != nil {
		return nil, err
	}
	return newCluster(dir, k), nil
}

// KubernetesAtWork is Kubernetes with kube-scheduler and kube-controller-manager, and one member of etcd.
func KubernetesAtWork(binaries, dir string) (*Cluster, error) {
	binary := func(name string) string { return filepath.Join(binaries, name) }
	k := &kubernetes{apiserver: binary("apiserver"), etcd: binary("etcd"), dir: dir, members: 1,
		scheduler: binary("scheduler"), manager: binary("controllermanager")}
	if err := k.certify(); err != nil {
		return nil, err
	}
	config := k.admin.Kubeconfig(url("https", 0, apiserverPort), "kubernetes-admin")
	if err := os.WriteFile(k.path("kubeconfig"), config, 0o600); err != nil {
		return nil, err
	}
	return newCluster(dir, k), nil
}

// certify makes an authority and one certificate for all servers, one for kube-apiserver as etcd's client and one for
// the administrator.
func (k *kubernetes) certify() error {
	now := time.Now()
	ca, err := pki.NewAuthority(now)
	if err != nil {
		return err
	}
	// A member of etcd wants to find in its peer's certificate the address that the connection comes from; Linux takes
	// this one to reach any other of loopback.
	addresses := []net.IP{net.IPv4(127, 0, 0, 1)}
	for i := range k.members {
		addresses = append(addresses, net.ParseIP(loopback(i)))
	}
	serving, err := ca.Issue(pki.Subject{User: "server", IPs: addresses}, now)
	if err != nil {
		return err
	}
	inner, err := ca.Issue(pki.Subject{User: "kube-apiserver-etcd-client"}, now)
	if err != nil {
		return err
	}
	admin, err := ca.Issue(pki.Subject{User: "kubernetes-admin", Groups: []string{"system:masters"}}, now)
	if err != nil {
		return err
	}
	k.admin = pki.Identity{Pair: admin, AuthorityPEM: ca.CertPEM}
	for file, data := range map[string][]byte{
		"ca.crt": ca.CertPEM, "server.crt": serving.CertPEM, "server.key": serving.KeyPEM,
		"client.crt": inner.CertPEM, "client.key": inner.KeyPEM,
	} {
		if err := os.WriteFile(k.path(file), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (k *kubernetes) path(file string) string { return filepath.Join(k.dir, file) }

func (k *kubernetes) administrator() (pki.Identity, error) { return k.admin, nil }

func url(scheme string, host, port int) string {
	return fmt.Sprintf("%s://%s:%d", scheme, loopback(host), port)
}

func (k *kubernetes) programs() []program {
	var out []program
	for i := range k.members {
		out = append(out, k.member(i))
	}
	out = append(out, k.server())
	if k.scheduler != "" {
		out = append(out, k.worker("kube-scheduler", k.scheduler, schedulerPort),
			k.worker("kube-controller-manager", k.manager, managerPort, "--service-account-private-key-file="+k.path("server.key")))
	}
	return out
}

// worker is a process that works through the API, with the limits of its client lifted.
func (k *kubernetes) worker(name, binary string, port int, more ...string) program {
	return program{
		name: name, ready: url("https", 0, port) + "/healthz",
		command: append([]string{binary,
			"--kubeconfig=" + k.path("kubeconfig"),
			"--bind-address=" + loopback(0),
			"--secure-port=" + fmt.Sprint(port),
			"--tls-cert-file=" + k.path("server.crt"),
			"--tls-private-key-file=" + k.path("server.key"),
			"--leader-elect=false",
			"--kube-api-qps=5000",
			"--kube-api-burst=5000",
		}, more...),
	}
}

func memberName(i int) string { return fmt.Sprintf("etcd-%d", i+1) }

func (k *kubernetes) member(i int) program {
	var cluster []string
	for n := range k.members {
		cluster = append(cluster, memberName(n)+"="+url("https", n, etcdPeerPort))
	}
	client := url("https", i, etcdPort)
	peer := url("https", i, etcdPeerPort)
	health := url("http", i, etcdHealthPort)
	return program{
		name:  memberName(i),
		ready: health + "/readyz",
		command: []string{k.etcd,
			"--name=" + memberName(i),
			"--data-dir=" + k.path(memberName(i)),
			"--listen-client-urls=" + client,
			"--advertise-client-urls=" + client,
			"--listen-peer-urls=" + peer,
			"--initial-advertise-peer-urls=" + peer,
			"--initial-cluster=" + strings.Join(cluster, ","),
			"--listen-metrics-urls=" + health,
			"--snapshot-count=10000",
			"--watch-progress-notify-interval=5s",
			"--client-cert-auth=true",
			"--trusted-ca-file=" + k.path("ca.crt"),
			"--cert-file=" + k.path("server.crt"),
			"--key-file=" + k.path("server.key"),
			"--peer-client-cert-auth=true",
			"--peer-trusted-ca-file=" + k.path("ca.crt"),
			"--peer-cert-file=" + k.path("server.crt"),
			"--peer-key-file=" + k.path("server.key"),
		},
	}
}

func (k *kubernetes) server() program {
	var members []string
	for i := range k.members {
		members = append(members, url("https", i, etcdPort))
	}
	api := url("https", 0, apiserverPort)
	p := program{
		name: "kube-apiserver", api: api, ready: api + "/readyz",
		command: []string{k.apiserver,
			"--bind-address=" + loopback(0),
			"--secure-port=" + fmt.Sprint(apiserverPort),
			"--advertise-address=" + advertised,
			"--allow-privileged=true",
			"--authorization-mode=Node,RBAC",
			"--enable-admission-plugins=NodeRestriction",
			"--client-ca-file=" + k.path("ca.crt"),
			"--tls-cert-file=" + k.path("server.crt"),
			"--tls-private-key-file=" + k.path("server.key"),
			"--etcd-servers=" + strings.Join(members, ","),
			"--etcd-cafile=" + k.path("ca.crt"),
			"--etcd-certfile=" + k.path("client.crt"),
			"--etcd-keyfile=" + k.path("client.key"),
			"--service-cluster-ip-range=" + services,
			"--service-account-issuer=https://kubernetes.default.svc.cluster.local",
			"--service-account-key-file=" + k.path("server.key"),
			"--service-account-signing-key-file=" + k.path("server.key"),
		},
	}
	if !k.accounts {
		// Without the controller that makes service accounts, it would refuse every pod.
		p.command = append(p.command, "--disable-admission-plugins=ServiceAccount")
	}
	return p
}
