package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestTour types the tour of docs/start/local.md into a shell, in a folder that looks as make run leaves it. Like a person, it
// repeats a command that came too early, for example during an election.
func TestTour(t *testing.T) {
	sideBySide(t, medium)
	dir := t.TempDir()
	name := newName()
	bin := filepath.Join(dir, "bin")
	testkit.Must(t, os.Mkdir(bin, 0o700))
	testkit.Must(t, os.Symlink(programs.Kubectl, filepath.Join(bin, "kubectl")))
	testkit.Must(t, os.Symlink(programs.Examples, filepath.Join(dir, "examples")))
	testkit.Must(t, os.Symlink(programs.Images, filepath.Join(bin, "images")))
	holt := fmt.Sprintf("#!/bin/sh\n[ \"$1\" = push ] || set -- \"$@\" --name %s\nexec '%s' \"$@\"\n", name, programs.Holt)
	testkit.Must(t, os.WriteFile(filepath.Join(bin, "holt"), []byte(holt), 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "variables"), nil, 0o600))
	t.Cleanup(func() {
		if out, err := exec.Command(programs.Holt, "down", "--name", name).CombinedOutput(); err != nil {
			t.Errorf("holt down: %v: %s", err, out)
		}
	})

	makeRun := []string{
		"bin/holt up --offline --images " + programs.Images + " --kubeconfig bin/kubeconfig",
		"bin/holt push --kubeconfig bin/kubeconfig bin/images/whoami.tar",
		"bin/kubectl --kubeconfig bin/kubeconfig apply -f examples/",
		"bin/kubectl --kubeconfig bin/kubeconfig rollout status deployment/whoami",
	}
	// The tour scales to four replicas while a server is dead.
	outcome := []string{"kubectl wait deployment/whoami --for=jsonpath={.status.availableReplicas}=4"}
	for _, command := range slices.Concat(makeRun, tourCommands(t), outcome) {
		t.Log(command)
		testkit.Must(t, harness.AwaitCommand(within(t, 3*bound), "the command succeeds", func(ctx context.Context) error {
			_, err := typeCommand(ctx, dir, command)
			return err
		}))
	}
}

// typeCommand runs one line in a shell of its own. A file carries the variables to the next line.
func typeCommand(ctx context.Context, dir, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*bound)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-ec", "set -a; . ./variables\n"+command+"\nexport -p > variables")
	shell.Dir = dir
	shell.WaitDelay = 10 * time.Second
	shell.Env = []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "HOLT_SANDBOX_ROOT=" + os.Getenv("HOLT_SANDBOX_ROOT")}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	out, err := shell.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

func tourCommands(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile("../docs/start/local.md")
	testkit.Must(t, err)
	_, tour, _ := strings.Cut(string(page), "\n## A tour\n")
	tour, _, _ = strings.Cut(tour, "\n## ")
	var commands []string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(tour, -1) {
		commands = append(commands, strings.FieldsFunc(block[1], func(r rune) bool { return r == '\n' })...)
	}
	if len(commands) == 0 {
		t.Fatal(`docs/start/local.md has no commands under the heading "A tour"`)
	}
	return commands
}
