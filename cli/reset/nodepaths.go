package reset

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/cli/machine"
)

// stagedVolumes is the part of the kubelet directory in which drivers mount a volume once for all pods.
const stagedVolumes = "plugins/kubernetes.io"

// planNodePaths adds the removal of Holt's part of /var/lib/kubelet and /var/log. It returns the paths in the data
// directory that its steps remove. These steps read the data directory, so they must run before it is deleted.
// If the lock file is missing or cannot be examined, nothing is removed.
func planNodePaths(p *plan, agent machine.Role) (taken []string, err error) {
	dataDir := agent.Path("")
	if !isFile(agent.Path("lock")) {
		return nil, nil
	}
	paths, err := nodepaths.Recorded(dataDir)
	if err != nil || paths.Kubelet == "" {
		return nil, err
	}
	if err := planKubelet(p, paths, dataDir); err != nil {
		return nil, err
	}
	p.add("Delete the logs of Holt's pods", []string{paths.PodLogs(), paths.ContainerLogs()},
		func(ctx context.Context) error { return removeLogs(ctx, paths, dataDir) })
	resolvedDataDir, err := filepath.EvalSymlinks(dataDir)
	if err != nil {
		return nil, err
	}
	own := nodepaths.Paths{}.OrBelow(dataDir)
	for _, f := range nodepaths.Directories() {
		if f.Of(paths) == f.Of(own) {
			taken = append(taken, f.Of(nodepaths.Paths{}.OrBelow(resolvedDataDir)))
		}
	}
	if target, _ := os.Readlink(agent.Path(nodepaths.ReleasedLogs)); target == paths.PodLogs() { // a directory has no target
		taken = append(taken, filepath.Join(resolvedDataDir, nodepaths.ReleasedLogs))
	}
	return taken, nil
}

func planKubelet(p *plan, paths nodepaths.Paths, dataDir string) error {
	const title = "Unmount and delete the pods' volumes, but keep the data on external disks and storage servers"
	f := directory{dir: paths.Kubelet}
	// HasOwnKubelet returns false if it cannot read the ownership mark, which leads to the smaller removal below.
	if paths.HasOwnKubelet(dataDir) {
		f.content = []string{"pods", stagedVolumes, "plugins_registry", "device-plugins", "pod-resources", "cdi", nodepaths.Mark}
		f.unshare = paths.Unshare
		return planDirectory(p, title, f, nil)
	}
	// A kubelet was installed after Holt, and shares the directories and the mount. Remove only Holt's own pods.
	pods, err := os.ReadDir(filepath.Join(dataDir, "pods"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, pod := range pods {
		f.content = append(f.content, "pods/"+pod.Name())
	}
	f.content = append(f.content, nodepaths.Mark)
	return planDirectory(p, title, f, nil)
}

func removeLogs(ctx context.Context, paths nodepaths.Paths, dataDir string) error {
	// Remove as many logs as possible, even if the list is incomplete. Release the directories only if nothing failed.
	own, err := paths.OwnLogs()
	for _, logs := range own {
		err = errors.Join(err, logs.Remove())
	}
	if err != nil {
		return err
	}
	return paths.ReleaseLogs(ctx, dataDir)
}
