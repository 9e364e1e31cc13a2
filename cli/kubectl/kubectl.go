package kubectl

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// RootCache holds the files of root, where holt reset finds them. Other users have theirs in their cache directory.
const RootCache = "/var/cache/holt"

// Exec replaces this process with kubectl, and returns only if that fails. If KUBECONFIG is not set, kubectl gets the
// first readable file of kubeconfigs.
// The environment stays changed after a failure.
func Exec(args []string, kubeconfigs ...string) error {
	program, err := find()
	if err != nil {
		return err
	}
	// Plugins start kubectl by its name.
	env := map[string]string{"PATH": filepath.Dir(program)}
	if path := os.Getenv("PATH"); path != "" {
		env["PATH"] = path + string(os.PathListSeparator) + env["PATH"]
	}
	if file := FirstReadable(kubeconfigs...); file != "" && os.Getenv("KUBECONFIG") == "" {
		env["KUBECONFIG"] = file
		if os.Geteuid() == 0 && os.Getenv("KUBECACHEDIR") == "" {
			env["KUBECACHEDIR"] = filepath.Join(RootCache, "discovery")
		}
	}
	for name, value := range env {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return become(program, args)
}

// FirstReadable returns the first file that this user may read, or the empty string.
func FirstReadable(files ...string) string {
	for _, name := range files {
		if readable(name) {
			return name
		}
	}
	return ""
}

func find() (string, error) {
	if !Embedded() {
		return onPath()
	}
	cache := RootCache
	if os.Geteuid() != 0 {
		own, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("kubectl needs a cache directory: %w", err)
		}
		cache = filepath.Join(own, "holt")
	}
	program, err := unpack(embedded, cache)
	if err != nil {
		return "", fmt.Errorf("unpack kubectl: %w; it needs 70 MB in %s", err, cache)
	}
	return program, nil
}

// onPath skips links to holt, which would start this search again.
func onPath() (string, error) {
	// If this program cannot be found, self is nil and matches no file, so links are recognized only by their target's
	// name.
	executable, _ := os.Executable()
	self, _ := os.Stat(executable)
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		program, err := exec.LookPath(filepath.Join(dir, "kubectl"))
		if err != nil || !filepath.IsAbs(dir) {
			continue
		}
		// If either lookup fails, its test does not exclude the program.
		target, _ := filepath.EvalSymlinks(program)
		if info, _ := os.Stat(program); !os.SameFile(self, info) && filepath.Base(target) != "holt"+programSuffix {
			return program, nil
		}
	}
	return "", errors.New("this holt binary carries no kubectl, and kubectl is not in your PATH; install Holt from its archive or " +
		"package, or get kubectl: https://kubernetes.io/docs/tasks/tools/")
}
