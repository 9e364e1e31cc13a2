package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	services = 1000
	suffix   = ".default.svc.cluster.local."
)

// The columns of the table.
const (
	holtColumn = iota
	coreDNSColumn
	cacheColumn
)

type server struct {
	column int
	addr   netip.AddrPort
	pid    int
}

// bench is a cluster of one agent. One pod lends its network to the client, and another to CoreDNS.
type bench struct {
	table                *figures.Table
	cluster              *harness.Cluster
	dir, clientNetNS     string
	serverCPU, clientCPU string
	coreDNS              *exec.Cmd
	servers              []server
}

func (b *bench) up(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if _, err := os.Stat(coreDNS); err != nil {
		return fmt.Errorf("%w; run make coredns", err)
	}
	programs, err := harness.FindPrograms()
	if err = errors.Join(err, b.chooseCPUs()); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "bench-dns"); err != nil {
		return err
	}
	if b.cluster, err = harness.Up(ctx, programs, fmt.Sprint("dns-", os.Getpid()), harness.Size{Servers: 1, Agents: 1}, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	agent := b.cluster.Agents()[0].PID
	b.servers = []server{{column: holtColumn, addr: netip.MustParseAddrPort("10.43.0.10:53"), pid: agent}}
	if b.clientNetNS, _, err = b.startPod(ctx, "client"); err != nil {
		return err
	}
	if err := errors.Join(b.createServices(ctx), b.startCoreDNS(ctx)); err != nil {
		return err
	}
	last, err := b.createService(ctx)
	for _, s := range b.servers {
		err = errors.Join(err, b.awaitRecord(ctx, s, last))
	}
	return errors.Join(err, exec.CommandContext(ctx, "taskset", "-a", "-c", "-p", b.serverCPU, strconv.Itoa(agent)).Run())
}

func (b *bench) chooseCPUs() error {
	var set unix.CPUSet
	err := unix.SchedGetaffinity(0, &set)
	for cpu := 0; set.Count() > 0; cpu++ {
		if set.IsSet(cpu) {
			b.clientCPU = strconv.Itoa(cpu)
			if b.serverCPU == "" {
				b.serverCPU = b.clientCPU
			}
			set.Clear(cpu)
		}
	}
	return err
}

func (b *bench) startPod(ctx context.Context, name string) (netNS string, addr netip.Addr, err error) {
	if _, err := b.cluster.Kubectl(ctx, "run", name, "--image=holt.local/toolbox:1", "--", "sleep"); err != nil {
		return "", addr, err
	}
	pods, err := b.cluster.AwaitPods(ctx, metav1.NamespaceDefault, "run="+name, 1, harness.Ready)
	if err != nil {
		return "", addr, err
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		contains := func(file, text string) bool {
			data, err := os.ReadFile(filepath.Join(dir, file))
			return err == nil && bytes.Contains(data, []byte(text))
		}
		if contains("cgroup", string(pods[0].UID)) && contains("cmdline", "toolbox\x00sleep") {
			addr, err = netip.ParseAddr(pods[0].Status.PodIP)
			return filepath.Join(dir, "ns", "net"), addr, err
		}
	}
	return "", addr, fmt.Errorf("pod %s has no process", name)
}

func (b *bench) createService(ctx context.Context) (name string, err error) {
	s := &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, GenerateName: "web-"},
		Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
	}
	err = b.cluster.API.Create(ctx, harness.Services, s)
	return s.Name, err
}

// createServices also writes the queries. For each Service they are what a pod's resolver asks for NAME.default.
func (b *bench) createServices(ctx context.Context) error {
	queries := make([][]byte, services)
	var group errgroup.Group
	group.SetLimit(32)
	for i := range queries {
		group.Go(func() error {
			name, err := b.createService(ctx)
			queries[i] = fmt.Appendf(nil, "%[1]s A\n%[1]s AAAA\n%[2]s A\n%[2]s AAAA\n", name+".default"+suffix, name+suffix)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.dir, "queries"), bytes.Join(queries, nil), 0o600)
}

func (b *bench) startCoreDNS(ctx context.Context) error {
	netNS, addr, err := b.startPod(ctx, "coredns")
	if err != nil {
		return err
	}
	kubeconfig := filepath.Join(b.dir, "kubeconfig")
	corefile := filepath.Join(b.dir, "Corefile")
	plugin := fmt.Sprintf("kubernetes cluster.local {\nkubeconfig %q\nttl 30\n}\n", kubeconfig)
	if err := errors.Join(b.cluster.WriteKubeconfig(kubeconfig, harness.URL(b.cluster.Servers()[0]), metav1.NamespaceDefault),
		os.WriteFile(corefile, []byte(".:53 {\n"+plugin+"}\n.:54 {\ncache 30\n"+plugin+"}\n"), 0o600)); err != nil {
		return err
	}
	cmd := exec.Command("taskset", "-c", b.serverCPU, coreDNS, "-quiet", "-conf", corefile)
	cmd.Stderr = os.Stderr
	if err := harness.InNetNS(netNS, cmd.Start); err != nil {
		return err
	}
	b.coreDNS = cmd
	b.servers = append(b.servers, server{coreDNSColumn, netip.AddrPortFrom(addr, 53), cmd.Process.Pid},
		server{cacheColumn, netip.AddrPortFrom(addr, 54), cmd.Process.Pid})
	return nil
}

func (b *bench) down() error {
	if b.coreDNS != nil {
		// Wait reports the signal
		_ = b.coreDNS.Process.Kill()
		_ = b.coreDNS.Wait()
	}
	err := os.RemoveAll(b.dir)
	if b.cluster != nil {
		err = errors.Join(err, b.cluster.Down(context.Background()))
	}
	return err
}
