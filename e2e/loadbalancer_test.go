package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// balancedCluster has three machines that are server and agent, and a backend on the leader's machine.
type balancedCluster struct {
	cluster       *harness.Cluster
	leader, other string
}

func TestLoadBalancers(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 3, Combined: true, IPFamily: "dual", LoadBalancers: true})
	leader, err := c.Leader(within(t, bound))
	testkit.Must(t, err)
	others := slices.DeleteFunc(c.Servers(), func(h localcluster.Host) bool { return h.Name == leader })
	b := balancedCluster{c, leader, others[0].Name}
	b.runBackend(t, leader)
	t.Run("nodes' addresses", b.testNodeAddresses)
	t.Run("own addresses", b.testOwnAddresses)
}

func (b balancedCluster) testNodeAddresses(t *testing.T) {
	b.expose(t, "older", "nodes", "ports: [{port: 80, targetPort: 8080}]")
	for _, ip := range b.awaitStatus(t, "older", "NodeAddresses", 6) {
		b.awaitBackend(t, ip, b.leader)
	}
	b.expose(t, "later", "nodes", "ports: [{port: 80, targetPort: 8080}]")
	b.awaitStatus(t, "later", "belongs to Service default/older", 0)
	b.expose(t, "api", "nodes", "ports: [{port: 6443}]")
	b.awaitStatus(t, "api", "belongs to Holt itself", 0)
	kubectl(t, b.cluster, "delete", "service", "older")
	b.awaitBackend(t, b.awaitStatus(t, "later", "NodeAddresses", 6)[0], b.leader)
}

func (b balancedCluster) testOwnAddresses(t *testing.T) {
	const spec = "externalTrafficPolicy: Local, ports: [{port: 80, targetPort: 8080}]"
	b.expose(t, "web", "default", spec)
	ips := b.awaitStatus(t, "web", "AddressAssigned", 2)
	for _, ip := range ips {
		b.awaitBackend(t, ip, b.leader)
		b.awaitDialError(t, ip, "10250", func(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) })
	}

	kubectl(t, b.cluster, "annotate", "service", "web", "metallb.io/allow-shared-ip=web")
	b.apply(t, `apiVersion: v1
kind: Service
metadata: {name: shared, annotations: {metallb.io/allow-shared-ip: web}}
spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, selector: {app: web}, ports: [{port: 81, targetPort: 8080}]}`)
	for _, ip := range ips {
		testkit.Must(t, harness.Await(within(t, bound), "the second Service answers at "+ip, func(ctx context.Context) error {
			_, err := harness.Ask(ctx, "http://"+net.JoinHostPort(ip, "81"))
			return err
		}))
	}
	kubectl(t, b.cluster, "delete", "service", "shared")

	b.expose(t, "web", "default", spec+", loadBalancerSourceRanges: [198.51.100.0/24]")
	for _, ip := range ips {
		b.awaitDialError(t, ip, "80", os.IsTimeout)
	}
	b.expose(t, "web", "default", spec+fmt.Sprintf(`, loadBalancerSourceRanges: [%s/32, "%s/128"]`, b.source(t, ips[0]), b.source(t, ips[1])))
	b.runBackend(t, b.other)
	for _, ip := range ips {
		b.awaitBackend(t, ip, b.other)
	}

	testkit.Must(t, b.cluster.Local.Cut(within(t, bound), b.leader))
	lost := time.Now()
	for _, ip := range ips {
		b.awaitBackend(t, ip, b.other)
	}
	t.Logf("both addresses answered %s after the loss of the leader's machine", time.Since(lost))
}

func (b balancedCluster) apply(t *testing.T, format string, args ...any) {
	t.Helper()
	file := t.TempDir() + "/object.yaml"
	testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600))
	kubectl(t, b.cluster, "apply", "-f", file)
}

// runBackend starts a pod that has the name of its node.
func (b balancedCluster) runBackend(t *testing.T, node string) {
	t.Helper()
	b.apply(t, `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: web}}
spec: {nodeName: %[1]s, containers: [{name: web, image: "holt.local/whoami:1"}]}`, node)
}

func (b balancedCluster) expose(t *testing.T, name, rangeName, spec string) {
	t.Helper()
	b.apply(t, `apiVersion: v1
kind: Service
metadata: {name: %s, annotations: {holt.dev/load-balancer-range: %s}}
spec: {type: LoadBalancer, ipFamilyPolicy: RequireDualStack, selector: {app: web}, %s}`, name, rangeName, spec)
}

// awaitStatus waits for a text in the Service's condition, and for a number of addresses.
func (b balancedCluster) awaitStatus(t *testing.T, name, text string, addresses int) (ips []string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), name+" says "+text, func(ctx context.Context) error {
		var s corev1.Service
		if err := b.cluster.API.Get(ctx, corev1.SchemeGroupVersion.WithResource("services"), "default", name, &s); err != nil {
			return err
		}
		c := meta.FindStatusCondition(s.Status.Conditions, loadbalancer.Condition)
		if c == nil || !strings.Contains(c.Reason+c.Message, text) || len(s.Status.LoadBalancer.Ingress) != addresses {
			return fmt.Errorf("the status is %v", s.Status)
		}
		for _, in := range s.Status.LoadBalancer.Ingress {
			ips = append(ips, in.IP)
		}
		return nil
	}))
	return ips
}

// source returns the address from which the test connects to ip.
func (balancedCluster) source(t *testing.T, ip string) string {
	t.Helper()
	conn, err := net.Dial("udp", net.JoinHostPort(ip, "80"))
	testkit.Must(t, err)
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// awaitBackend waits until the pod answers at ip and sees the test's address.
func (b balancedCluster) awaitBackend(t *testing.T, ip, pod string) {
	t.Helper()
	timeout := 200 * time.Millisecond // short at first, to see a move soon
	testkit.Must(t, harness.Await(within(t, bound), pod+" answers at "+ip, func(ctx context.Context) error {
		timeout += 50 * time.Millisecond
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		got, err := harness.Ask(ctx, "http://"+net.JoinHostPort(ip, "80"))
		if err == nil && (got.Pod != pod || got.Client != b.source(t, ip)) {
			err = fmt.Errorf("the answer is %+v", got)
		}
		return err
	}))
}

func (balancedCluster) awaitDialError(t *testing.T, ip, port string, expected func(error) bool) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "port "+port+" of "+ip+" is closed", func(context.Context) error {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(ip, port), 500*time.Millisecond)
		if err == nil {
			return errors.Join(errors.New("it is open"), conn.Close())
		}
		if expected(err) {
			return nil
		}
		return err
	}))
}
