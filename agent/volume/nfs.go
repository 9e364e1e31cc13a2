package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/mounts"
)

const nfsPlugin = "nfs"

var nfsType = volumeType{
	name:     "nfs",
	plugin:   nfsPlugin,
	is:       func(v *corev1.Volume) bool { return v.NFS != nil },
	external: true,
	readOnly: func(v *corev1.Volume) bool { return v.NFS.ReadOnly },
	setUp: inJob(func(ctx context.Context, r request) (string, error) {
		place := r.set.volumeDir(nfsPlugin, r.volume.Name)
		return place, mountNFS(ctx, r.volume.NFS, place, false, nil)
	}),
}

// nfsTimeout bounds one attempt to mount. A server that drops packets would take minutes to fail.
const nfsTimeout = 30 * time.Second

// mountNFS runs mount.nfs, which resolves the server's name, agrees on a version, and reads the node's nfsmount.conf.
func mountNFS(ctx context.Context, source *corev1.NFSVolumeSource, at string, readOnly bool, options []string) error {
	if mounts.At(at) {
		return nil
	}
	program, err := exec.LookPath("mount.nfs")
	if err != nil {
		if program, err = exec.LookPath("/sbin/mount.nfs"); err != nil {
			return errors.New("the node has no program mount.nfs; install the package nfs-common or nfs-utils there")
		}
	}
	if err := os.MkdirAll(at, 0o750); err != nil {
		return err
	}
	export := source.Server + ":" + source.Path
	if strings.Contains(source.Server, ":") && !strings.HasPrefix(source.Server, "[") {
		export = "[" + source.Server + "]:" + source.Path
	}
	// The last option wins. The job does the retries, and a mount in the background could appear after the pod's end.
	options = slices.Concat([]string{"retry=0"}, options, []string{"fg"})
	if readOnly || source.ReadOnly {
		options = append(options, "ro")
	}
	attempt, cancel := context.WithTimeout(ctx, nfsTimeout)
	defer cancel()
	cmd := exec.CommandContext(attempt, program, export, at, "-o", strings.Join(options, ","))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = time.Second
	runtime.LockOSThread() // the child gets Pdeathsig when this thread ends
	defer runtime.UnlockOSThread()
	output, err := cmd.CombinedOutput()
	switch {
	case mounts.At(at):
		return nil
	case attempt.Err() != nil:
		return fmt.Errorf("cannot mount %s: the server has not answered within %s; see that the node reaches it", export, nfsTimeout)
	}
	return fmt.Errorf("cannot mount %s: %s (%v)", export, bytes.TrimSpace(output), err)
}
