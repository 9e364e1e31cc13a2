package check

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

func configuration(c *checker) {
	for _, r := range c.roles() {
		if r.Err != nil {
			c.add(Failure, r.Err.Error(), "correct it; holt "+r.Name+" --help lists the settings")
		}
		wellFormed(c, r, netip.ParsePrefix, "a range such as 10.42.0.0/16", "cluster-cidr", "service-cidr")
		wellFormed(c, r, netip.ParseAddr, "an IP address of this machine", "bind", "node-ip")
	}
	if c.agent {
		registries(c)
	}
	name := cmp.Or(c.machine.Agent.Settings["name"], c.machine.Server.Settings["name"], strings.ToLower(c.read("/proc/sys/kernel/hostname")))
	if len(validation.IsDNS1123Subdomain(name)) > 0 || strings.HasPrefix(name, "localhost") {
		c.add(Warning, fmt.Sprintf("the name %q is not valid or not unique", name), "set --name to a unique name that has only lowercase letters, digits and hyphens")
	}
}

func registries(c *checker) {
	const advice = "correct the registries file; see docs/workloads/images.md"
	warnings, err := image.CheckRegistries(c.machine.Agent.Settings["registries"])
	// The error becomes a finding. There are no warnings in that case.
	if err != nil {
		c.add(Failure, err.Error(), advice)
	}
	for _, warning := range warnings {
		c.add(Warning, "registries: "+warning, advice)
	}
}

// wellFormed checks settings that the flags take as text.
func wellFormed[T any](c *checker, r machine.Role, parse func(string) (T, error), want string, keys ...string) {
	for _, key := range keys {
		if list := r.Settings[key]; list != "" && len(parseList(list, parse)) <= strings.Count(list, ",") {
			c.add(Failure, fmt.Sprintf("the %s's %s %q is not valid", r.Name, key, list), "use "+want)
		}
	}
}

func processes(c *checker) {
	for _, r := range c.machine.Roles() {
		if r.PID != 0 {
			c.add(OK, fmt.Sprintf("the %s is running as process %d", r.Name, r.PID), "")
		} else {
			c.add(Warning, "the "+r.Name+" is not running", "start its systemd unit; to see why it stopped, run: journalctl -u 'holt@*'")
		}
		id, cert, err := r.Identity()
		switch {
		case errors.Is(err, fs.ErrNotExist): // not a problem, because a node has no certificate until it has joined
		case err != nil:
			c.add(Failure, "the certificate in "+r.Path("tls")+" cannot be read",
				"restore that directory from a copy, or move only that directory aside and start with --join and a new token; either way, the node keeps all its data")
		case !pki.ValidAt(cert, time.Now()):
			// Starting the process fixes this, so it must not stop the install.
			c.add(Warning, fmt.Sprintf("the %s's certificate is valid only from %s to %s", r.Name, cert.NotBefore, cert.NotAfter),
				renewalAdvice(r.Name, id.Trust()))
		}
	}
}

// renewalAdvice says what to do about a certificate that has expired or is not valid yet.
func renewalAdvice(role string, trust pki.Trust) string {
	if err := trust.CheckClock(time.Now()); err != nil {
		return err.Error()
	}
	if role == machine.Server {
		return "check the clock, and start the server; it renews its certificate and admin.kubeconfig by itself"
	}
	return "check the clock, and start the agent; it renews its certificate as soon as the servers answer. " +
		"If its log shows that they reject the renewal, " + join.RejoinAdvice
}

func clock(c *checker) {
	var state unix.Timex // without modes the call only reads
	if _, err := unix.Adjtimex(&state); err != nil || state.Status&unix.STA_UNSYNC != 0 {
		c.add(Warning, "the clock is not synchronized; certificates, tokens and CronJobs depend on it", "timedatectl set-ntp true, or install chrony")
	}
}

// programs returns the names of all processes. The kernel cuts them to 15 characters.
func programs(c *checker) []string {
	var names []string
	for _, file := range c.glob("/proc/[0-9]*/comm") {
		names = append(names, c.read(file))
	}
	return names
}

func systemd(c *checker) {
	if !c.machine.Agent.Present { // the install adds the drop-ins
		return
	}
	running := programs(c)
	for _, d := range []struct{ process, name, effect string }{
		{"systemd-logind", "logind", "systemd-logind gives pods only 5 seconds to stop when the machine shuts down"},
		{"systemd-network", "networkd", "restarting systemd-networkd removes Holt's routes until the agent adds them again"},
	} {
		file := "/systemd/" + d.name + ".conf.d/holt.conf"
		if slices.Contains(running, d.process) && !c.has("/etc"+file) && !c.has("/usr/lib"+file) {
			c.add(Warning, d.effect, "run install.sh, or copy packaging/"+d.name+"/holt.conf to /etc"+file)
		}
	}
}

func engines(c *checker) {
	running := programs(c)
	for _, name := range []string{"kubelet", "kubelite", "k3s", "k3s-server", "k3s-agent", "rke2", "k0s", "kube-proxy"} {
		if slices.Contains(running, name) {
			c.add(Warning, name+" is running; another Kubernetes installation competes with Holt for ports, address ranges and memory", "uninstall it, unless it runs in a container")
		}
	}
	for _, name := range []string{"dockerd", "containerd", "crio", "conmon", "lxd", "incusd"} {
		if slices.Contains(running, name) {
			c.add(Warning, name+" is running; Holt can run alongside it, but does not account for its containers' CPU and memory", "add the CPU and memory that those containers use to the agent's --system-reserved")
		}
	}
}

func cloud(c *checker) {
	var dmi string
	for _, file := range []string{"sys_vendor", "product_name", "bios_version", "chassis_asset_tag"} {
		dmi += strings.ToLower(c.read("/sys/class/dmi/id/"+file)) + "\n"
	}
	for _, known := range []struct{ mark, name string }{
		{"amazon", "AWS"}, {"7783-7084-3265-9085-8269-3286-77", "Azure"}, {"google compute engine", "Google Cloud"}, {"openstack", "OpenStack"},
		{"hetzner", "Hetzner"}, {"digitalocean", "DigitalOcean"}, {"oraclecloud", "Oracle Cloud"}, {"alibaba cloud", "Alibaba Cloud"},
		{"scaleway", "Scaleway"}, {"vultr", "Vultr"}, {"linode", "Linode"},
	} {
		if !strings.Contains(dmi, known.mark) {
			continue
		}
		c.add(Warning, known.name+" may block traffic before it reaches this machine", "allow "+portList(c)+" between the machines; see docs/operate/ports.md")
		if c.machine.Agent.Settings["overlay"] == "never" {
			c.add(Warning, known.name+" may drop packets that are sent from or to a pod's IP address", "set \"overlay: auto\", or turn off the cloud's source address check")
		}
		if s := c.machine.Server.Settings; s["virtual-ip"] != "" || s["load-balancer-range"] != "" {
			c.add(Warning, known.name+" may ignore the ARP announcements that move a virtual IP or a load balancer's address", "use the cloud's load balancer instead; if it serves the API, pass its address to --tls-san")
		}
		return
	}
}
