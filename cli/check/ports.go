package check

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/contract/network/ports"
)

type port struct {
	number        int
	protocol, use string
	level         Level  // if another program has it
	instead       string // the setting that avoids the port
	link          string // the link for which the kernel holds the port
}

// clusterPorts returns the ports that other machines must reach.
func clusterPorts(c *checker) []port {
	var all []port
	server := c.machine.Server.Settings
	node := c.machine.Agent.Settings
	gossip, _ := strconv.Atoi(node["gossip-port"]) // the flags are numbers
	if c.server {
		api, _ := strconv.Atoi(server["port"])
		gossip, _ = strconv.Atoi(server["gossip-port"])
		all = append(all, port{api, "tcp", "the API", Failure, "another --port", ""})
		if console, _ := strconv.Atoi(server["console-port"]); console != 0 {
			all = append(all, port{console, "tcp", "the console", Warning, "another --console-port", ""})
		}
	}
	for i := range c.roles() { // an agent beside a server takes the next port
		for _, protocol := range []string{"tcp", "udp"} {
			all = append(all, port{gossip + i, protocol, "gossip", Failure, "another --gossip-port on all machines", ""})
		}
	}
	if c.agent {
		all = append(all, port{ports.Kubelet, "tcp", "logs and exec", Failure, "", ""})
		if node["overlay"] != "never" {
			all = append(all, port{ports.VXLAN, "udp", "the overlay", Warning, "--overlay never", machine.OverlayLink})
		}
		if node["wireguard"] == "true" {
			all = append(all, port{ports.WireGuard, "udp", "WireGuard", Failure, "", wireguard.Link})
		}
	}
	return all
}

func portList(c *checker) string {
	var names []string
	for _, p := range clusterPorts(c) {
		names = append(names, fmt.Sprintf("%d/%s", p.number, p.protocol))
	}
	return strings.Join(names, ", ")
}

func freePorts(c *checker) {
	wanted := clusterPorts(c)
	addresses := configuredAddresses(c)
	if c.agent && c.machine.Server.Settings["sites"] != "false" {
		wanted = append(wanted, port{ports.HTTP, "tcp", "Ingresses", Warning, "--sites=false", ""},
			port{ports.HTTPS, "tcp", "Ingresses", Warning, "--sites=false", ""})
	}
	open := map[string][]listener{"tcp": listeners(c, "tcp"), "udp": listeners(c, "udp")}
	for _, p := range wanted {
		if slices.ContainsFunc(c.network.Links, func(l netlink.Link) bool { return l.Attrs().Name == p.link }) {
			continue
		}
		for _, l := range open[p.protocol] {
			ip := l.at.Addr()
			inTheWay := ip.IsUnspecified() || slices.Contains(addresses, ip) || (len(addresses) == 0 && !ip.IsLoopback())
			if int(l.at.Port()) != p.number || !inTheWay {
				continue
			}
			if program, isHolt := holder(c, l.inode); !isHolt {
				nextStep := "stop that program"
				if p.instead != "" {
					nextStep += ", or start Holt with " + p.instead
				}
				c.add(p.level, fmt.Sprintf("%s is using port %d/%s, which Holt needs for %s", program, p.number, p.protocol, p.use), nextStep)
				break
			}
		}
	}
}

type listener struct {
	at    netip.AddrPort
	inode string
}

// listeners reads the kernel's table, because a test bind could take the port from a starting program. See proc_net(5). It
// skips a table that cannot be read, and rows that do not parse, such as the header.
func listeners(c *checker, protocol string) []listener {
	state := map[string]string{"tcp": "0A", "udp": "07"}[protocol]
	file := "/proc/thread-self/net/" + protocol
	var found []listener
	for _, row := range append(c.rows(file, 10), c.rows(file+"6", 10)...) {
		var words, address []byte
		var number uint16
		if _, err := fmt.Sscanf(row[1], "%X:%X", &words, &number); err != nil || row[3] != state {
			continue
		}
		for ; len(words) >= 4; words = words[4:] {
			address = binary.NativeEndian.AppendUint32(address, binary.BigEndian.Uint32(words))
		}
		ip, _ := netip.AddrFromSlice(address) // the kernel always lists 4 or 16 bytes
		found = append(found, listener{netip.AddrPortFrom(ip.Unmap(), number), row[9]})
	}
	return found
}

// holder returns a process that has the socket open. Holt comes first, because systemd keeps copies of its sockets.
func holder(c *checker, inode string) (program string, isHolt bool) {
	for i, pids := range []string{strconv.Itoa(c.machine.Server.PID), strconv.Itoa(c.machine.Agent.PID), "[0-9]*"} {
		for _, fd := range c.glob("/proc/" + pids + "/fd/*") {
			if target, _ := fs.ReadLink(c.files, fd); target == "socket:["+inode+"]" {
				pid := strings.Split(fd, "/")[1]
				name := c.read("/proc/" + pid + "/comm")
				return fmt.Sprintf("%s (process %s)", name, pid), i < 2 || name == "holt"
			}
		}
	}
	return "another program", false
}
