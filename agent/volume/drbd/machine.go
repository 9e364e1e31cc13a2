package drbd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/contract/problem"
)

const (
	// HandlerName is the last part of Engine.Handler. Check knows Holt's handlers by it.
	HandlerName = "drbd-handler"
	// handlerSetting is one setting for the whole machine, of at most 79 bytes.
	handlerSetting = "/sys/module/drbd/parameters/usermode_helper"
	// firstNamespaceOnly is a file that only the first network namespace has.
	firstNamespaceOnly = "/proc/sys/net/core/netdev_max_backlog"
)

// Check returns an error, with the next step, unless this machine can run DRBD for Holt. It changes nothing.
func Check() error {
	if _, err := os.Stat(firstNamespaceOnly); err != nil {
		return problem.WithNextStep(errors.New("DRBD works only in a machine's first network namespace, not in a container or with holt up"),
			"use real or virtual machines")
	}
	if _, err := exec.LookPath("drbdsetup"); err != nil {
		return problem.WithNextStep(errors.New("drbdsetup is missing"), "install the package drbd-utils")
	}
	version, err := os.ReadFile("/sys/module/drbd/version")
	if err != nil {
		text, err := diskimage.Output("modinfo", "-F", "version", "drbd")
		if err != nil {
			return problem.WithNextStep(errors.New("the kernel has no module drbd"),
				"install linux-modules-extra on Ubuntu, or kmod-drbd84 from ELRepo on RHEL")
		}
		version = []byte(text)
	}
	if !bytes.HasPrefix(version, []byte("8.4.")) {
		return problem.WithNextStep(fmt.Errorf("the module drbd has the version %q, and Holt is tested only with 8.4", bytes.TrimSpace(version)),
			"use the kernel's own module")
	}
	return checkOtherUsers()
}

func checkOtherUsers() error {
	const next = "Holt cannot share DRBD with LINSTOR or Pacemaker; use other machines"
	handler, _ := os.ReadFile(handlerSetting)
	if name := filepath.Base(strings.TrimSpace(string(handler))); len(handler) > 0 && name != "drbdadm" && name != HandlerName {
		return problem.WithNextStep(fmt.Errorf("another program has set %s", handlerSetting), next)
	}
	devices, err := new(Engine).Status()
	for minor := range devices {
		if !isHolts(minor) {
			return problem.WithNextStep(errors.New("another program uses DRBD devices"), next)
		}
	}
	return err
}

// install loads the module, and points it at the handler.
func (e *Engine) install() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now, _ := os.ReadFile(handlerSetting); e.installed && strings.TrimSpace(string(now)) == e.Handler {
		return nil
	}
	if len(e.Handler) > 79 {
		return problem.WithNextStep(fmt.Errorf("DRBD cannot run %s, a path of more than 79 bytes", e.Handler),
			"use a shorter --data-dir")
	}
	if err := Check(); err != nil {
		return err
	}
	if err := cmp.Or(diskimage.Run("modprobe", "drbd"), e.writeHandler()); err != nil {
		return err
	}
	err := os.WriteFile(handlerSetting, []byte(e.Handler), 0)
	e.installed = err == nil
	return err
}

// ownedBy reports whether the agent with this data folder has the machine's DRBD.
func ownedBy(dataDir string) bool {
	handler, _ := os.ReadFile(handlerSetting)
	set, err := os.Stat(strings.TrimSpace(string(handler)))
	own, ownErr := os.Stat(filepath.Join(dataDir, HandlerName))
	return err == nil && ownErr == nil && os.SameFile(set, own)
}

// eachDevice calls f for the devices of the agent with this data folder.
func eachDevice(dataDir string, f func(Resource, Status) error) error {
	if !ownedBy(dataDir) {
		return nil
	}
	devices, err := new(Engine).Status()
	for minor, status := range devices {
		if isHolts(minor) {
			err = errors.Join(err, f(Resource{Minor: minor}, status))
		}
	}
	return err
}

func isHolts(minor int) bool { return ports.FirstMirror <= minor && minor <= ports.LastMirror }

// AbandonFrozen lets the processes end that wait for the frozen devices of an agent. They must have been sent SIGKILL.
func AbandonFrozen(dataDir string) error {
	return eachDevice(dataDir, func(r Resource, status Status) error {
		if !status.Frozen {
			return nil
		}
		return abandon(r)
	})
}

// Uninstall removes the devices of an agent, and gives the handler back. The devices must be unmounted.
func Uninstall(dataDir string) error {
	err := eachDevice(dataDir, func(r Resource, _ Status) error { return setup("down", r.name()) })
	if err != nil || !ownedBy(dataDir) {
		return err
	}
	return os.WriteFile(handlerSetting, []byte("/sbin/drbdadm"), 0)
}
