package drbd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/ports"
)

const (
	// HandlerName is the file name of Engine.Handler. Check uses it to recognize Holt's handlers.
	HandlerName = "drbd-handler"
	// handlerSetting holds the path of the handler for the whole machine. The path can be at most 79 bytes long.
	handlerSetting = "/sys/module/drbd/parameters/usermode_helper"
	// firstNamespaceOnly is a file that only the first network namespace has.
	firstNamespaceOnly = "/proc/sys/net/core/netdev_max_backlog"
)

// selinuxMode contains 1 while SELinux is enforcing. It is a variable for tests.
var selinuxMode = "/sys/fs/selinux/enforce"

// Check returns an error that includes the next step if this machine cannot run DRBD for Holt. It changes nothing.
func Check() error {
	// Any error is taken to mean that the file is missing, as it is in every other network namespace.
	if _, err := os.Stat(firstNamespaceOnly); err != nil {
		return problem.WithNextStep(errors.New("DRBD works only in a machine's root network namespace, not in a container or with holt up"),
			"use real or virtual machines")
	}
	if _, err := exec.LookPath("drbdsetup"); err != nil {
		return problem.WithNextStep(errors.New("drbdsetup is missing"), "install the package drbd-utils")
	}
	version, err := os.ReadFile("/sys/module/drbd/version")
	if err != nil { // the module is probably not loaded, so ask about the installed one
		text, err := diskimage.Output("modinfo", "-F", "version", "drbd")
		if err != nil {
			return problem.WithNextStep(errors.New("the kernel has no drbd module"),
				"install linux-modules-extra on Ubuntu, or kmod-drbd84 from ELRepo on RHEL")
		}
		version = []byte(text)
	}
	if !bytes.HasPrefix(version, []byte("8.4.")) {
		return problem.WithNextStep(fmt.Errorf("the drbd module is version %q, but Holt is tested only with 8.4", bytes.TrimSpace(version)),
			"use the kernel's own module")
	}
	if err := CheckSELinux(); err != nil {
		return err
	}
	return checkOtherUsers()
}

// CheckSELinux fails unless the kernel is free to run the handler. An enforcing policy forbids that, and DRBD takes a handler
// that cannot be started for one that has agreed to overwrite the disk. Running the handler from the agent proves nothing,
// because the agent has another SELinux domain.
func CheckSELinux() error {
	mode, err := os.ReadFile(selinuxMode)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return problem.WithNextStep(fmt.Errorf("cannot tell whether SELinux is enforcing: %w", err), "run Holt as root")
	case strings.TrimSpace(string(mode)) != "0":
		return problem.WithNextStep(errors.New("SELinux is enforcing, so DRBD cannot ask Holt before it fails over or overwrites a copy"),
			"run setenforce 0, and set SELINUX=permissive in /etc/selinux/config")
	}
	return nil
}

func checkOtherUsers() error {
	const next = "Holt cannot share DRBD with LINSTOR or Pacemaker; use other machines"
	// The setting cannot be read if the module is not loaded. Any read error skips this check, but not that of the devices.
	handler, _ := os.ReadFile(handlerSetting)
	name := filepath.Base(strings.TrimSpace(string(handler)))
	if len(handler) > 0 && name != "drbdadm" && name != HandlerName {
		return problem.WithNextStep(fmt.Errorf("another program has set %s", handlerSetting), next)
	}
	devices, err := new(Engine).Status()
	if err != nil {
		return err
	}
	for minor := range devices {
		if !isHolts(minor) {
			return problem.WithNextStep(errors.New("another program uses DRBD devices"), next)
		}
	}
	return nil
}

// install loads the module, and points it at the handler.
func (e *Engine) install() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	current, _ := os.ReadFile(handlerSetting) // empty if the module is not loaded, so it is installed below
	if e.installed && strings.TrimSpace(string(current)) == e.Handler {
		return nil
	}
	if len(e.Handler) > 79 {
		return problem.WithNextStep(fmt.Errorf("DRBD cannot run %s because the path is longer than 79 bytes", e.Handler),
			"use a shorter --data-dir")
	}
	if err := Check(); err != nil {
		return err
	}
	if err := diskimage.Run("modprobe", "drbd"); err != nil {
		return err
	}
	if err := e.writeHandler(); err != nil {
		return err
	}
	err := os.WriteFile(handlerSetting, []byte(e.Handler), 0)
	e.installed = err == nil
	return err
}

// ownedBy reports whether the machine's DRBD handler belongs to the agent with this data directory. It returns false if any
// of the files cannot be read.
func ownedBy(dataDir string) bool {
	handler, _ := os.ReadFile(handlerSetting)
	set, err := os.Stat(strings.TrimSpace(string(handler)))
	own, ownErr := os.Stat(filepath.Join(dataDir, HandlerName))
	return err == nil && ownErr == nil && os.SameFile(set, own)
}

// eachDevice calls f for the devices of the agent with this data directory.
func eachDevice(dataDir string, f func(Resource, Status) error) error {
	if !ownedBy(dataDir) { // also if the owner cannot be determined, so another agent's devices are never touched
		return nil
	}
	devices, err := new(Engine).Status()
	if err != nil {
		return err
	}
	// A failure of f does not stop the loop, and all failures are returned together.
	for minor, status := range devices {
		if isHolts(minor) {
			err = errors.Join(err, f(Resource{Minor: minor}, status))
		}
	}
	return err
}

func isHolts(minor int) bool { return ports.FirstMirror <= minor && minor <= ports.LastMirror }

// AbandonFrozen unblocks the processes that are waiting on an agent's frozen devices. They must have been sent SIGKILL
// first, or they would take their lost writes for committed.
func AbandonFrozen(dataDir string) error {
	return eachDevice(dataDir, func(r Resource, status Status) error {
		if !status.Frozen {
			return nil
		}
		return abandon(r)
	})
}

// Uninstall removes an agent's devices and restores DRBD's default handler. The devices must be unmounted.
func Uninstall(dataDir string) error {
	err := eachDevice(dataDir, func(r Resource, _ Status) error { return drbdsetup("down", r.name()) })
	if err != nil || !ownedBy(dataDir) {
		return err
	}
	return os.WriteFile(handlerSetting, []byte("/sbin/drbdadm"), 0)
}
