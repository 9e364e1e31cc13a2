package check

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func testMachine(dir string) machine.Machine {
	return machine.Machine{
		Server: machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{
			"data-dir": dir, "port": "6443", "console-port": "6444", "gossip-port": "7946", "cluster-cidr": "10.42.0.0/16", "service-cidr": "10.43.0.0/16"}},
		Agent: machine.Role{Name: machine.Agent, Present: true, Settings: map[string]string{"gossip-port": "7946", "resolv-conf": "/etc/resolv.conf"}},
	}
}

func TestOrdinaryMachines(t *testing.T) {
	type files = map[string]string
	const (
		v2    = "none /cg cgroup2 rw,nosuid 0 0"
		swaps = "Filename\n/swap file"
	)
	disk := func(stat unix.Statfs_t) func(*checker) {
		return func(c *checker) { fileSystem(c, machine.Agent, "/var", stat) }
	}
	for i, tc := range []struct {
		check func(*checker)
		files files
		level Level // empty for no finding
		text  string
	}{
		{cgroups, files{"/proc/self/mounts": v2, "/cg/cgroup.controllers": "cpu memory pids"}, "", ""},
		{cgroups, files{"/proc/self/mounts": v2, "/cg/cgroup.controllers": "cpu pids"}, Failure, "memory"},
		{cgroups, files{"/proc/self/mounts": v2 + "\nnone /a cgroup rw,cpu,memory,pids"}, "", ""},
		{cgroups, files{"/proc/self/mounts": "none /cg cgroup2 ro"}, Failure, "writable"},
		{swap, files{"/proc/swaps": swaps, releaseFile: "6.1.0-9-amd64"}, Warning, "secrets"},
		{swap, files{"/proc/swaps": swaps, releaseFile: "6.12.1"}, "", ""},
		{modules, nil, "", ""},
		{modules, files{releaseFile: "6", "/lib/modules/6/modules.builtin": "a/overlay.ko", "/lib/modules/6/modules.dep": "a/veth.ko.xz:",
			"/sys/module/nf_tables/refcnt": "1"}, Failure, "nft_tproxy"},
		{limits, files{"/proc/meminfo": "MemTotal:   524288 kB"}, Warning, "512 MiB"},
		{selinux, files{"/sys/fs/selinux/enforce": "1"}, Warning, "labels"},
		{systemd, files{"/proc/9/comm": "systemd-network"}, Warning, "networkd"},
		{systemd, files{"/proc/9/comm": "systemd-logind", "/usr/lib/systemd/logind.conf.d/holt.conf": ""}, "", ""},
		{engines, files{"/proc/9/comm": "dockerd\n"}, Warning, "dockerd"},
		{cloud, files{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"}, Warning, "AWS"},
		{cloud, files{"/sys/class/dmi/id/sys_vendor": "Microsoft Corporation"}, "", ""},
		{resolvers, files{"/etc/resolv.conf": "# nameserver 192.0.2.1"}, Warning, "no name server"},
		{resolvers, files{"/etc/resolv.conf": "nameserver 10.43.0.10"}, Warning, "loop"},
		{resolvers, files{"/etc/resolv.conf": "nameserver 127.0.0.53"}, Warning, "nothing listens"},
		{configuration, files{"/proc/sys/kernel/hostname": "my_box"}, Warning, "my_box"},
		{cpu, files{"/proc/stat": "cpu 900 0 90 9000 0 0 0 10\ncpu0 900 0 90 9000 0 0 0 10", "/proc/pressure/cpu": "some avg10=90.00 avg60=20.00",
			"/proc/loadavg": "9.00", "/proc/0/cgroup": "0::/a", "/sys/fs/cgroup/a/cpu.stat": "nr_periods 100\nnr_throttled 3"}, "", ""},
		{cpu, files{"/proc/stat": "cpu 600 0 100 9000 0 0 0 300"}, Warning, "stolen 30%"},
		{cpu, files{"/proc/pressure/cpu": "some avg10=0.00 avg60=75.20 avg300=1.00 total=1"}, Warning, "75%"},
		{cpu, files{"/proc/loadavg": "9.00 1.00 1.00 1/2 3"}, Warning, "9.00"},
		{cpu, files{"/proc/0/cgroup": "0::/a/b", "/sys/fs/cgroup/a/cpu.stat": "nr_periods 100\nnr_throttled 60"}, Warning, "60%"},
		{cpu, files{"/proc/0/cgroup": "2:cpu,cpuacct:/a", "/sys/fs/cgroup/cpu,cpuacct/a/cpu.stat": "nr_periods 10\nnr_throttled 4"}, Warning, "40%"},
		{disk(unix.Statfs_t{Flags: unix.ST_NOEXEC}), nil, Failure, "noexec"},
		{disk(unix.Statfs_t{Bsize: 1 << 30, Blocks: 100, Bfree: 9, Bavail: 9}), nil, Warning, "9%"},
	} {
		root := fstest.MapFS{}
		for name, content := range tc.files {
			root[name[1:]] = &fstest.MapFile{Data: []byte(content)}
		}
		c := &checker{machine: testMachine(""), server: true, agent: true, files: root}
		tc.check(c)
		if f := append(c.findings, Finding{})[0]; f.Level != tc.level || !strings.Contains(f.Message, tc.text) || (f.Remedy == "") != (f.Level == "") {
			t.Errorf("case %d: got %+v, want %q with %q", i, f, tc.level, tc.text)
		}
	}
}

func TestARaspberryPiIsToldWhichFileToEdit(t *testing.T) {
	c := &checker{files: fstest.MapFS{"proc/self/mounts": {Data: []byte("none /cg cgroup2 rw")}, "cg/cgroup.controllers": {Data: []byte("cpu pids")},
		"boot/cmdline.txt": {}, "boot/firmware/cmdline.txt": {}}}
	cgroups(c)
	if len(c.findings) != 1 || !strings.Contains(c.findings[0].Remedy, "/boot/firmware/cmdline.txt") {
		t.Errorf("got %+v", c.findings)
	}
}

func TestSELinuxWarnsAboutExistingReplicatedCopies(t *testing.T) {
	for file, want := range map[string]string{"drbd": "may overwrite newer data", "image": "sets no labels"} {
		c := &checker{files: fstest.MapFS{"sys/fs/selinux/enforce": {Data: []byte("1")}, "data/diskimages/pvc-1/" + file: {}}}
		c.machine.Agent.Settings = map[string]string{"data-dir": "/data"}
		selinux(c)
		if len(c.findings) == 0 || !strings.Contains(c.findings[0].Message, want) {
			t.Errorf("with the file %s: %+v", file, c.findings)
		}
	}
}

func TestNetworkIsReadAndNotChanged(t *testing.T) {
	ns := nstest.New(t)
	dir := t.TempDir()
	ns.Listen(t, ":6443")
	ns.Listen(t, "127.0.0.1:10250")
	ns.ListenPacket(t, "0.0.0.0:7947")
	ns.Shell(t, `ip route add 10.42.7.0/24 dev lo && ip route add 192.0.2.0/24 dev lo table 7200 && nft 'add table inet f;
		add chain inet f through { type filter hook forward priority 0; policy drop; };
		add chain inet f inbound { type filter hook input priority 0; }; add rule inet f inbound drop'`)
	state := "nft list ruleset; ip route show table all; ls -A " + dir
	before := ns.Shell(t, state)
	var both, worker strings.Builder
	if err := ns.Do(func() error {
		Run(testMachine(dir+"/server"), nil).Print(&both)
		Run(testMachine(dir+"/server"), []string{machine.Agent}).Print(&worker)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{") is using port 6443/tcp", "is using port 7947/udp", "10.42.7.0/24 overlaps", "routing table 7200", "no default route",
		`opens the chain "inet f through"`, "nft insert rule inet f inbound ip saddr 10.42.0.0/16 accept", "allows 6443/tcp, 6444/tcp, 7946/tcp"} {
		if !strings.Contains(both.String(), want) {
			t.Errorf("no %q in\n%s", want, &both)
		}
	}
	if strings.Contains(worker.String(), "is using port") {
		t.Errorf("a worker needs neither the server's ports nor the loopback:\n%s", &worker)
	}
	if after := ns.Shell(t, state); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

func TestMalformedAddressesFail(t *testing.T) {
	for key, value := range map[string]string{"cluster-cidr": "10.42.0.0", "service-cidr": "10.43.0.0/16,x", "bind": "eth0", "node-ip": "192.0.2.1/24"} {
		c := &checker{machine: testMachine(""), server: true, files: fstest.MapFS{}}
		c.machine.Server.Settings[key] = value
		configuration(c)
		if c.findings[0].Level != Failure || !strings.Contains(c.findings[0].Message, key) {
			t.Errorf("%s: got %+v", key, c.findings)
		}
	}
}

func TestFoldersOfAKubelet(t *testing.T) {
	dir := t.TempDir()
	m := testMachine("")
	m.Agent.Settings = map[string]string{"data-dir": dir + "/data", "kubelet-dir": dir + "/kubelet", "log-dir": dir + "/log"}
	findings := func() string {
		c := &checker{machine: m}
		nodeDirectories(c)
		return fmt.Sprint(c.findings)
	}
	if got := findings(); got != "[]" {
		t.Errorf("a fresh machine has the findings %s", got)
	}
	testkit.Must(t, os.MkdirAll(dir+"/kubelet/pki", 0o755))
	testkit.Must(t, os.MkdirAll(dir+"/log/pods/a_b_c", 0o755))
	if got := findings(); !strings.Contains(got, "--kubelet-dir") || !strings.Contains(got, "--log-dir") {
		t.Errorf("a machine with a kubelet has the findings %s", got)
	}
}

func TestMissingProgramsOfVolumesAreNoFailure(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	c := &checker{}
	sizedVolumes(c)
	optional(checkXFS)(c)
	const want = "[{ warning the \"sized\" and \"replicated\" storage classes do not work on this machine: mkfs.ext4 is missing install the package e2fsprogs} " +
		"{ ok this optional volume type does not work on this machine: mkfs.xfs is missing install the package xfsprogs}]"
	if got := fmt.Sprint(c.findings); got != want {
		t.Error(got)
	}
}
