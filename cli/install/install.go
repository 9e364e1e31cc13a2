package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/packaging"
)

const (
	localProgram    = "/usr/local/bin/holt"
	localUnit       = "/etc/systemd/system/holt@.service"
	packagedProgram = "/usr/bin/holt"
	packagedUnit    = "/usr/lib/systemd/system/holt@.service"
	completionsDir  = "/usr/local/share/bash-completion/completions/"
)

// Installer is one request to install.
type Installer struct {
	// Root is prepended to every path on the machine. It is empty outside of tests.
	Root string
	// Program is the holt to install.
	Program string
	// Token is the join token, which also decides the role. Without it, a fresh machine starts a cluster.
	Token string
	// Settings are keys to set in the configuration file.
	Settings map[string]any
	// UpgradeKeys replace the machine's keys, unless there are none.
	UpgradeKeys upgrade.Keys
	// LinkKubectl adds the command kubectl, as a link to holt.
	LinkKubectl bool
	// Apply names directories and files with manifests. They are applied once, when the server is ready.
	Apply []string
	// ApplyTimeout is how long their objects may wait for kinds and webhooks.
	ApplyTimeout time.Duration
	// Check may reject the services before anything is written.
	Check func([]Service) error
	// Restore, unless it is nil, fills the server's data directory from a backup. It does nothing if it has done so before.
	Restore func(Service) error
	// IsOwnToken asks the servers whether the token is from the identity's cluster, whose CA may have been rotated since.
	IsOwnToken func(ctx context.Context, servers []string, id pki.Identity, token pki.Token) bool
	// Command runs systemctl or journalctl, and returns all of its output.
	Command func(ctx context.Context, name string, args ...string) ([]byte, error)
	Out     io.Writer
}

// Run returns the machine's services when they are ready, and the manifests are applied.
// If only the manifests fail, it returns the services along with the error. Nothing is undone after a failure.
func (i *Installer) Run(ctx context.Context) ([]Service, error) {
	lock, err := os.Open(i.Root + "/run/systemd/system") // any error is taken to mean that the directory is missing
	if err != nil {
		return nil, errors.New("systemd is not running on this machine; configure your init system to run: holt server --agent")
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, fmt.Errorf("another holt install is running; wait for it to finish: %w", err)
	}
	services, configs, err := i.plan(ctx)
	if err != nil {
		return nil, err
	}
	applyManifests, err := i.planApply(services[0])
	if err != nil {
		return nil, err
	}
	program, writes, err := i.programFiles()
	if err != nil {
		return nil, err
	}
	mounts, err := i.mountFiles(services)
	if err != nil {
		return nil, err
	}
	writes = append(writes, mounts...)
	if len(i.UpgradeKeys) > 0 {
		writes = append(writes, file{path: upgrade.KeyFile, content: []byte(strings.Join(i.UpgradeKeys, "\n") + "\n"), mode: 0o644})
	}
	if err := i.Check(services); err != nil {
		return nil, err
	}
	// Restore before the unit is configured, because a server that starts on an empty directory creates a new cluster.
	if i.Restore != nil {
		if err := i.Restore(services[0]); err != nil {
			return nil, err
		}
	}
	changed, err := i.write(program, append(writes, configs...))
	if err != nil {
		return nil, fmt.Errorf("%w; correct that and repeat the command", err)
	}
	if err := i.systemctl(ctx, "daemon-reload"); err != nil {
		return nil, err
	}
	_ = i.systemctl(ctx, "kill", "--signal=HUP", "systemd-logind") // it may not run
	// systemctl answers "no" by failing. These two queries only decide whether to print a hint.
	first := i.systemctl(ctx, "is-enabled", services[0].unit()) != nil
	if first && slices.ContainsFunc(services, Service.RunsPods) && i.systemctl(ctx, "is-active", "systemd-networkd") == nil {
		// A restart could cut the connection over which this command runs.
		_, _ = fmt.Fprintln(i.Out, "systemd-networkd may briefly remove Holt's routes. To prevent that, reboot or run: systemctl restart systemd-networkd")
	}
	// runs returns false if it cannot tell, which only causes a restart.
	for _, s := range services {
		if err := i.start(ctx, s.unit(), changed || !i.runs(ctx, s.unit(), program)); err != nil {
			return nil, err
		}
	}
	return services, applyManifests(ctx)
}

// programFiles returns the path that the unit starts, and the files that no package has brought.
// A file that cannot be examined counts as missing, and as different from this program.
func (i *Installer) programFiles() (string, []file, error) {
	if exists(i.Root+packagedUnit) && exists(i.Root+packagedProgram) {
		if exists(i.Root+localProgram) || exists(i.Root+localUnit) {
			return "", nil, fmt.Errorf("the files of an earlier installation take precedence over the package's files; run: rm -f %s %s && %s install",
				localProgram, localUnit, packagedProgram)
		}
		if !sameFile(i.Program, i.Root+packagedProgram) {
			return "", nil, fmt.Errorf("this machine's Holt was installed from a package; install the new .deb or .rpm, then run: %s install", packagedProgram)
		}
		return packagedProgram, nil, nil
	}
	content, err := os.ReadFile(i.Program)
	if err != nil {
		return "", nil, err
	}
	return localProgram, []file{
		{path: localProgram, content: content, mode: 0o755},
		{path: localUnit, content: []byte(packaging.Unit), mode: 0o644, keepOld: true},
		{path: "/etc/systemd/system/holt@agent.service.d/order.conf", content: []byte(packaging.AgentOrder), mode: 0o644, keepOld: true},
		{path: "/etc/systemd/logind.conf.d/holt.conf", content: []byte(packaging.Logind), mode: 0o644, keepOld: true},
		{path: "/etc/systemd/networkd.conf.d/holt.conf", content: []byte(packaging.Networkd), mode: 0o644, keepOld: true},
	}, nil
}

// write reports whether a file of the services has changed.
// After an error, the files written so far stay, and repeating the install completes them.
func (i *Installer) write(program string, writes []file) (changed bool, err error) {
	f, err := openFiles(i.Root)
	if err != nil {
		return false, err
	}
	for _, w := range writes {
		if err := f.write(w); err != nil {
			return false, err
		}
	}
	changed = f.changed
	commands := []string{"holt"}
	if i.LinkKubectl {
		commands = append(commands, "kubectl")
		if err := f.link(program, "/usr/local/bin/kubectl"); err != nil {
			return false, err
		}
	}
	for _, name := range commands {
		path := completionsDir + name
		free, err := isFree(i.Root + path)
		if err != nil {
			return false, err
		}
		if !free {
			continue
		}
		if err := f.write(file{path: path, content: []byte("source <(" + name + " completion bash)\n"), mode: 0o644}); err != nil {
			return false, err
		}
	}
	return changed, nil
}

func (i *Installer) start(ctx context.Context, unit string, restart bool) error {
	if err := i.systemctl(ctx, "enable", unit); err != nil {
		return err
	}
	verb := "start" // waits for a unit that is not ready yet
	if restart {
		verb = "restart"
	}
	_, _ = fmt.Fprintf(i.Out, "Waiting for %[1]s. To follow its log, run: journalctl -fu %[1]s\n", unit)
	if err := i.systemctl(ctx, verb, unit); err != nil {
		// The log only adds detail to the error, so a failure to read it is ignored.
		log, _ := i.Command(ctx, "journalctl", "--unit", unit, "--lines=15", "--output=cat", "--no-pager")
		return fmt.Errorf("%w\n%s\nsystemd keeps restarting the service; you can repeat the command with corrected flags without losing data; %s", err, log, resetAdvice)
	}
	return nil
}

// runs reports whether the unit's process is the program. After the upgrade of a package it is the previous file.
func (i *Installer) runs(ctx context.Context, unit, program string) bool {
	pid, err := i.Command(ctx, "systemctl", "show", "--property=MainPID", "--value", unit)
	return err == nil && sameFile(i.Root+"/proc/"+strings.TrimSpace(string(pid))+"/exe", i.Root+program)
}

func (i *Installer) systemctl(ctx context.Context, args ...string) error {
	if out, err := i.Command(ctx, "systemctl", args...); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// sameFile reports whether a and b are the same file. It returns false if either cannot be examined.
func sameFile(a, b string) bool {
	first, _ := os.Stat(a)
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}
