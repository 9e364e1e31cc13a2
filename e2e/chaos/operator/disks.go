package operator

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// tokenPrefix begins the name of each token's file.
	tokenPrefix = "token-"

	// An agent's data directory has a directory for each local volume in directoriesDir, and one for each disk image in
	// imagesDir.
	directoriesDir = "volumes"
	imagesDir      = "diskimages"
)

func tokenContent(token string) string { return token + "\n" }

// scanner reads tokens from the files of agents. It mounts nothing and opens no mounted file system, so it cannot keep a
// volume busy.
type scanner struct {
	workDir string
	images  map[string]scannedImage // by path
}

type scannedImage struct {
	info   fs.FileInfo
	tokens []string
}

func newScanner(dir string) *scanner {
	return &scanner{workDir: filepath.Join(dir, "scan"), images: map[string]scannedImage{}}
}

// disks returns the copies on all machines.
func (r *run) disks(ctx context.Context) (all []judge.Copy) {
	for _, m := range r.machines {
		found, err := r.scanner.scan(ctx, m)
		r.must(err)
		all = append(all, found...)
	}
	return all
}

func (s *scanner) scan(ctx context.Context, m *machine) (found []judge.Copy, err error) {
	for _, kind := range []string{directoriesDir, imagesDir} {
		entries, err := os.ReadDir(filepath.Join(m.dataDir, kind))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, entry := range entries {
			if !entry.IsDir() || strings.HasPrefix(entry.Name(), ".") { // such as the partial copies of transfers
				continue
			}
			c := judge.Copy{Volume: entry.Name(), Host: m.host, Node: m.node}
			dir := filepath.Join(m.dataDir, kind, entry.Name())
			if kind == directoriesDir {
				c.Tokens, err = tokensIn(dir)
			} else {
				c.Tokens, err = s.tokensInImage(ctx, filepath.Join(dir, "image"))
			}
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				c.Problem = err.Error()
			}
			found = append(found, c)
		}
	}
	return found, nil
}

// tokensIn returns the tokens in a directory that have their whole content.
func tokensIn(dir string) (tokens []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), tokenPrefix) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		if string(content) == tokenContent(entry.Name()) {
			tokens = append(tokens, entry.Name())
		}
	}
	return tokens, nil
}

// tokensInImage reads a disk image again only if it has changed.
func (s *scanner) tokensInImage(ctx context.Context, image string) ([]string, error) {
	info, err := os.Stat(image)
	if err != nil {
		return nil, err
	}
	last, scanned := s.images[image]
	if scanned && os.SameFile(last.info, info) && last.info.ModTime().Equal(info.ModTime()) {
		return last.tokens, nil
	}
	// The kernel's clock for files is coarse, so a write right after this one could leave the time as it is.
	quiet := time.Since(info.ModTime()) > 100*time.Millisecond
	tokens, err := s.extract(ctx, image)
	if err == nil && quiet {
		s.images[image] = scannedImage{info, tokens}
	}
	return tokens, err
}

// extract returns the tokens that a pod would find after a crash: it replays the journal in a copy of the image, and reads
// the files from that. Searching the image's bytes would also find deleted files.
func (s *scanner) extract(ctx context.Context, image string) ([]string, error) {
	if err := os.RemoveAll(s.workDir); err != nil {
		return nil, err
	}
	if err := os.Mkdir(s.workDir, 0o700); err != nil {
		return nil, err
	}
	duplicate := filepath.Join(s.workDir, "image")
	for _, args := range [][]string{
		{"cp", "--sparse=always", image, duplicate},
		{"e2fsck", "-y", "-E", "journal_only", duplicate},
		{"debugfs", "-R", "rdump /data " + s.workDir, duplicate},
	} {
		out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
		var exit *exec.ExitError
		repaired := args[0] == "e2fsck" && errors.As(err, &exit) && exit.ExitCode() == 1
		if err != nil && !repaired {
			return nil, fmt.Errorf("%s: %w: %.200q", args[0], err, out)
		}
	}
	tokens, err := tokensIn(filepath.Join(s.workDir, "data"))
	if errors.Is(err, fs.ErrNotExist) { // no pod has used the image yet
		return nil, nil
	}
	return tokens, err
}

// syncToken calls fsync on a token that a running pod has written, and on its directory, because the toolbox does not.
func (r *run) syncToken(pod *corev1.Pod, volume, token string) error {
	m := r.machineOf(pod.Spec.NodeName)
	if m == nil {
		return fmt.Errorf("pod %s has written %s on node %s, whose machine is gone", pod.Name, token, pod.Spec.NodeName)
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(r.cluster.Local.Dir()))
	if err != nil {
		return err
	}
	dir := filepath.Join(m.dataDir, directoriesDir, volume)
	for _, mount := range mounts {
		if strings.Contains(mount.Mountpoint, string(pod.UID)) && strings.Contains(mount.Mountpoint, volume) {
			dir = mount.Mountpoint
		}
	}
	if err := datadir.Sync(filepath.Join(dir, token)); err != nil {
		return err
	}
	return datadir.Sync(dir)
}
