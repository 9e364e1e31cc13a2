package kubectl

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
)

// become runs the program as a child and exits with its code, because Windows cannot replace a process.
func become(program string, args []string) error {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // the console sends Ctrl-C to the child too
	cmd := exec.Command(program, args...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	// If the child ran, its exit code is passed on. err matters only if it could not start.
	err := cmd.Run()
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return fmt.Errorf("start %s: %w; remove that file and try again", program, err)
}

func readable(file string) bool {
	f, err := os.Open(file)
	return err == nil && f.Close() == nil
}
