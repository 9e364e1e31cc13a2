package reset

import (
	"io"
	"log/slog"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestForeignDataStays(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	const state = `find . | sort; grep -F "$PWD" /proc/self/mounts`
	before := shell(t, dir, `mkdir -p host data/bin data/images data/volumes/pvc-1/disk data/volumes/pvc-2 other/raft other/boot other/lock
		mount -t tmpfs none host; mount --make-shared host; mkdir host/inner; mount -t tmpfs none host/inner
		touch host/a_b_c host/inner/file data/notes data/bin/tool data/images/cat.png other/raft/file
		mount --bind host data/volumes/pvc-1/disk; mount --bind host data/volumes/pvc-2
		ln -s ../host data/logs; ln -s data link
		`+state)
	shell(t, dir, `mkdir -p "data/pods/1/host path" data/volumes/pvc-3 data/images/layers
		touch data/lock data/node.json.new data/bin/holt-shim-1 data/volumes/pvc-1/file data/pods/1/file
		mount --rbind host "data/pods/1/host path"; mount --bind host/a_b_c data/pods/1/file
		ln -s ../../../host data/volumes/pvc-3/link; ln -s ../../host data/volumes/pvc-4`)
	m := machine.Machine{
		Agent:  machine.Role{Name: machine.Agent, Settings: map[string]string{"data-dir": dir + "/link", "run-dir": dir + "/other"}},
		Server: machine.Role{Name: machine.Server, Settings: map[string]string{"data-dir": dir + "/other"}},
	}
	for range 2 {
		var p plan
		testkit.Must(t, planDirectories(&p, m, nil))
		testkit.Must(t, p.execute(t.Context(), Options{In: strings.NewReader("yes\r\n"), Force: true, Out: io.Discard}, ""))
		if diff := cmp.Diff(before, shell(t, dir, state)); diff != "" {
			t.Fatalf("(-before +after):\n%s", diff)
		}
	}
}

func TestOnlyHoltsPartOfTheUsualFoldersGoes(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	const state = `find . | sort; grep -F "$PWD/" /proc/self/mounts || true`
	const kubeletComes = `mkdir -p kubelet/pods/9/disk kubelet/plugins_registry kubelet/plugins/kubernetes.io log/pods/a_b_9 log/containers
		touch kubelet/config.yaml kubelet/plugins_registry/k.sock; mount --bind ../server kubelet/pods/9/disk
		ln -s ../pods/a_b_9/c/0.log log/containers/b_a_c-9.log`
	shell(t, dir, "mkdir server; touch server/data")
	for name, c := range map[string]struct{ before, later, stays string }{
		"alone":          {},
		"beside-kubelet": {before: kubeletComes},
		"kubelet-comes":  {later: kubeletComes, stays: "kubelet/pods/9/disk/data kubelet/plugins_registry/k.sock log/pods/a_b_9"},
		"driver-data":    {later: "mkdir kubelet/plugins/driver; touch kubelet/plugins/driver/data", stays: "kubelet/plugins/driver/data"},
		"kubelet-disk":   {before: "mkdir kubelet; mount -t tmpfs none kubelet"},
		"linked":         {before: "mkdir disk; ln -s disk kubelet"},
		"log-disk":       {before: "mount -t tmpfs none log", later: "mkdir data/logs/a_old_2"},
	} {
		root := filepath.Join(dir, name)
		shell(t, dir, "mkdir -p "+name+"/log")
		before := shell(t, root, c.before+"\n"+state)
		shell(t, root, "mkdir -p data/pods/1 data/logs/a_b_1; touch data/lock")
		paths, err := nodepaths.Open(nodepaths.Paths{Kubelet: root + "/kubelet", Logs: root + "/log"}, root+"/data", false, slog.New(slog.DiscardHandler))
		testkit.Must(t, err)
		testkit.Must(t, nodepaths.PodLog{Paths: paths, Namespace: "a", Name: "b", UID: "1"}.Link("c", 0, "1"))
		mounts := "pods/1/volumes/nfs"
		if c.later != kubeletComes {
			mounts += " plugins/kubernetes.io/csi/x"
		}
		shell(t, paths.Kubelet, "for d in "+mounts+"; do mkdir -p $d; mount --bind '"+dir+"/server' $d; done")
		shell(t, root, c.later)

		m := machine.Machine{Agent: machine.Role{Name: machine.Agent, Settings: map[string]string{"data-dir": root + "/data"}}}
		var p plan
		testkit.Must(t, planDirectories(&p, m, nil))
		testkit.Must(t, p.execute(t.Context(), Options{Yes: true, Out: io.Discard}, ""))
		after := shell(t, root, "ls ../server/data "+c.stays+" >/dev/null; "+state)
		if diff := cmp.Diff(before, after); diff != "" && c.stays == "" {
			t.Errorf("%s (-before +after):\n%s", name, diff)
		}
		if left := regexp.MustCompile(`(?m)^\./data|pods/1|a_b_1|c-1|\.holt`).FindString(after); left != "" {
			t.Errorf("%s: %s is left:\n%s", name, left, after)
		}
		if c.stays == "" && len(p.kept) > 0 {
			t.Errorf("%s: the plan keeps %q", name, p.kept)
		}
	}
}

func TestForeignNetworkStays(t *testing.T) {
	ns := nstest.New(t)
	run := t.TempDir()
	const state = "ip -br address; ip rule; ip route show table all; nft list ruleset; cat /proc/sys/net/ipv4/ip_forward"
	before := ns.Shell(t, `set -e; echo 0 >/proc/sys/net/ipv4/ip_forward
		ip link add holt1a101 type veth peer name holtbr1; ip address add 192.0.2.10/32 dev lo
		ip rule add priority 50 from 192.0.2.1 lookup 100; ip route add 192.0.2.0/24 dev lo table 100
		nft 'add table ip holt_default; add table ip f; add chain ip f c { type filter hook forward priority 0; };
			add rule ip f c accept comment "holt holtbr1: from holtbr1"'
		`+state)
	testkit.Must(t, ns.Do(func() error { return kernel.SaveForwarding(run) }))
	ns.Shell(t, `set -e; echo 1 >/proc/sys/net/ipv4/ip_forward
		ip link add holt0123456789a up type veth peer name vx-holt; ip route add 10.42.0.1 dev holt0123456789a proto 72
		ip rule add fwmark 1 lookup 100 protocol 72; ip route add local default dev lo table 100 proto 72
		nft 'add table ip holt; add table inet holt-policy; add table inet holt-sctp;
			add rule ip f c accept comment "holt pods: from holt*"'`)
	testkit.Must(t, ns.Do(func() error { return kernel.SaveForwarding(run) })) // a restart keeps the first record
	m := machine.Machine{
		Agent:  machine.Role{Present: true, Settings: map[string]string{"run-dir": run}},
		Server: machine.Role{Settings: map[string]string{"virtual-ip": "192.0.2.10"}},
	}
	var p plan
	testkit.Must(t, ns.Do(func() error { return planNetwork(&p, m) }))
	testkit.Must(t, ns.Do(func() error { return p.execute(t.Context(), Options{Yes: true, Out: io.Discard}, "") }))
	if diff := cmp.Diff(before, ns.Shell(t, state)); diff != "" {
		t.Errorf("(-before +after):\n%s", diff)
	}
}

func TestOnlyRecordedFilesGo(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, `mkdir etc bin; touch bin/holt bin/kubectl etc/token
		for path in etc/ etc/installed bin/ bin/holt bin/kubectl etc/token etc/gone; do echo "$PWD/$path"; done >etc/installed`)
	paths, err := readRecord(dir + "/etc/installed")
	testkit.Must(t, err)
	testkit.Must(t, removePaths(paths))
	if got := shell(t, dir, "find ."); got != ".\n./bin\n./bin/kubectl\n" {
		t.Errorf("left:\n%s", got)
	}
}

func TestALinkedDataFolderStaysUsable(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, "mkdir -p disk/raft; touch disk/lock; ln -s disk link")
	shell(t, dir, "space=disk/images/$(cat /proc/sys/kernel/random/uuid); mkdir -p $space disk/images/uploads; touch $space/sha256-0")
	for steps := 1; steps >= 0; steps-- {
		var p plan
		testkit.Must(t, planDirectory(&p, "", directory{dir: dir + "/link", content: serverContent}, nil))
		testkit.Must(t, p.execute(t.Context(), Options{Yes: true, Out: io.Discard}, ""))
		if got := shell(t, dir, "find . | sort"); got != ".\n./disk\n./link\n" || len(p.steps) != steps {
			t.Fatalf("left after %d steps:\n%s", len(p.steps), got)
		}
	}
}

func TestMistakenFoldersAreRefused(t *testing.T) {
	ns := nstest.New(t)
	ofAgent := t.TempDir()
	inUse := t.TempDir()
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: "system:node:n1"}, time.Now())
	testkit.Must(t, err)
	testkit.Must(t, pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}.Save(ofAgent+"/tls"))
	release, err := datadir.Lock(inUse, machine.Server)
	testkit.Must(t, err)
	defer release()
	for dir, want := range map[string]string{ofAgent: "belongs to system:node:n1", inUse: "is in use"} {
		m := machine.Machine{Server: machine.Role{Name: machine.Server, Present: true, Settings: map[string]string{"data-dir": dir}}}
		err := ns.Do(func() error { return Run(t.Context(), m, Options{DryRun: true, Force: true, Out: io.Discard}) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTheFilesOfBackupsAndRestoresAreRemoved(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, "mkdir -p shadows/pvc-1/data restic/restic-1 volumes/.restores/folder.pvc-2/extracted; touch shadows/pvc-1/data/file notes")
	testkit.Must(t, directory{dir: dir, content: agentContent}.remove(t.Context()))
	if got := shell(t, dir, "find ."); got != ".\n./notes\n" {
		t.Errorf("only the administrator's own file should be left, but found:\n%s", got)
	}
}

func TestUnpackedResticIsRemoved(t *testing.T) {
	for _, content := range [][]string{serverContent, agentContent} {
		dir := t.TempDir()
		shell(t, dir, "mkdir -p bin/restic.0123456789abcdef; touch bin/restic.0123456789abcdef/restic bin/restic")
		testkit.Must(t, directory{dir: dir, content: content}.remove(t.Context()))
		if got := shell(t, dir, "find ."); got != ".\n./bin\n./bin/restic\n" {
			t.Errorf("only the administrator's own file should be left, but found:\n%s", got)
		}
	}
}
