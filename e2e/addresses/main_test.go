package addresses

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/announcer"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/server/cluster/virtualip"
)

// The hosts of a network, by the last byte of their addresses. The machines begin at 1.
const (
	machines      = 3
	client        = 9
	virtualIP     = 10
	firstBalancer = 100
	balancers     = 12
)

const (
	serverPort = 7946
	agentPort  = 7947
)

// host returns an address in the network of like.
func host(like netip.Addr, n int) netip.Addr {
	b := like.AsSlice()
	b[len(b)-1] = byte(n)
	a, _ := netip.AddrFromSlice(b)
	return a
}

// TestMain runs an election instead of the tests if ELECTION_AT names an address and a port.
func TestMain(m *testing.M) {
	at, err := netip.ParseAddrPort(os.Getenv("ELECTION_AT"))
	if err != nil {
		os.Exit(m.Run())
	}
	port, err := net.Listen("tcp", at.String())
	if err == nil {
		log := slog.New(slog.NewTextHandler(os.Stdout, nil))
		if at.Port() == serverPort {
			err = runServer(at.Addr(), log)
		} else {
			runAgent(at.Addr(), log)
		}
		_ = port.Close()
	}
	fmt.Println(err)
	os.Exit(1)
}

func runServer(own netip.Addr, log *slog.Logger) error {
	var members []netip.AddrPort
	for i := range machines {
		members = append(members, netip.AddrPortFrom(host(own, i+1), serverPort))
	}
	a, err := virtualip.Open(host(own, virtualIP), own, log)
	if err == nil {
		a.Run(context.Background(), virtualip.Cluster{KnowsLeader: func() bool { return true }, Members: func() []netip.AddrPort { return members }})
	}
	return err
}

// runAgent has load balancers whose only backend is outside the cluster. So all nodes have one rank, and race.
func runAgent(own netip.Addr, log *slog.Logger) {
	var nodes []*corev1.Node
	for i := range machines {
		ip := host(own, i+1).String()
		nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: ip, Annotations: map[string]string{gossip.PortAnnotation: strconv.Itoa(agentPort)}},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: ip}},
				Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}})
	}
	var entries []servicefeed.Entry
	for i := range balancers {
		s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: strconv.Itoa(i)}}
		s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: host(own, firstBalancer+i).String()}}
		s.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Message: loadbalancer.Message("", s.Status.LoadBalancer.Ingress)}}
		entries = append(entries, servicefeed.Entry{Name: types.NamespacedName{Name: s.Name}, Service: s, Slices: []*discoveryv1.EndpointSlice{
			{AddressType: "IPv4", Endpoints: []discoveryv1.Endpoint{{}}}, {AddressType: "IPv6", Endpoints: []discoveryv1.Endpoint{{}}}}})
	}
	a := announcer.New(announcer.Config{Node: own.String(), Nodes: func() []*corev1.Node { return nodes },
		Own:   func() *corev1.Node { return nodes[own.As16()[15]-1] },
		Check: func(context.Context) error { return nil }, Record: func(corev1.ObjectReference, string, string, string) {}}, log)
	go a.Update(context.Background(), entries)
	a.Run(context.Background())
}
