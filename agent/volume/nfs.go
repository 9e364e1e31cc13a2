package volume

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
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

// mountNFS runs mount.nfs, which resolves the server's name, agrees on a version, and reads the node's nfsmount.conf. If
// the check for a mount fails, the path counts as not mounted.
func mountNFS(ctx context.Context, source *corev1.NFSVolumeSource, at string, readOnly bool, options []string) error {
	if mounts.At(at) {
		return nil
	}
	program, err := exec.LookPath("mount.nfs")
	if err != nil {
		if program, err = exec.LookPath("/sbin/mount.nfs"); err != nil {
			return problem.Errorf(problem.NFSClientMissing, "mount.nfs is not installed on the node; install nfs-common or nfs-utils")
		}
	}
	if err := os.MkdirAll(at, 0o750); err != nil {
		return err
	}
	export := source.Server + ":" + source.Path
	if strings.Contains(source.Server, ":") && !strings.HasPrefix(source.Server, "[") {
		export = "[" + source.Server + "]:" + source.Path
	}
	// The last option wins. The job does the retries, and a mount in the background could appear after the pod is gone.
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
	// The mount table decides whether the mount has succeeded. err only goes into the message.
	output, err := cmd.CombinedOutput()
	switch {
	case mounts.At(at):
		return nil
	case attempt.Err() != nil:
		return problem.Errorf(problem.NFSMountFailed, "mounting %s timed out after %s; check that the node can reach the NFS server",
			export, nfsTimeout)
	}
	reason := problem.NFSMountFailed
	if bytes.Contains(output, []byte("access denied by server")) { // mount.nfs has no exit code for this
		reason = problem.NFSAccessDenied
	}
	return problem.Errorf(reason, "failed to mount %s: %s (%v)", export, bytes.TrimSpace(output), err)
}
