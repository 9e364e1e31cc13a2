package enginetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// Install writes the commands podman and buildah into bin, which belongs at the start of PATH. They share an empty storage, and cannot pull from Docker Hub.
// The command docker fails, so that the test never asks the machine's Docker.
func Install(t testing.TB, bin string) {
	t.Helper()
	testkit.RequireRoot(t)
	dir, err := os.MkdirTemp("", "engine-") // Podman refuses a runroot of more than 50 characters
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(dir)) })
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "auth.json"), []byte("{}"), 0o600))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "registries.conf"), []byte("[[registry]]\nlocation = 'docker.io'\nblocked = true"), 0o600))
	write := func(name, script string) {
		testkit.Must(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	write("docker", "echo 'the daemon is not running' >&2; exit 1")
	for name, flags := range map[string]string{"podman": `--tmpdir "$d/tmp" --events-backend none --cgroup-manager cgroupfs`, "buildah": ""} {
		path, err := exec.LookPath(name)
		testkit.Must(t, err)
		write(name, fmt.Sprintf(`d='%s'; export PATH='%s' REGISTRY_AUTH_FILE="$d/auth.json"
export CONTAINERS_REGISTRIES_CONF="$d/registries.conf" BUILDAH_ISOLATION=chroot
exec '%s' --root "$d/root" --runroot "$d/run" --storage-driver vfs %s "$@"`, dir, os.Getenv("PATH"), path, flags))
	}
}
