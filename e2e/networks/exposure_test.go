package networks

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/testkit"
)

// publishedPorts belong to the site and to the Service of workloads.
var publishedPorts = []int{80, 443, 8000, 30800}

// checkExposure checks that the machine answers an outsider only on the published ports and on those of Holt that are listed, and
// that the latter require credentials.
func (m *machine) checkExposure(t *testing.T, holtPorts ...int) {
	t.Helper()
	open := openPorts(m.publicIP)
	if want := slices.Sorted(slices.Values(slices.Concat(publishedPorts, holtPorts))); !slices.Equal(open, want) {
		t.Errorf("%s has the open ports %v, want %v", m.name, open, want)
	}
	protectedPaths := map[int]string{6443: "/api/v1/secrets", 6444: "/api/v1/secrets", 10250: "/pods"}
	for _, port := range holtPorts {
		address := net.JoinHostPort(m.publicIP, strconv.Itoa(port))
		if path, isHTTPS := protectedPaths[port]; isHTTPS {
			checkAnonymousRequest(t, address, path)
		} else {
			checkGossipWithoutTheKey(t, address)
		}
	}

	if listed := m.listedPorts(t, "tcp"); !slices.Equal(listed, open) {
		t.Errorf("holt check lists the ports %v on %s, but %v are open", listed, m.name, open)
	}
	for _, port := range m.listedPorts(t, "udp") {
		// The tests of agent/network show that the overlay ignores outsiders.
		if isKnown := port == 4789 || port == 51872 || slices.Contains(holtPorts, port); !isKnown {
			t.Errorf("UDP port %d is open on %s", port, m.name)
		}
	}
}

func checkAnonymousRequest(t *testing.T, address, path string) {
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
	testkit.Must(t, err)
	defer conn.Close()
	testkit.Must(t, conn.SetDeadline(time.Now().Add(bound)))
	_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, address)
	testkit.Must(t, err)
	answer, err := io.ReadAll(conn)
	if !regexp.MustCompile(`^HTTP/1.1 40[13] `).Match(answer) {
		t.Errorf("%s%s answers an outsider with %.200q, %v", address, path, answer, err)
	}
}

func checkGossipWithoutTheKey(t *testing.T, address string) {
	config := memberlist.DefaultLANConfig()
	config.BindAddr = outsider
	config.BindPort = 0
	config.Logger = log.New(io.Discard, "", 0)
	list, err := memberlist.Create(config)
	testkit.Must(t, err)
	defer list.Shutdown()
	if _, err := list.Join([]string{address}); err == nil {
		t.Errorf("an outsider has joined the gossip at %s", address)
	}
}

// listedPorts returns the ports that holt check reports as open on the machine's public addresses.
func (m *machine) listedPorts(t *testing.T, protocol string) (ports []int) {
	out, _ := m.run(m.programs.Holt, "check") // other checks may fail on a test machine
	if !strings.Contains(out, "public") {
		t.Errorf("holt check has printed:\n%s", out)
	}
	for _, match := range regexp.MustCompile(`(\d+)/`+protocol+` is open`).FindAllStringSubmatch(out, -1) {
		port, err := strconv.Atoi(match[1])
		testkit.Must(t, err)
		ports = append(ports, port)
	}
	return slices.Compact(ports)
}

// openPorts tries all TCP ports of an address from outside.
func openPorts(address string) []int {
	var mu sync.Mutex
	var open []int
	var group errgroup.Group
	group.SetLimit(500)
	for port := 1; port < 1<<16; port++ {
		group.Go(func() error {
			if conn, err := net.DialTimeout("tcp", net.JoinHostPort(address, strconv.Itoa(port)), 20*time.Second); err == nil {
				conn.Close()
				mu.Lock()
				defer mu.Unlock()
				open = append(open, port)
			}
			return nil
		})
	}
	_ = group.Wait() // no function fails
	slices.Sort(open)
	return open
}
