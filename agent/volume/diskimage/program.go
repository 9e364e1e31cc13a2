package diskimage

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/plaintext"
)

func requirePrograms(pkg string, programs ...string) error {
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			return problem.WithNextStep(fmt.Errorf("%s is missing", name), "install the package "+pkg)
		}
	}
	return nil
}

// Run runs a program as Output does. If the program fails, the error includes the end of its output.
func Run(program string, args ...string) error {
	text, err := Output(program, args...)
	if err == nil {
		return nil
	}
	text, _, _ = strings.Cut(text, "Usage:")
	return fmt.Errorf("%s: %w: %s", program, err, plaintext.Tail(plaintext.OneLine(text), 400))
}

// Output runs a program and returns its combined output. The program gets its own session, and a file instead of a pipe, so
// that no signal kills it when the agent stops.
func Output(program string, args ...string) (string, error) {
	fd, err := unix.MemfdCreate(program, unix.MFD_CLOEXEC)
	if err != nil {
		return "", fmt.Errorf("create a file for the output: %w", err)
	}
	out := os.NewFile(uintptr(fd), program)
	defer out.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Run()
	// Return the output even if the program has failed, because it explains why. A failed read only shortens it.
	text, _ := io.ReadAll(io.NewSectionReader(out, 0, 1<<20))
	return string(text), err
}
