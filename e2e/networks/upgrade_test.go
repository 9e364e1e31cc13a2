package networks

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// oldRelease is the last one that left a cluster without a setting unencrypted.
const oldRelease = "v0.4.0"

// installRelease makes the machine start oldRelease through a link, which a test may replace.
func (m *machine) installRelease(t *testing.T) {
	repository, err := testkit.Repository()
	testkit.Must(t, err)
	m.holt = filepath.Join(t.TempDir(), "holt")
	testkit.Must(t, os.Symlink(filepath.Join(repository, "bin", "holt-"+oldRelease), m.holt))
}

func TestUpgradeAndEncryptionKeepPodTraffic(t *testing.T) {
	begin(t)
	s1 := rent(t, "s1")
	n2 := rent(t, "n2")
	machines := []*machine{s1, n2}
	for _, m := range machines {
		m.installRelease(t)
	}
	s1.startServer(t, "--pod-encryption=never")
	n2.startAgent(t, s1.joinFlags("agent", s1.ip)...)
	pods := s1.deploy(t, 2)
	s1.kubectl(t, "delete", "configmap", "holt-network", "holt-volume-trash", "-n", "kube-system") // as in an upgraded cluster
	setting := []string{"get", "configmap/holt-network", "-n", "kube-system", "--ignore-not-found", "-o=jsonpath={.data.encryption}"}
	allowWireGuard := n2.site.drop(t, "udp dport 51872")
	s1.checkFullNodes(t, pods)
	addresses := func() string {
		return s1.kubectl(t, "get", "nodes,pods,services", "-o=jsonpath={..addresses} {..podIPs} {..restartCount} {..clusterIPs} {..ingress}")
	}
	before := addresses()

	stop := connectOften(t, machines, pods)
	defer stop()
	for _, m := range machines {
		testkit.Must(t, os.Remove(m.holt))
		testkit.Must(t, os.Symlink(m.programs.Holt, m.holt))
		m.restart(t)
		await(t, "holt://", func() (string, error) {
			version, err := s1.run(s1.programs.Kubectl, "get", "node", m.name, "-o=jsonpath={..containerRuntimeVersion}")
			if version == "holt://"+oldRelease {
				err = errors.New("the node has not been upgraded")
			}
			return version, err
		})
	}
	s1.awaitKubectl(t, "^24h", "get", "configmap/holt-volume-trash", "-n", "kube-system", "-o=jsonpath={.data.keep}")
	s1.awaitStatus(t, "is not encrypted yet")
	if stored := s1.kubectl(t, setting...); stored != "" {
		t.Errorf("the setting %q was stored before the nodes had shaken hands", stored)
	}
	allowWireGuard()
	s1.awaitKubectl(t, "^auto$", setting...)
	for _, m := range machines {
		await(t, "^$", func() (string, error) { return m.Shell(t, "ip -brief link show type vxlan"), nil })
	}
	s1.awaitStatus(t, healthy)
	n2.site.drop(t, plainPodTraffic)
	s1.checkFullNodes(t, pods)
	if after := addresses(); after != before {
		t.Errorf("the addresses were\n%s\nand are\n%s", before, after)
	}
}

// connectOften connects from each machine to each pod until stop is called. It fails the test if a packet is lost that the lines
// do not explain.
func connectOften(t *testing.T, machines []*machine, pods []pod) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, from := range machines {
		for _, to := range pods {
			clients.Go(func() {
				for harness.Sleep(ctx, 20*time.Millisecond) {
					if resent, err := from.connect(to); err != nil || resent > 0 && !linesAreSlow() {
						t.Errorf("%s: %s connects to %s after %d lost packets: %v", time.Now().Format(time.StampMilli), from.name, to.name, resent, err)
					}
				}
			})
		}
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// connect returns how often the first packet had to be sent again. Only kernels take part, so a busy machine loses none.
func (m *machine) connect(to pod) (resent uint32, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), bound/4)
	defer cancel()
	conn, err := m.Dial(ctx, "tcp", net.JoinHostPort(to.ip, "8080"))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err := errors.Join(err, infoErr); err != nil {
		return 0, err
	}
	return info.Total_retrans, nil
}
